{{- $auth := include "quorate.auth" . | fromJson }}
{{- with $auth.password }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $auth.secret }}
  {{- include "quorate.metadata" $ | nindent 2 }}
data:
  {{ $auth.key }}: {{ b64enc . | quote }}
{{- end }}
