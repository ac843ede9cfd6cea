# docs/helm.md has the procedures.

# Number of members. To lower it, remove the members first, and set shrinkTo to the same number.
replicas: 3
shrinkTo: 0

# Whether members found an empty cluster if all volumes are empty. Set it to false after the installation.
# By default, they do, unless an earlier upgrade has forbidden it.
founding: null

image:
  repository: quorate
  tag: "" # by default the appVersion of the chart
  pullPolicy: IfNotPresent
  pullSecrets: []

# Kubernetes does not allow changing these later.
storage:
  size: 8Gi
  className: "" # by default that of the cluster

# Certificates between the members. Without them, a NetworkPolicy protects the peer port. Cannot be changed later.
peerTls:
  enabled: true
  secret: "" # with ca.crt, tls.crt and tls.key; by default the chart creates one

# TLS for clients.
tls:
  enabled: false
  secret: "" # as above
  clientCertAuth: false # needs a secret, whose CA signs the certificates of clients

# Who may reach the port for clients, as `from` in a NetworkPolicy. By default everybody.
clientsFrom: []

# A Secret with the password of root. It turns authentication on.
auth:
  secret: ""
  key: root-password

backup:
  to: "" # s3://BUCKET/PREFIX, or a directory below /backups
  secret: "" # with AWS_ACCESS_KEY_ID and other variables for S3
  claim: "" # a claim that all pods mount at /backups
  interval: 1m
  retention: 168h

# Answers DNS queries for registered services, on port 53 of the Service.
dns:
  enabled: false
  domain: quorate
  user: "" # needed with authentication

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  labels: {}

# After the loss of a majority, runs only the pod with this number, as a cluster of its own.
recovery:
  member: null
  restoreFrom: "" # it begins with the newest backup at this location, not with its own data

# Keeps the names, the data directory and the user of Bitnami's chart for etcd.
bitnami: false

# Further flags and variables of the members, as in ["--auto-compaction-retention=1h"].
extraArgs: []
extraEnv: []

resources:
  requests: { cpu: 100m, memory: 256Mi }

# "preferred" or "required": whether the members must be on different nodes.
antiAffinity: preferred
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}

clusterDomain: cluster.local
nameOverride: ""
fullnameOverride: ""
