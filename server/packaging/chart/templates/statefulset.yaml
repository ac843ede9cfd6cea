{{- include "quorate.checkRecovery" . }}
{{- include "quorate.checkValues" . }}
{{- include "quorate.checkBitnamiValues" . }}
{{- include "quorate.checkUpgrade" . }}
{{- include "quorate.checkAccess" . }}
{{- $name := include "quorate.fullname" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  replicas: {{ include "quorate.replicas" . }}
  serviceName: {{ $name }}-headless
  # Members wait for each other.
  podManagementPolicy: Parallel
  {{- if include "quorate.restartsManually" . }}
  updateStrategy: { type: OnDelete }
  {{- else }}
  # With a partition, a deleted pod always comes back with the newest template.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  {{- end }}
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "quorate.podLabels" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ merge (dict "quorate/checksum" (include "quorate.checksum" .)) (.Values.podAnnotations | default dict) | toJson }}
    spec: {{- include "quorate.pod" . | nindent 6 }}
  volumeClaimTemplates: [{{ include "quorate.claim" . }}]
