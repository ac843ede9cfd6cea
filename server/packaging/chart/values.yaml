# docs/start/helm.md has the procedures.

# Number of members. To lower it, remove the members first, and set shrinkTo to the same number. 0 stops all pods.
replicas: 3
shrinkTo: 0

# Whether members bootstrap an empty cluster if all volumes are empty and there are no backups.
# By default, they do, unless an earlier upgrade has forbidden it.
founding: null

# Rises with each restore, and names its source, as in "2 backup". After the restore, keep only the number.
generation: 1

# With true, an upgrade restarts no pod, so it is allowed while pods are down. A pod gets the changes when you delete it.
manualRestarts: false

image:
  registry: "" # global.imageRegistry comes first
  repository: quorate
  tag: "" # by default the appVersion of the chart
  pullPolicy: IfNotPresent
  pullSecrets: []

# Kubernetes does not allow changing these later.
storage:
  size: 8Gi
  className: "" # by default global.storageClass, or that of the cluster

# Certificates between the members. Without them, a NetworkPolicy protects the peer port. Cannot be changed later.
# Your own certificate must be valid for *.NAME-headless.NAMESPACE.svc.cluster.local, as a server and as a client.
peerTls:
  enabled: true
  secret: "" # with ca.crt, tls.crt and tls.key; by default the chart creates one
  issuer: {} # lets cert-manager write that Secret, as in { name: ca, kind: ClusterIssuer }

# TLS for clients. Your own certificate needs the names that clients use; for etcdctl in a pod, also that of the pod.
tls:
  enabled: false
  secret: "" # as above
  issuer: {}
  clientCertAuth: false # needs a secret or an issuer, whose CA signs the certificates of clients

# The Service for clients.
service:
  type: "" # by default ClusterIP
  port: 2379
  annotations: {}
  loadBalancerSourceRanges: []

# Who may reach the port for clients, as `from` in a NetworkPolicy. If it is empty, everybody may.
clientsFrom: []

# Rules for outgoing connections. true allows all, and is the default with bitnami=true. false allows only DNS, the other
# members and extraEgress.
networkPolicy:
  allowExternalEgress: null
  extraEgress: []

# A Secret with the password of root. It turns authentication on.
auth:
  secret: ""
  key: root-password
  # The chart needs a password, tls.clientCertAuth or clientsFrom, unless this accepts that every pod may use all keys.
  # It never turns off authentication that you have enabled with etcdctl.
  allowOpen: false

backup:
  to: "" # s3://BUCKET/PREFIX, or a directory below /backups
  secret: "" # with AWS_ACCESS_KEY_ID and other variables for S3
  claim: "" # a claim that all pods mount at /backups, so it needs ReadWriteMany
  interval: 1m
  retention: 168h

# Answers DNS queries for registered services, on port 53 of the Service.
dns:
  enabled: false
  domain: quorate
  user: "" # needed with authentication

# For the Prometheus operator. Port 2381 has the metrics, without TLS.
serviceMonitor:
  enabled: false
  labels: {}

# Keeps the names, the data directory and the user of Bitnami's chart for etcd: true for its version 9 or later, or 8.
# docs/move/kubernetes.md lists the values of that chart that work here.
bitnami: false

# Further flags and variables of the members, as in ["--auto-compaction-retention=1h"].
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# With false, the pods have no fixed user and fsGroup, so that OpenShift can assign them.
podSecurityContext:
  enabled: null

resources:
  requests: { cpu: 100m, memory: 256Mi }

# "preferred" or "required": whether the members must be on different nodes.
antiAffinity: preferred
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""
commonAnnotations: {}
podAnnotations: {}
podLabels: {}

clusterDomain: cluster.local
nameOverride: ""
fullnameOverride: ""
