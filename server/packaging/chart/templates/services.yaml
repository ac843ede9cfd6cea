{{- $name := include "quorate.fullname" . }}
{{- $service := .Values.service | default dict }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ merge dict ($service.annotations | default dict) (.Values.commonAnnotations | default dict) | toJson }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "quorate.serviceSelector" . | nindent 4 }}
  ports:
    - { name: client, port: {{ $service.port | default 2379 }}, targetPort: client }
    {{- if .Values.dns.enabled }}
    - { name: dns, port: 53, targetPort: 8053, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: 8053, protocol: TCP }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  {{- include "quorate.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.serviceSelector" . | nindent 4 }}
  ports:
    - { name: client, port: 2379, targetPort: client }
    - { name: peer, port: 2380, targetPort: peer }
    - { name: metrics, port: 2381, targetPort: metrics }
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ merge (include "quorate.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
  annotations: {{ toJson (.Values.commonAnnotations | default dict) }}
spec:
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
{{- end }}
