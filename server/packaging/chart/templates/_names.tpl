{{/* Names and selectors follow the rules of Bitnami's chart, because a StatefulSet cannot change them. */}}

{{- define "quorate.name" -}}
{{ .Values.nameOverride | default (ternary .Chart.Name "etcd" (not .Values.bitnami)) }}
{{- end }}

{{- define "quorate.fullname" -}}
{{- $name := include "quorate.name" . -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-" $name) (contains $name .Release.Name)) }}
{{- end }}

{{- define "quorate.release" -}}
app.kubernetes.io/name: {{ include "quorate.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quorate.podLabels" -}}
{{ include "quorate.release" . }}
app.kubernetes.io/component: etcd
{{- end }}

{{- define "quorate.selector" -}}
{{ include (ternary "quorate.release" "quorate.podLabels" (eq (toString .Values.bitnami) "8")) . }}
{{- end }}

{{/* It matches the pods of any version of Bitnami's chart, so a switch that fails leaves etcd its endpoints. */}}
{{- define "quorate.serviceSelector" -}}
{{ include (ternary "quorate.podLabels" "quorate.release" (not .Values.bitnami)) . }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.podLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{- define "quorate.metadata" -}}
labels: {{- include "quorate.labels" . | nindent 2 }}
{{- with .Values.commonAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The host of the Service for clients, and the domain of the pods. */}}
{{- define "quorate.host" -}}
{{ include "quorate.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.domain" -}}
{{ include "quorate.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The variable with the namespace of a pod, and the domain in which that pod advertises itself. A copy of the objects in
another namespace then has other URLs than --initial-cluster, which makes it wait. extraEnv may have the usual name.
*/}}
{{- define "quorate.namespaceVariable" -}}
{{ ternary "OWN_POD_NAMESPACE" "POD_NAMESPACE" (contains "\"name\":\"POD_NAMESPACE\"" (include "quorate.extraEnv" .)) }}
{{- end }}

{{- define "quorate.ownDomain" -}}
{{ include "quorate.fullname" . }}-headless.$({{ include "quorate.namespaceVariable" . }}).svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.clientScheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end }}

{{- define "quorate.peerScheme" -}}
{{ ternary "https" "http" .Values.peerTls.enabled }}
{{- end }}

{{/* The value of --initial-cluster-state: "new" allows a founding. */}}
{{- define "quorate.state" -}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace (print (include "quorate.fullname" .) "-members") -}}
{{- if kindIs "bool" .Values.founding -}}
{{ ternary "new" "existing" .Values.founding }}
{{- else -}}
{{ dig "data" "ETCD_INITIAL_CLUSTER_STATE" (ternary "new" "existing" (not .Values.bitnami)) $running }}
{{- end }}
{{- end }}
