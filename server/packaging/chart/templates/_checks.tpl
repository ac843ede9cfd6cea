{{/* Refuses the removed value `recovery`, and an upgrade while an earlier chart still runs only the pod that it names. */}}
{{- define "quorate.checkRecovery" -}}
{{- $name := include "quorate.fullname" . }}
{{- with dig "metadata" "annotations" "quorate/survivor" "" (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
  {{- fail (printf "a recovery from %s-%s is in progress, and this chart cannot finish it; finish it with the chart that began it, as `helm get notes %s` describes, and then repeat this upgrade" $name . $.Release.Name) }}
{{- end }}
{{- if or (not (kindIs "invalid" (.Values.recovery).member)) (.Values.recovery).restoreFrom }}
  {{- fail "generation has replaced the value recovery; finish a recovery that is in progress with the chart that began it; otherwise remove recovery from the values; to restore, set the next generation, as in generation=\"2 survivor=POD\" or generation=\"2 backup from=LOCATION\"; see docs/start/helm.md#restore" }}
{{- end }}
{{- end }}

{{/* Refuses values that contradict each other. */}}
{{- define "quorate.checkValues" -}}
{{- $values := .Values }}
{{- $replicas := int (include "quorate.replicas" .) }}
{{- $generation := include "quorate.generation" . }}
{{- if gt (len (include "quorate.fullname" .)) 52 }}
  {{- fail "the name of the StatefulSet has more than 52 characters; set a shorter fullnameOverride" }}
{{- else if and $values.tls.clientCertAuth (not (and $values.tls.enabled (or $values.tls.secret $values.tls.issuer))) }}
  {{- fail "tls.clientCertAuth needs tls.enabled, and a tls.secret or tls.issuer whose CA signs the certificates of clients" }}
{{- else if and $values.dns.enabled (include "quorate.auth" . | fromJson).secret (not $values.dns.user) }}
  {{- fail "with authentication, DNS serves only what a user may read; set dns.user" }}
{{- else if and (or $values.backup.secret $values.backup.claim) (not (or $values.backup.to (ne $generation "1"))) }}
  {{- fail "no backups would be written; set backup.to" }}
{{- else if and $values.shrinkTo $replicas (ne (int $values.shrinkTo) $replicas) }}
  {{- fail "shrinkTo differs from replicas; unless you have just removed members, set shrinkTo=0" }}
{{- else if not (regexMatch "^(1|([2-9]|[1-9][0-9]{1,2})( (empty|survivor=[^ ]+( of=[0-9]+)?( accept-loss)?|snapshot=/[^ ]+|backup( (from|of|id|time|revision)=[^ ]+)*))?)$" $generation) }}
  {{- fail (printf "%q is no generation; give 1, or a higher number and one of: empty, survivor=POD [of=GENERATION] [accept-loss], snapshot=/FILE, backup [from=LOCATION] [of=GENERATION] [id=BACKUP] [time=TIME | revision=REVISION]" $generation) }}
{{- end }}
{{- if and (gt $replicas 1) (include "quorate.forces" .) }}
  {{- fail (printf "--force-new-cluster would make each pod a cluster of its own; remove it from extraArgs, extraEnv and extraEnvVars; to go on with the data of one pod, set generation=\"%d survivor=POD\"" (add1 (first (splitList " " $generation)))) }}
{{- end }}
{{- range $key, $port := pick $values "tls" "peerTls" }}
  {{- if and (or $port.secret $port.issuer) (not $port.enabled) }}
    {{- fail (printf "%s.secret and %s.issuer have no effect; set %s.enabled=true" $key $key $key) }}
  {{- end }}
{{- end }}
{{- with $values.backup.to }}
  {{- if not (or (hasPrefix "s3://" .) (and $values.backup.claim (hasPrefix "/backups/" .))) }}
    {{- fail (printf "%q is no location of backups; give s3://BUCKET/PREFIX, or /backups/NAME with backup.claim" .) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Refuses a store that is open to every pod, unless the values say so, in our words or in those of Bitnami's chart. */}}
{{- define "quorate.checkAccess" -}}
{{- $rbac := .Values.auth.rbac | default dict }}
{{- $isProtected := or (include "quorate.auth" . | fromJson).secret .Values.tls.clientCertAuth .Values.clientsFrom }}
{{- $mayBeOpen := or .Values.auth.allowOpen $rbac.allowNoneAuthentication (not (dig "create" true $rbac)) (not (dig "enabled" true $rbac)) }}
{{- if not (or $isProtected $mayBeOpen) }}
  {{- fail "every pod of the cluster could read and change all keys; set one of: auth.secret, the name of a Secret with the key root-password; tls.clientCertAuth=true, to require client certificates; clientsFrom, the pods that may connect; or auth.allowOpen=true, if the store may be open or you enable authentication yourself" }}
{{- end }}
{{- end }}

{{/* Not empty if the further flags or variables may set --force-new-cluster. A value from elsewhere may be true. */}}
{{- define "quorate.forces" -}}
{{- $false := "(0|f|F|false|FALSE|False)" }}
{{- range .Values.extraArgs }}
  {{- if and (regexMatch "^--?force-new-cluster(=|$)" .) (not (regexMatch (printf "=%s$" $false) .)) }}true{{ end }}
{{- end }}
{{- range include "quorate.extraEnv" . | fromJsonArray }}
  {{- $isFalse := and (not .valueFrom) (regexMatch (printf "^%s?$" $false) (toString (.value | default ""))) }}
  {{- if and (eq (toString .name) "ETCD_FORCE_NEW_CLUSTER") (not $isFalse) }}true{{ end }}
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
    {{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (has "etcd" (list (get $labels "app.kubernetes.io/component") (get $labels "app.kubernetes.io/name"))) }}
      {{- fail (printf "this would replace the StatefulSet %s by an empty %s; keep bitnami=true if it comes from Bitnami's chart (bitnami=8 for its version 8), and keep nameOverride and fullnameOverride" .metadata.name $name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $replicas := int (include "quorate.replicas" .) }}
{{- if and $replicas (not (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members"))) }}
  {{- with include "quorate.claims" (list . $replicas) }}
    {{- fail (printf "an earlier cluster had more pods; install with its number of replicas, or, if their data is not wanted, run `kubectl delete pvc %s`" .) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "quorate.checkChanges" -}}
{{- $ := first . }}
{{- $running := last . }}
{{- $name := $running.metadata.name }}
{{- $replicas := int (include "quorate.replicas" $) }}
{{- $list := dig "data" "ETCD_INITIAL_CLUSTER" "" (lookup "v1" "ConfigMap" $.Release.Namespace (print $name "-members")) }}
{{- $before := ternary (len (splitList "," $list)) (int $running.spec.replicas) (ne $list "") }}
{{- $containers := toJson $running.spec.template.spec.containers }}
{{- $hasComponent := hasKey $running.spec.selector.matchLabels "app.kubernetes.io/component" }}
{{- $bitnami := ternary (toString (contains "/bitnami/etcd" $containers)) "8" $hasComponent }}
{{- if ne $bitnami (toString $.Values.bitnami) }}
  {{- fail (printf "the selector, the data directory or the user would change; set bitnami=%s" $bitnami) }}
{{- else if ne (contains "https://0.0.0.0:2380" $containers) $.Values.peerTls.enabled }}
  {{- fail (printf "the members know each other by their present URLs; set peerTls.enabled=%t" (not $.Values.peerTls.enabled)) }}
{{- else if not (contains (printf ".svc.%s:2380" $.Values.clusterDomain) $containers) }}
  {{- fail "the members know each other by their present URLs; keep clusterDomain" }}
{{- else if and $replicas (lt $replicas $before) (ne $replicas (int $.Values.shrinkTo)) }}
  {{- fail (printf "the cluster would keep counting on the pods from %s-%d on; to keep them, set replicas=%d; otherwise remove their members with `etcdctl member remove`, and set shrinkTo=%d" $name $replicas $before $replicas) }}
{{- end }}
{{- include "quorate.checkFixedFields" . }}
{{- if not (contains "--auto-join" $containers) }}
  {{- include "quorate.checkSwitch" . }}
{{- end }}
{{- if and (lt (int $running.status.readyReplicas) (int $running.spec.replicas)) (not $.Values.manualRestarts) }}
  {{- include "quorate.checkQuorum" (list $ (min $before $replicas)) }}
{{- end }}
{{- end }}

{{/*
Refuses an update that would end the quorum of this many pods. Up to 1.36, Kubernetes goes down from the last pod, waits
at one that is not ready, and stops an outdated one whatever the state of those below it. It ignores the disruption budget.
*/}}
{{- define "quorate.checkQuorum" -}}
{{- $ := first . }}
{{- $count := int (last .) }}
{{- $checksum := include "quorate.checksum" $ }}
{{- $unready := list }}
{{- $stopped := dict }}
{{- range reverse (until $count) }}
  {{- $name := printf "%s-%d" (include "quorate.fullname" $) . }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
  {{- $isReady := false }}
  {{- range dig "status" "conditions" list $pod }}
    {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp)) }}
  {{- end }}
  {{- if not $isReady }}
    {{- $unready = prepend $unready $name }}
  {{- else if and (not $unready) (not $stopped) (ne (dig "metadata" "annotations" "quorate/checksum" "" $pod) $checksum) }}
    {{- $stopped = $pod }}
  {{- end }}
{{- end }}
{{- $hasBareQuorum := eq (sub $count (len $unready)) (add1 (div $count 2)) }}
{{- if and $unready $stopped $hasBareQuorum (not (include "quorate.awaitsRestore" (list $ $stopped))) }}
  {{- fail (printf "this upgrade would restart %s, and the cluster would lose its quorum, because these pods are not ready: %s; repair them first, or add manualRestarts=true, which restarts no pod; see docs/start/helm.md#upgrade-while-a-pod-is-down" $stopped.metadata.name (join ", " $unready)) }}
{{- end }}
{{- end }}

{{/* Kubernetes refuses these changes, too, but only after Helm has changed the other objects. */}}
{{- define "quorate.checkFixedFields" -}}
{{- $ := first . }}
{{- $spec := (last .).spec }}
{{- $advice := printf "run `kubectl delete statefulset %s --cascade=orphan` first, which keeps the pods and their claims" (last .).metadata.name }}
{{- if ne (len ($spec.volumeClaimTemplates | default list)) 1 }}
  {{- fail "the pods do not have exactly one claim, so data could be lost; save a snapshot, and restore it in another release" }}
{{- else if or (ne $spec.podManagementPolicy "Parallel") (not (deepEqual $spec.selector.matchLabels (include "quorate.selector" $ | fromYaml))) }}
  {{- fail (print "the selector or podManagementPolicy would change; keep nameOverride, or " $advice) }}
{{- end }}
{{- $described := list }}
{{- range list (first $spec.volumeClaimTemplates) (include "quorate.claim" $ | fromJson) }}
  {{- $described = append $described (dict "size" .spec.resources.requests.storage "storageClass" .spec.storageClassName "accessModes" .spec.accessModes "selector" .spec.selector "annotations" .metadata.annotations "labels" .metadata.labels) }}
{{- end }}
{{- range $key, $present := first $described }}
  {{- $wanted := get (last $described) $key }}
  {{- /* Kubernetes may store a size in another unit. */}}
  {{- $isComparable := or (ne $key "size") (eq (regexFind "[^0-9]*$" $present) (regexFind "[^0-9]*$" $wanted)) }}
  {{- if and $isComparable (or $present $wanted) (not (deepEqual $present $wanted)) }}
    {{- fail (printf "the template of the claims has the %s %s, not %s; keep it in storage or persistence, or %s" $key (toJson $present) (toJson $wanted) $advice) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Lists the claims of the pods from this number on. */}}
{{- define "quorate.claims" -}}
{{- $ := first . }}
{{- $from := int (last .) }}
{{- $prefix := printf "data-%s-" (include "quorate.fullname" $) }}
{{- $found := list }}
{{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
  {{- $number := trimPrefix $prefix .metadata.name }}
  {{- if and (hasPrefix $prefix .metadata.name) (regexMatch "^[0-9]+$" $number) (ge (int $number) $from) }}
    {{- $found = append $found .metadata.name }}
  {{- end }}
{{- end }}
{{- join " " $found }}
{{- end }}
