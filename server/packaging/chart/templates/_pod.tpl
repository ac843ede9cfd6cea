{{/* The `spec` of the pods. */}}
{{- define "quorate.pod" -}}
{{- $name := include "quorate.fullname" . }}
{{- $client := include "quorate.clientScheme" . }}
{{- $peer := include "quorate.peerScheme" . }}
{{- $host := print "$(POD_NAME)." (include "quorate.ownDomain" .) }}
{{- $volume := ternary "/var/lib/etcd" "/bitnami/etcd" (not .Values.bitnami) }}
{{- $user := ternary 65532 1001 (not .Values.bitnami) }}
{{- $auth := include "quorate.auth" . | fromJson -}}
# A Service named etcd would set variables that look like settings.
enableServiceLinks: false
automountServiceAccountToken: false
# If this is left out, a StatefulSet keeps its earlier account, which Helm may have deleted.
serviceAccountName: {{ .Values.serviceAccountName | default "default" | quote }}
{{- range $key := list "priorityClassName" "nodeSelector" "tolerations" "topologySpreadConstraints" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with concat (.Values.image.pullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
{{- $secrets := list }}
{{- range . }}
  {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
imagePullSecrets: {{ toJson (uniq $secrets) }}
{{- end }}
securityContext:
  runAsNonRoot: true
  {{- if ne (toString (.Values.podSecurityContext).enabled) "false" }}
  runAsUser: {{ $user }}
  runAsGroup: {{ $user }}
  fsGroup: {{ $user }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" . | fromYaml)) }}
affinity:
  podAntiAffinity:
    {{- if eq .Values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $apart }} }]
    {{- end }}
containers:
  - name: etcd
    image: {{ include "quorate.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ALL] }
    resources: {{ toJson .Values.resources }}
    terminationMessagePolicy: FallbackToLogsOnError
    env:
      - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
      - { name: {{ include "quorate.namespaceVariable" . }}, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
      - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
      {{- range include "quorate.extraEnv" . | fromJsonArray }}
      - {{ toJson . }}
      {{- end }}
    envFrom:
      - configMapRef: { name: {{ include "quorate.fullname" . }}-members }
      {{- with .Values.backup.secret }}
      - secretRef: { name: {{ quote . }} }
      {{- end }}
    volumeMounts:
      - { name: data, mountPath: {{ $volume }} }
      - { name: tmp, mountPath: /tmp }
      {{- if .Values.peerTls.enabled }}
      - { name: peer-tls, mountPath: /etc/quorate/peer-tls, readOnly: true }
      {{- end }}
      {{- if .Values.tls.enabled }}
      - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
      {{- end }}
      {{- if $auth.secret }}
      - { name: auth, mountPath: /etc/quorate/auth, readOnly: true }
      {{- end }}
      {{- if .Values.backup.claim }}
      - { name: backups, mountPath: /backups }
      {{- end }}
      {{- range .Values.extraVolumeMounts }}
      - {{ toJson . }}
      {{- end }}
    command: [quorate]
    args:
      - --auto-join
      - {{ print "--generation=" (include "quorate.generation" .) | quote }}
      - --name=$(POD_NAME)
      - --data-dir={{ $volume }}/data
      - --listen-client-urls={{ $client }}://0.0.0.0:2379
      - --advertise-client-urls={{ $client }}://{{ $host }}:2379
      - --listen-peer-urls={{ $peer }}://0.0.0.0:2380
      - --initial-advertise-peer-urls={{ $peer }}://{{ $host }}:2380
      - --advertise-peer-address=$(POD_IP)
      - --listen-metrics-urls=http://0.0.0.0:2381
      {{- if .Values.peerTls.enabled }}
      - --peer-cert-file=/etc/quorate/peer-tls/tls.crt
      - --peer-key-file=/etc/quorate/peer-tls/tls.key
      - --peer-trusted-ca-file=/etc/quorate/peer-tls/ca.crt
      - --peer-client-cert-auth
      # DNS does not know the address of a new pod yet. The caller still checks the name of the callee.
      - --peer-skip-client-san-verification
      {{- if or .Values.peerTls.secret .Values.peerTls.issuer }}
      # The CA may sign other certificates, too.
      - --peer-cert-allowed-hostname={{ $name }}-0.{{ include "quorate.domain" $ }}
      {{- end }}
      {{- end }}
      {{- if .Values.tls.enabled }}
      - --cert-file=/etc/quorate/tls/tls.crt
      - --key-file=/etc/quorate/tls/tls.key
      {{- end }}
      {{- if .Values.tls.clientCertAuth }}
      - --trusted-ca-file=/etc/quorate/tls/ca.crt
      - --client-cert-auth
      {{- end }}
      {{- if $auth.secret }}
      - --root-password-file=/etc/quorate/auth/root-password
      {{- end }}
      {{- with .Values.backup.to }}
      - {{ print "--backup-to=" . | quote }}
      - {{ print "--backup-interval=" $.Values.backup.interval | quote }}
      - {{ print "--backup-retention=" $.Values.backup.retention | quote }}
      {{- end }}
      {{- if .Values.dns.enabled }}
      - --listen-dns=0.0.0.0:8053
      - {{ print "--dns-domain=" .Values.dns.domain | quote }}
      {{- with .Values.dns.user }}
      - {{ print "--dns-user=" . | quote }}
      {{- end }}
      {{- end }}
      {{- with .Values.autoCompactionMode }}
      - --auto-compaction-mode={{ . }}
      {{- end }}
      {{- with .Values.autoCompactionRetention }}
      - {{ print "--auto-compaction-retention=" (ternary . (int64 .) (kindIs "string" .)) | quote }}
      {{- end }}
      {{- range .Values.extraArgs }}
      - {{ quote . }}
      {{- end }}
    ports:
      - { name: client, containerPort: 2379 }
      - { name: peer, containerPort: 2380 }
      - { name: metrics, containerPort: 2381 }
    # Reading a large data directory can take minutes.
    startupProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 1, failureThreshold: 1800 }
    {{ include "quorate.probe" (list . "livenessProbe" "/livez" (dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6)) }}
    {{ include "quorate.probe" (list . "readinessProbe" "/readyz" (dict "periodSeconds" 1 "timeoutSeconds" 5 "failureThreshold" 5)) }}
volumes:
  - { name: tmp, emptyDir: {} }
  {{- if .Values.peerTls.enabled }}
  - name: peer-tls
    secret: { secretName: {{ .Values.peerTls.secret | default (print $name "-peer-tls") | quote }}, defaultMode: 288 }
  {{- end }}
  {{- if .Values.tls.enabled }}
  - name: tls
    secret: { secretName: {{ .Values.tls.secret | default (print $name "-tls") | quote }}, defaultMode: 288 }
  {{- end }}
  {{- with $auth.secret }}
  - name: auth
    secret: { secretName: {{ quote . }}, defaultMode: 288, items: [{ key: {{ quote $auth.key }}, path: root-password }] }
  {{- end }}
  {{- with .Values.backup.claim }}
  - name: backups
    persistentVolumeClaim: { claimName: {{ quote . }} }
  {{- end }}
  {{- range .Values.extraVolumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* A probe with this key and path, and with defaults that the value with that key overrides. */}}
{{- define "quorate.probe" -}}
{{- $given := get (first .).Values (index . 1) | default dict }}
{{- if dig "enabled" true $given -}}
{{ index . 1 }}: {{ merge (dict "httpGet" (dict "path" (index . 2) "port" "metrics")) (omit $given "enabled") (last .) | toJson }}
{{- end }}
{{- end }}

{{/* Stands for the template of the pods, which cannot be compared with a pod, because Kubernetes adds defaults. */}}
{{- define "quorate.checksum" -}}
{{ list (include "quorate.pod" . | fromYaml) (include "quorate.podLabels" .) .Values.podLabels .Values.podAnnotations | toJson | sha256sum }}
{{- end }}

{{/* Not empty if the values name the source of a restore, and this pod does not run with it. */}}
{{- define "quorate.awaitsRestore" -}}
{{- $generation := include "quorate.generation" (first .) }}
{{- if and (contains " " $generation) (not (contains (toJson (print "--generation=" $generation)) (toJson (last .).spec))) }}true{{ end }}
{{- end }}

{{/*
Not empty if only the operator may restart pods. A restore and a switch from etcd must wait after the first pod, but from
1.37 on, Kubernetes replaces all outdated pods that are not ready. A pod that `lookup` cannot see may be outdated.
*/}}
{{- define "quorate.restartsManually" -}}
{{- $replicas := int (include "quorate.replicas" .) }}
{{- if .Values.manualRestarts }}true
{{- else if and (gt $replicas 1) (semverCompare ">=1.37.0-0" .Capabilities.KubeVersion.Version) (or .Values.bitnami (contains " " (include "quorate.generation" .))) }}
  {{- range until $replicas }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "quorate.fullname" $) .) }}
    {{- if or (include "quorate.awaitsRestore" (list $ $pod)) (and $pod (not (contains "--auto-join" (toJson $pod.spec)))) }}true{{ end }}
  {{- end }}
{{- end }}
{{- end }}
