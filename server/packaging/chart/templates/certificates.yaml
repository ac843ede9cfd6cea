{{- /* Each port has a CA of its own, whose key is not kept. An upgrade keeps the certificates. */}}
{{- $name := include "quorate.fullname" . }}
{{- $days := 3650 }}
{{- $pods := print "*." (include "quorate.domain" .) }}
{{- $service := list $name (print $name "." .Release.Namespace) (print $name "." .Release.Namespace ".svc") (include "quorate.host" .) }}
{{- $wanted := dict }}
{{- if and .Values.peerTls.enabled (not .Values.peerTls.secret) }}
  {{- $_ := set $wanted (print $name "-peer-tls") (list $pods) }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.secret) }}
  {{- $_ := set $wanted (print $name "-tls") (concat $service (list $pods (include "quorate.domain" .) "localhost")) }}
{{- end }}
{{- range $secret, $hosts := $wanted }}
{{- $data := (lookup "v1" "Secret" $.Release.Namespace $secret).data }}
{{- if not $data }}
  {{- $ca := genCA $secret $days }}
  {{- $cert := genSignedCert $name (list "127.0.0.1") $hosts $days $ca }}
  {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
