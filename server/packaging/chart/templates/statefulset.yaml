{{- include "quorate.checkValues" . }}
{{- include "quorate.checkUpgrade" . }}
{{- $name := include "quorate.fullname" . }}
{{- $survivor := include "quorate.survivor" . }}
{{- $client := include "quorate.clientScheme" . }}
{{- $peer := include "quorate.peerScheme" . }}
{{- $host := print "$(POD_NAME)." (include "quorate.domain" .) }}
{{- $volume := ternary "/bitnami/etcd" "/var/lib/etcd" .Values.bitnami }}
{{- $user := ternary 1001 65532 .Values.bitnami }}

{{- /* What the member and the restore have in common. */}}
{{- define "quorate.container" -}}
{{- $ := first . -}}
image: {{ print $.Values.image.repository ":" ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
resources: {{ toJson $.Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
  - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
  {{- range $.Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
envFrom:
  - configMapRef: { name: {{ include "quorate.fullname" $ }}-members }
  {{- with $.Values.backup.secret }}
  - secretRef: { name: {{ quote . }} }
  {{- end }}
volumeMounts:
  - { name: data, mountPath: {{ last . }} }
  - { name: tmp, mountPath: /tmp }
  {{- if $.Values.peerTls.enabled }}
  - { name: peer-tls, mountPath: /etc/quorate/peer-tls, readOnly: true }
  {{- end }}
  {{- if $.Values.tls.enabled }}
  - { name: tls, mountPath: /etc/quorate/tls, readOnly: true }
  {{- end }}
  {{- if $.Values.auth.secret }}
  - { name: auth, mountPath: /etc/quorate/auth, readOnly: true }
  {{- end }}
  {{- if $.Values.backup.claim }}
  - { name: backups, mountPath: /backups }
  {{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  {{- with $survivor }}
  annotations: { quorate/survivor: {{ quote . }} }
  {{- end }}
spec:
  {{- if $survivor }}
  replicas: 1
  ordinals: { start: {{ $survivor }} }
  {{- else }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  serviceName: {{ $name }}-headless
  # Members wait for each other.
  podManagementPolicy: Parallel
  # With a partition, a deleted pod always comes back with the newest template.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "quorate.selector" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      # A Service named etcd would set variables that look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- range $key := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "topologySpreadConstraints" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: {{ $user }}
        runAsGroup: {{ $user }}
        fsGroup: {{ $user }}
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
      {{- with .Values.recovery.restoreFrom }}
      initContainers:
        - name: restore
          {{- include "quorate.container" (list $ $volume) | nindent 10 }}
          command: [quorate, backup, restore]
          args:
            - {{ quote . }}
            # The pod may be created again. The token tells this restore from earlier ones.
            - --once
            - --initial-cluster-token={{ print . " " $.Values.backup.to | sha256sum | trunc 16 }}
            - --name=$(POD_NAME)
            - --data-dir={{ $volume }}/data
            - --initial-advertise-peer-urls={{ $peer }}://{{ $host }}:2380
            - --initial-cluster=$(POD_NAME)={{ $peer }}://{{ $host }}:2380
      {{- end }}
      containers:
        - name: etcd
          {{- include "quorate.container" (list . $volume) | nindent 10 }}
          command: [quorate]
          args:
            - --auto-join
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
            {{- with .Values.peerTls.secret }}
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
            {{- if .Values.auth.secret }}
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
            {{- if and $survivor (not .Values.recovery.restoreFrom) }}
            - --force-new-cluster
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
          livenessProbe: { httpGet: { path: /livez, port: metrics }, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, port: metrics }, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 5 }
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
        {{- with .Values.auth.secret }}
        - name: auth
          secret: { secretName: {{ quote . }}, defaultMode: 288, items: [{ key: {{ quote $.Values.auth.key }}, path: root-password }] }
        {{- end }}
        {{- with .Values.backup.claim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ quote .Values.storage.size }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
