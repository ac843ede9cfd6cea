{{- $name := include "quorate.fullname" . }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
{{- if or .Values.clientsFrom (not .Values.peerTls.enabled) }}
---
# Without certificates, whoever reaches the peer port can read and change all data.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 2379 }]
      from: {{ toJson .Values.clientsFrom }}
    - ports: [{ port: 2381 }, { port: 8053 }, { port: 8053, protocol: UDP }]
    - ports: [{ port: 2379 }, { port: 2380 }]
      from:
        - podSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
{{- end }}
