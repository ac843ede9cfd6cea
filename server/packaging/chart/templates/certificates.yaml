{{- /* Without an issuer, each port has a CA of its own, whose key is not kept. An upgrade keeps the certificates. */}}
{{- $name := include "quorate.fullname" . }}
{{- $days := 3650 }}
{{- $pods := print "*." (include "quorate.domain" .) }}
{{- $service := list $name (print $name "." .Release.Namespace) (print $name "." .Release.Namespace ".svc") (include "quorate.host" .) }}
{{- $forPeers := list .Values.peerTls "-peer-tls" (list $pods) }}
{{- $forClients := list .Values.tls "-tls" (concat $service (list $pods (include "quorate.domain" .) "localhost")) }}
{{- range list $forPeers $forClients }}
{{- $port := first . }}
{{- $secret := $port.secret | default (print $name (index . 1)) }}
{{- $hosts := last . }}
{{- if $port.issuer }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}{{ index . 1 }}
  {{- include "quorate.metadata" $ | nindent 2 }}
spec:
  secretName: {{ quote $secret }}
  issuerRef: {{ toJson $port.issuer }}
  dnsNames: {{ toJson $hosts }}
  ipAddresses: [127.0.0.1]
  usages: [digital signature, key encipherment, server auth, client auth]
{{- else if and $port.enabled (not $port.secret) }}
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
  {{- include "quorate.metadata" $ | nindent 2 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
