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
{{- else if and $values.shrinkTo (ne (int $values.shrinkTo) (int $values.replicas)) }}
  {{- fail "shrinkTo differs from replicas; unless you have just removed members, set shrinkTo=0" }}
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
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- include "quorate.checkChanges" (list $ .) }}
{{- else }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- $labels := .spec.selector.matchLabels | default dict }}
    {{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/component") "etcd") }}
      {{- fail (printf "this would replace the StatefulSet %s by an empty %s; keep bitnami=true if it comes from Bitnami's chart, and keep nameOverride and fullnameOverride" .metadata.name $name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if not (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members")) }}
  {{- with include "quorate.claims" (list . .Values.replicas -1 "") }}
    {{- fail (printf "an earlier cluster had more pods; install with its number of replicas, or, if their data is not wanted, run `kubectl delete pvc %s`" .) }}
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
{{- $list := dig "data" "ETCD_INITIAL_CLUSTER" "" (lookup "v1" "ConfigMap" $.Release.Namespace (print $name "-members")) }}
{{- $before := ternary (len (splitList "," $list)) (int $running.spec.replicas) (ne $list "") }}
{{- $containers := toJson $running.spec.template.spec.containers }}
{{- if ne (contains "/bitnami/etcd" $containers) $.Values.bitnami }}
  {{- fail (printf "the data directory and the user would change; set bitnami=%t" (not $.Values.bitnami)) }}
{{- else if ne (contains "https://0.0.0.0:2380" $containers) $.Values.peerTls.enabled }}
  {{- fail (printf "the members know each other by their present URLs; set peerTls.enabled=%t" (not $.Values.peerTls.enabled)) }}
{{- else if not (contains (print (include "quorate.domain" $) ":2380") $containers) }}
  {{- fail "the members know each other by their present URLs; keep clusterDomain" }}
{{- else if and (lt $replicas $before) (ne $replicas (int $.Values.shrinkTo)) }}
  {{- fail (printf "the cluster would keep counting on the pods from %s-%d on; to keep them, set replicas=%d; otherwise remove their members with `etcdctl member remove`, and set shrinkTo=%d" $name $replicas $before $replicas) }}
{{- end }}
{{- with include "quorate.claims" (list $ $before $replicas "") }}
  {{- fail (printf "new pods must begin empty, but have the claims of removed members or of an earlier cluster; if their data is not wanted, run `kubectl delete pvc %s`" .) }}
{{- end }}
{{- /* Unless the recovery has succeeded, the other claims may have the only copy of the data. */}}
{{- $hasRecovered := and $survived $running.status.readyReplicas $running.status.updatedReplicas }}
{{- if and $hasRecovered (not $survivor) }}
  {{- with include "quorate.claims" (list $ 0 $replicas $survived) }}
    {{- fail (printf "the other pods must begin empty, or they would continue the old cluster; if %s-%s serves the right data, run `kubectl delete pvc %s`" $name $survived .) }}
  {{- end }}
{{- end }}
{{- if not (contains "--auto-join" $containers) }}
  {{- $policy := lookup "networking.k8s.io/v1" "NetworkPolicy" $.Release.Namespace $name }}
  {{- if and (contains "https://0.0.0.0:2379" $containers) (not $.Values.tls.enabled) }}
    {{- fail "clients use TLS; set tls.enabled=true and tls.secret" }}
  {{- else if and (contains "ETCD_CLIENT_CERT_AUTH" $containers) (not $.Values.tls.clientCertAuth) }}
    {{- fail "clients need certificates; set tls.clientCertAuth=true" }}
  {{- else if and (dig "from" "" (first (dig "spec" "ingress" (list dict) $policy))) (not $.Values.clientsFrom) }}
    {{- fail (printf "the NetworkPolicy %s admits only some clients; list them in clientsFrom" $name) }}
  {{- end }}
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

{{/* Lists the claims of the pods from one number up to another one (-1 for all), without that of a spared pod. */}}
{{- define "quorate.claims" -}}
{{- $ := first . }}
{{- $from := int (index . 1) }}
{{- $end := int (index . 2) }}
{{- $spared := last . }}
{{- $prefix := printf "data-%s-" (include "quorate.fullname" $) }}
{{- $found := list }}
{{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
  {{- $number := trimPrefix $prefix .metadata.name }}
  {{- if and (hasPrefix $prefix .metadata.name) (regexMatch "^[0-9]+$" $number) (ne $number $spared) (ge (int $number) $from) (or (lt $end 0) (lt (int $number) $end)) }}
    {{- $found = append $found .metadata.name }}
  {{- end }}
{{- end }}
{{- join " " $found }}
{{- end }}
