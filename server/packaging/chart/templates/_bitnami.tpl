{{/* Refuses values of Bitnami's chart that this one cannot honour. The schema refuses those that it does not know. */}}
{{- define "quorate.checkBitnamiValues" -}}
{{- $values := .Values }}
{{- $auth := $values.auth }}
{{- $secret := (include "quorate.auth" . | fromJson).secret }}
{{- $has := toJson $values | fromJson }}
{{- if and (or $values.replicaCount $values.persistence) (not $values.bitnami) (eq (include "quorate.name" .) "quorate") }}
  {{- fail "replicaCount and persistence are values of Bitnami's chart; to take its release over, set bitnami=true (bitnami=8 for its version 8); otherwise use replicas and storage" }}
{{- else if regexMatch "(^|/)(bitnami|bitnamilegacy|milvusdb)/etcd$" $values.image.repository }}
  {{- fail "the image is that of etcd; set image.repository to Quorate's, and image.registry and image.tag to \"\"" }}
{{- else if and $values.image.registry (regexMatch "^(localhost|[^/]*[.:][^/]*)/" $values.image.repository) }}
  {{- fail "image.repository has a registry already; set image.registry to \"\"" }}
{{- else if not (has (int $values.replicas) (list 3 (int (include "quorate.replicas" .)))) }}
  {{- fail "replicaCount overrides replicas; set only replicaCount" }}
{{- else if and ($values.persistence).size (not (has $values.storage.size (list "8Gi" $values.persistence.size))) }}
  {{- fail "persistence.size overrides storage.size; set only persistence.size" }}
{{- else if not (dig "persistence" "enabled" true $has) }}
  {{- fail "members need volumes; save a snapshot, and restore it in a release with persistence.enabled=true" }}
{{- else if and (or ($auth.rbac).create ($auth.rbac).enabled (not (dig "rbac" "allowNoneAuthentication" true $auth))) (not $secret) }}
  {{- fail (printf "this chart generates no password; set auth.rbac.rootPassword or auth.rbac.existingSecret; that of Bitnami's chart is in the Secret %s" (include "quorate.fullname" .)) }}
{{- else if and $auth.secret (ne $auth.secret $secret) }}
  {{- fail "auth.rbac and auth.secret name different passwords; set only one of them" }}
{{- else if or ($auth.client).secureTransport ($auth.client).enableAuthentication }}
  {{- fail "replace auth.client by tls.enabled, tls.secret and tls.clientCertAuth" }}
{{- else if or ($auth.peer).secureTransport ($auth.peer).enableAuthentication }}
  {{- fail "replace auth.peer by peerTls.enabled and peerTls.secret" }}
{{- else if and ($auth.tls).enabled (not $values.tls.enabled) }}
  {{- fail "with auth.tls.enabled, the parent chart expects TLS; set tls.enabled=true and tls.secret" }}
{{- else if ($auth.token).enabled }}
  {{- fail "replace auth.token by --auth-token in extraArgs, with its key in extraVolumes" }}
{{- else if not (dig "networkPolicy" "allowExternal" true $has) }}
  {{- fail "replace networkPolicy.allowExternal by clientsFrom" }}
{{- else if and ($values.networkPolicy).extraEgress (ne (include "quorate.egress" .) "closed") }}
  {{- fail "networkPolicy.extraEgress has no effect; set networkPolicy.allowExternalEgress=false" }}
{{- else if ($values.disasterRecovery).enabled }}
  {{- fail "replace disasterRecovery by backup.to" }}
{{- else if ($values.startFromSnapshot).enabled }}
  {{- fail "remove startFromSnapshot; to restore the file again, set generation=\"2 snapshot=FILE\"" }}
{{- end }}
{{- end }}

{{/* Refuses a switch that would drop a member, a protection or a Secret of the running etcd. */}}
{{- define "quorate.checkSwitch" -}}
{{- $ := first . }}
{{- $running := last . }}
{{- $name := $running.metadata.name }}
{{- $namespace := $.Release.Namespace }}
{{- $containers := toJson $running.spec.template.spec.containers }}
{{- $policy := lookup "networking.k8s.io/v1" "NetworkPolicy" $namespace $name }}
{{- if and (contains "https://0.0.0.0:2379" $containers) (not $.Values.tls.enabled) }}
  {{- fail "clients use TLS; set tls.enabled=true and tls.secret" }}
{{- else if and (contains "ETCD_CLIENT_CERT_AUTH" $containers) (not $.Values.tls.clientCertAuth) }}
  {{- fail "clients need certificates; set tls.clientCertAuth=true" }}
{{- else if and (dig "from" "" (first (dig "spec" "ingress" (list dict) $policy))) (not $.Values.clientsFrom) }}
  {{- fail (printf "the NetworkPolicy %s admits only some clients; list them in clientsFrom" $name) }}
{{- else if and (first (dig "spec" "egress" list $policy)) (kindIs "invalid" ($.Values.networkPolicy).allowExternalEgress) }}
  {{- fail (printf "the NetworkPolicy %s limits outgoing connections; set networkPolicy.allowExternalEgress=false" $name) }}
{{- else if and (lookup "batch/v1" "CronJob" $namespace (print $name "-snapshotter")) (not $.Values.backup.to) }}
  {{- fail "the snapshots of disasterRecovery would stop; set backup.to" }}
{{- else if and (not ($running.spec.template.spec.securityContext).fsGroup) (kindIs "invalid" ($.Values.podSecurityContext).enabled) }}
  {{- fail "the pods have no fsGroup; set podSecurityContext.enabled=false if the cluster assigns their user, as OpenShift does, and otherwise true" }}
{{- end }}
{{- range $number := until (int $running.spec.replicas) }}
  {{- if contains "prestop.sh" (toJson (lookup "v1" "Pod" $namespace (printf "%s-%d" $name $number)).spec) }}
    {{- fail "a pod would remove its member when it stops; first upgrade Bitnami's chart with removeMemberOnContainerTermination=false" }}
  {{- end }}
{{- end }}
{{- $needed := dict "PersistentVolumeClaim" (print $name "-snapshotter") }}
{{- if not (include "quorate.auth" $ | fromJson).password }}
  {{- $_ := set $needed "Secret" $name }}
{{- end }}
{{- if eq $.Values.serviceAccountName ($running.spec.template.spec.serviceAccountName | default "default") }}
  {{- $_ := set $needed "ServiceAccount" $.Values.serviceAccountName }}
{{- end }}
{{- range $kind, $object := $needed }}
  {{- $annotations := dig "metadata" "annotations" dict (lookup "v1" $kind $namespace $object) }}
  {{- if and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (ne (get $annotations "helm.sh/resource-policy") "keep") }}
    {{- fail (printf "Helm would delete the %s %s with the old chart; run `kubectl annotate %s %s helm.sh/resource-policy=keep`" $kind $object (lower $kind) $object) }}
  {{- end }}
{{- end }}
{{- end }}
