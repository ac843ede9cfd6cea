{{/*
Settings that several values determine: ours, those of Bitnami's chart, and global ones. With --reuse-values, a release
lacks the defaults that are newer than itself, so templates must not rely on those.
*/}}

{{- define "quorate.replicas" -}}
{{ int (ternary .Values.replicas .Values.replicaCount (kindIs "invalid" .Values.replicaCount)) }}
{{- end }}

{{- define "quorate.generation" -}}
{{ .Values.generation | default 1 }}
{{- end }}

{{/* The further variables of the members, as a JSON array. */}}
{{- define "quorate.extraEnv" -}}
{{ toJson (concat (.Values.extraEnv | default list) (.Values.extraEnvVars | default list)) }}
{{- end }}

{{/* A registry takes the place of the one in the repository. */}}
{{- define "quorate.image" -}}
{{- $repository := .Values.image.repository }}
{{- with (.Values.global).imageRegistry | default .Values.image.registry }}
  {{- $repository = print . "/" (regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" (trimPrefix (print . "/") $repository) "") }}
{{- end -}}
{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The Secret with the password of root, and its key, as JSON. Without authentication, `secret` is empty. */}}
{{- define "quorate.auth" -}}
{{- $rbac := .Values.auth.rbac | default dict }}
{{- $isWanted := or $rbac.enabled (dig "create" true $rbac) }}
{{- if and $isWanted $rbac.existingSecret }}
  {{- toJson (dict "secret" $rbac.existingSecret "key" ($rbac.existingSecretPasswordKey | default "etcd-root-password")) }}
{{- else if and $isWanted $rbac.rootPassword }}
  {{- toJson (dict "secret" (include "quorate.fullname" .) "key" "etcd-root-password" "password" $rbac.rootPassword) }}
{{- else }}
  {{- toJson (pick .Values.auth "secret" "key") }}
{{- end }}
{{- end }}

{{/* The template of the claims, as JSON. */}}
{{- define "quorate.claim" -}}
{{- $persistence := .Values.persistence | default dict }}
{{- $global := .Values.global | default dict }}
{{- $class := coalesce .Values.storage.className $global.storageClass $persistence.storageClass $global.defaultStorageClass }}
{{- /* A StatefulSet cannot get a class later. One that chart 0.2.0 has created lacks the global class for good. */}}
{{- range ((lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.fullname" .)).spec).volumeClaimTemplates }}
  {{- if not (or (hasKey .spec "storageClassName") $.Values.storage.className $persistence.storageClass) }}
    {{- $class = "" }}
  {{- end }}
{{- end }}
{{- $size := $persistence.size | default .Values.storage.size }}
{{- $spec := dict "accessModes" ($persistence.accessModes | default (list "ReadWriteOnce")) "resources" (dict "requests" (dict "storage" $size)) }}
{{- with $class }}
  {{- $_ := set $spec "storageClassName" (ternary "" . (eq . "-")) }}
{{- end }}
{{- toJson (dict "metadata" (merge (dict "name" "data") (pick $persistence "annotations" "labels")) "spec" (merge $spec (pick $persistence "selector"))) }}
{{- end }}

{{/* The rules for outgoing connections: "open", "closed", or none. Bitnami's chart opens them by default. */}}
{{- define "quorate.egress" -}}
{{- $allows := (.Values.networkPolicy).allowExternalEgress }}
{{- if kindIs "bool" $allows }}
  {{- ternary "open" "closed" $allows }}
{{- else if eq (toString .Values.bitnami) "true" -}}
open
{{- end }}
{{- end }}
