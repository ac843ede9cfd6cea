{{/* Refuses values that contradict each other. */}}
{{- define "quorate.checkValues" -}}
{{- $values := .Values }}
{{- $survivor := include "quorate.survivor" . }}
{{- if gt (len (include "quorate.fullname" .)) 52 }}
  {{- fail "the name of the StatefulSet has more than 52 characters; set a shorter fullnameOverride" }}
{{- else if and $values.tls.clientCertAuth (not (and $values.tls.enabled $values.tls.secret)) }}
  {{- fail "tls.clientCertAuth needs tls.enabled, and a tls.secret whose CA signs the certificates of clients" }}
{{- else if and $values.tls.secret (not $values.tls.enabled) }}
  {{- fail "tls.secret has no effect; set tls.enabled=true" }}
{{- else if and $values.peerTls.secret (not $values.peerTls.enabled) }}
  {{- fail "peerTls.secret has no effect; set peerTls.enabled=true" }}
{{- else if and $values.dns.enabled $values.auth.secret (not $values.dns.user) }}
  {{- fail "with authentication, DNS serves only what a user may read; set dns.user" }}
{{- else if and (or $values.backup.secret $values.backup.claim) (not (or $values.backup.to $values.recovery.restoreFrom)) }}
  {{- fail "no backups would be written; set backup.to" }}
{{- else if and $values.recovery.restoreFrom (not $survivor) }}
  {{- fail "recovery.restoreFrom needs recovery.member, the number of the pod that restores the backup" }}
{{- else if and $values.recovery.restoreFrom (eq $values.recovery.restoreFrom $values.backup.to) }}
  {{- fail "a restored cluster needs a location of its own; change backup.to" }}
{{- else if ge (int $survivor) (int $values.replicas) }}
  {{- fail "recovery.member must be the number of a pod, which is below replicas" }}
{{- end }}
{{- range compact (list $values.backup.to $values.recovery.restoreFrom) }}
  {{- if not (or (hasPrefix "s3://" .) (and $values.backup.claim (hasPrefix "/backups/" .))) }}
    {{- fail (printf "%q is no location of backups; give s3://BUCKET/PREFIX, or /backups/NAME with backup.claim" .) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Refuses an upgrade that would harm the running cluster. `helm template` cannot see that cluster. */}}
{{- define "quorate.checkUpgrade" -}}
{{- $name := include "quorate.fullname" . }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
  {{- $labels := .spec.selector.matchLabels | default dict }}
  {{- $isOurs := and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/component") "etcd") }}
  {{- if eq .metadata.name $name }}
    {{- include "quorate.checkChanges" (list $ .) }}
  {{- else if and $isOurs (has (get $labels "app.kubernetes.io/name") (list "etcd" "quorate")) }}
    {{- fail (printf "this would replace the StatefulSet %s by an empty %s; keep bitnami=true if it comes from Bitnami's chart, and keep nameOverride and fullnameOverride" .metadata.name $name) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "quorate.checkChanges" -}}
{{- $ := first . }}
{{- $running := last . }}
{{- $name := $running.metadata.name }}
{{- $replicas := int $.Values.replicas }}
{{- $survivor := include "quorate.survivor" $ }}
{{- $survived := dig "metadata" "annotations" "quorate/survivor" "" $running }}
{{- $containers := toJson $running.spec.template.spec.containers }}
{{- if ne (contains "/bitnami/etcd" $containers) $.Values.bitnami }}
  {{- fail (printf "the data directory and the user would change; set bitnami=%t" (not $.Values.bitnami)) }}
{{- else if ne (contains "https://0.0.0.0:2380" $containers) $.Values.peerTls.enabled }}
  {{- fail (printf "the members know each other by their present URLs; set peerTls.enabled=%t" (not $.Values.peerTls.enabled)) }}
{{- else if and (lt $replicas (int $running.spec.replicas)) (ne $replicas (int $.Values.shrinkTo)) }}
  {{- fail (printf "the cluster would keep counting on the pods from %s-%d on; to keep them, set replicas=%d; otherwise remove their members with `etcdctl member remove`, and set shrinkTo=%d" $name $replicas (int $running.spec.replicas) $replicas) }}
{{- end }}
{{- if and $survived (not $survivor) }}
  {{- range $number := until $replicas }}
    {{- $claim := printf "data-%s-%d" $name $number }}
    {{- if and (ne (toString $number) $survived) (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim) }}
      {{- fail (printf "the other pods must begin empty, or they would continue the old cluster; run `kubectl delete pvc %s`" $claim) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $.Values.bitnami }}
  {{- range $number := until (int $running.spec.replicas) }}
    {{- if contains "prestop.sh" (toJson (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $number)).spec) }}
      {{- fail "a pod would remove its member when it stops; first upgrade Bitnami's chart with removeMemberOnContainerTermination=false" }}
    {{- end }}
  {{- end }}
  {{- $secret := lookup "v1" "Secret" $.Release.Namespace $name }}
  {{- if and (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) (ne (dig "metadata" "annotations" "helm.sh/resource-policy" "" $secret) "keep") }}
    {{- fail (printf "Helm would delete the password of root; run `kubectl annotate secret %s helm.sh/resource-policy=keep`" $name) }}
  {{- end }}
{{- end }}
{{- end }}
