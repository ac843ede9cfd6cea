{{- $name := print .Release.Name "-etcd" }}
{{- $domain := printf "%s-headless.%s.svc.cluster.local" $name .Release.Namespace }}
{{- $labels := dict "app.kubernetes.io/name" "etcd" "app.kubernetes.io/instance" .Release.Name }}
{{- /* Version 8 has no label for the component, no account of its own, and no NetworkPolicy. */}}
{{- $isOld := eq (int .Values.version) 8 }}
{{- $labels = ternary $labels (merge (dict "app.kubernetes.io/component" "etcd") $labels) $isOld | toJson }}
{{- if not $isOld }}
apiVersion: v1
kind: ServiceAccount
metadata: { name: {{ $name }} }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: {{ $name }} }
spec:
  podSelector: { matchLabels: {{ $labels }} }
  policyTypes: [Ingress, Egress]
  ingress: [{ ports: [{ port: 2379 }, { port: 2380 }] }]
  egress: [{}]
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: {{ $name }} }
spec: { minAvailable: 51%, selector: { matchLabels: {{ $labels }} } }
---
apiVersion: v1
kind: Service
metadata: { name: {{ $name }} }
spec:
  selector: {{ $labels }}
  ports: [{ name: client, port: 2379, targetPort: client }, { name: peer, port: 2380, targetPort: peer }]
---
apiVersion: v1
kind: Secret
metadata: { name: {{ $name }} }
stringData: { etcd-root-password: secret }
---
apiVersion: v1
kind: Service
metadata: { name: {{ $name }}-headless }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports: [{ name: client, port: 2379, targetPort: client }, { name: peer, port: 2380, targetPort: peer }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: {{ $name }}, labels: {{ $labels }} }
spec:
  replicas: 3
  serviceName: {{ $name }}-headless
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector: { matchLabels: {{ $labels }} }
  template:
    metadata: { labels: {{ $labels }} }
    spec:
      securityContext: { runAsUser: 1001, runAsGroup: 1001, fsGroup: 1001, runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      serviceAccountName: {{ ternary "default" $name $isOld }}
      automountServiceAccountToken: false
      containers:
        - name: etcd
          image: {{ .Values.image }}
          command: [etcd]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: ETCD_NAME, value: $(POD) }
            - { name: ETCD_DATA_DIR, value: /bitnami/etcd/data }
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:2379" }
            - { name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(POD).{{ $domain }}:2379" }
            - { name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380" }
            - { name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(POD).{{ $domain }}:2380" }
            - { name: ETCD_INITIAL_CLUSTER_TOKEN, value: etcd-cluster-k8s }
            - name: ETCD_INITIAL_CLUSTER
              value: "{{ range until 3 }}{{ if . }},{{ end }}{{ $name }}-{{ . }}=http://{{ $name }}-{{ . }}.{{ $domain }}:2380{{ end }}"
          ports: [{ name: client, containerPort: 2379 }, { name: peer, containerPort: 2380 }]
          {{- /* As in Quorate's chart, so that the times of restarts can be compared. */}}
          startupProbe: { httpGet: { path: /livez, port: client }, periodSeconds: 1, failureThreshold: 1800 }
          livenessProbe: { httpGet: { path: /livez, port: client }, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, port: client }, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 5 }
          {{- if .Values.removeMemberOnContainerTermination }}
          {{- /* The image lacks the script, so the hook only fails. */}}
          lifecycle: { preStop: { exec: { command: [/opt/bitnami/scripts/etcd/prestop.sh] } } }
          {{- end }}
          volumeMounts: [{ name: data, mountPath: /bitnami/etcd }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 8Gi } } }
