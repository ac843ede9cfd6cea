{{/* Names and selectors follow the rules of Bitnami's chart, because a StatefulSet cannot change them. */}}

{{- define "quorate.name" -}}
{{ .Values.nameOverride | default (ternary "etcd" .Chart.Name .Values.bitnami) }}
{{- end }}

{{- define "quorate.fullname" -}}
{{- $name := include "quorate.name" . -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-" $name) (contains $name .Release.Name)) }}
{{- end }}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: etcd
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{/* The host of the Service for clients, and the domain of the pods. */}}
{{- define "quorate.host" -}}
{{ include "quorate.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.domain" -}}
{{ include "quorate.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.clientScheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end }}

{{- define "quorate.peerScheme" -}}
{{ ternary "https" "http" .Values.peerTls.enabled }}
{{- end }}

{{/* The number of the only pod during a recovery; otherwise empty. */}}
{{- define "quorate.survivor" -}}
{{ if not (kindIs "invalid" .Values.recovery.member) }}{{ int .Values.recovery.member }}{{ end }}
{{- end }}

{{/* The value of --initial-cluster-state: "new" allows a founding. */}}
{{- define "quorate.state" -}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace (print (include "quorate.fullname" .) "-members") -}}
{{- if include "quorate.survivor" . -}}
existing
{{- else if kindIs "bool" .Values.founding -}}
{{ ternary "new" "existing" .Values.founding }}
{{- else -}}
{{ dig "data" "ETCD_INITIAL_CLUSTER_STATE" (ternary "existing" "new" .Values.bitnami) $running }}
{{- end }}
{{- end }}
