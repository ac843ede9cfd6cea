{{- /* Only a member without data reads this. It is no part of the pods' template, so a change restarts none. */}}
{{- $name := include "quorate.fullname" . }}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
  {{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name . (include "quorate.peerScheme" $) $name . (include "quorate.domain" $)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  ETCD_INITIAL_CLUSTER: {{ join "," $members | quote }}
  ETCD_INITIAL_CLUSTER_STATE: {{ include "quorate.state" . }}
