{{- $name := include "quorate.fullname" . }}
{{- $egress := include "quorate.egress" . }}
{{- if dig "create" true (.Values.pdb | default dict) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
{{- end }}
{{- $ingress := or .Values.clientsFrom (.Values.networkPolicy).enabled (not .Values.peerTls.enabled) }}
{{- if or $ingress $egress }}
---
# Without certificates, whoever reaches the peer port can read and change all data.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  policyTypes: {{ list (and $ingress "Ingress") (and $egress "Egress") | compact | toJson }}
  {{- if eq $egress "open" }}
  egress: [{}]
  {{- else if $egress }}
  egress:
    - ports: [{ port: 53 }, { port: 53, protocol: UDP }]
    - ports: [{ port: 2379 }, { port: 2380 }]
      to:
        - podSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
    {{- range .Values.networkPolicy.extraEgress }}
    - {{ toJson . }}
    {{- end }}
  {{- end }}
  {{- if $ingress }}
  ingress:
    - ports: [{ port: 2379 }]
      from: {{ toJson .Values.clientsFrom }}
    - ports: [{ port: 2381 }, { port: 8053 }, { port: 8053, protocol: UDP }]
    - ports: [{ port: 2379 }, { port: 2380 }]
      from:
        - podSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
  {{- end }}
{{- end }}
