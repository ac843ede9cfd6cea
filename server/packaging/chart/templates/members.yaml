{{- /* Members read this when they start. It is no part of the pods' template, so a change restarts none. */}}
{{- $name := include "quorate.fullname" . }}
{{- $members := list }}
{{- range until (int (include "quorate.replicas" .)) }}
  {{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name . (include "quorate.peerScheme" $) $name . (include "quorate.domain" $)) }}
{{- end }}
{{- /* With no pod, the list stays, so that the next upgrade can be checked against it. */}}
{{- $kept := dig "data" "ETCD_INITIAL_CLUSTER" "" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members")) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  {{- include "quorate.metadata" . | nindent 2 }}
data:
  ETCD_INITIAL_CLUSTER: {{ join "," $members | default $kept | quote }}
  ETCD_INITIAL_CLUSTER_STATE: {{ include "quorate.state" . }}
