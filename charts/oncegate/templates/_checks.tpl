{{/* Finds the mistakes that the schema can't find, and fails with a list of them. */}}
{{- define "oncegate.checks" -}}
{{- $wrong := list -}}
{{- $config := include "oncegate.config" . | fromYaml -}}

{{- if eq $config.ledger.kind "embedded" -}}
  {{- $embedded := $config.ledger.embedded | default dict -}}
  {{- if .Values.autoscaling.enabled -}}
    {{- $wrong = append $wrong "autoscaling.enabled: an embedded ledger works with one gateway only, because a second one would not know its keys; set it to false, or config.ledger.kind to a shared ledger" -}}
  {{- else if gt (int .Values.replicas) 1 -}}
    {{- $wrong = append $wrong (printf "replicas: an embedded ledger works with one gateway only, because a second one would not know its keys; set replicas to 1 instead of %d, or config.ledger.kind to a shared ledger" (int .Values.replicas)) -}}
  {{- end -}}
  {{- if not .Values.persistence.enabled -}}
    {{- $wrong = append $wrong "persistence.enabled: without a volume an embedded ledger loses all keys when its pod ends, and retries run again; set it to true, or config.ledger.kind to a shared ledger" -}}
  {{- end -}}
  {{- if eq ($embedded.durability | default "fsync") "memory" -}}
    {{- $wrong = append $wrong "config.ledger.embedded.durability: `memory` loses all keys when the pod ends, and retries run again; write `fsync`" -}}
  {{- else if not (hasPrefix (printf "%s/" (include "oncegate.data" .)) ($embedded.path | default "")) -}}
    {{- $wrong = append $wrong (printf "config.ledger.embedded.path: `%s` is not on the volume; write %s/oncegate.redb" ($embedded.path | default "") (include "oncegate.data" .)) -}}
  {{- end -}}
{{- else if .Values.persistence.enabled -}}
  {{- $wrong = append $wrong "persistence.enabled: the volume is for an embedded ledger, and pods could not share it; set it to false, or config.ledger.kind to embedded" -}}
{{- end -}}

{{- $stores := list "postgres" "redis" "etcd" -}}
{{- $kind := $config.ledger.kind -}}
{{- if and (ne $kind "embedded") (not (get $config.ledger $kind)) -}}
  {{- $wrong = append $wrong (printf "config.ledger.%s: is missing; write the section that config.ledger.kind names" $kind) -}}
{{- end -}}
{{- range $section := has $kind $stores | ternary (list "embedded" "zookeeper" "records") list | concat $stores -}}
  {{- if and (ne $section $kind) (get $config.ledger $section) -}}
    {{- $wrong = append $wrong (printf "config.ledger.%s: does not work with `kind: %s`; remove it from your values, or change config.ledger.kind" $section $kind) -}}
  {{- end -}}
{{- end -}}
{{- /* `lookup` finds nothing without a cluster, as in `helm template`. */ -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "oncegate.fullname" .) -}}
{{- if and .Release.IsUpgrade (not $installed) -}}
  {{- /* The upgrade can also change `nameOverride` or `fullnameOverride`. */ -}}
  {{- range (lookup "v1" "ConfigMap" .Release.Namespace "").items -}}
    {{- $labels := .metadata.labels | default dict -}}
    {{- $isOfChart := regexMatch (printf "^%s-[0-9]+\\." $.Chart.Name) (get $labels "helm.sh/chart") -}}
    {{- if and $isOfChart (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (dig "data" "oncegate.yaml" "" .) -}}
      {{- $installed = . -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $before := dig "data" "oncegate.yaml" "" $installed | fromYaml | dig "ledger" "kind" $kind -}}
{{- if and (ne $before $kind) (not .Values.movingLedger) (ne $before (.Values.abandonLedger | default "")) -}}
  {{- $wrong = append $wrong (printf "config.ledger.kind: changes from `%s` to `%s`, which doesn't know the stored keys, so retries would run again; move the keys with movingLedger (see README.md), or set abandonLedger to `%s` to give them up" $before $kind $before) -}}
{{- end -}}
{{- $name := include "oncegate.fullname" . -}}
{{- $nameBefore := dig "metadata" "name" $name $installed -}}
{{- if and (eq $before "embedded") (eq $kind "embedded") (ne $nameBefore $name) (not .Values.persistence.existingClaim) (ne (.Values.abandonLedger | default "") "embedded") -}}
  {{- $wrong = append $wrong (printf "persistence.existingClaim: the new name `%s` would get an empty volume, so retries would run again; set it to `%s`, or set abandonLedger to `embedded` to give the keys up" $name $nameBefore) -}}
{{- end -}}
{{- if eq (toString .Values.enabled) "false" -}}
  {{- $wrong = append $wrong "enabled: `false` only works if a parent chart names it in the `condition` of this dependency; add the condition, or remove the value" -}}
{{- end -}}
{{- if not $config.upstreams -}}
  {{- $wrong = append $wrong "config.upstreams: is missing; write the upstreams that config.routes name" -}}
{{- end -}}
{{- if and .Values.initLedger .Values.movingLedger -}}
  {{- $wrong = append $wrong "initLedger: during a move it could create an empty, open ledger, where retries run again; set it to false, and run `oncegate ledger init --importing`" -}}
{{- end -}}

{{- range $field := list "listen" "admin" -}}
  {{- $address := index $config $field "address" -}}
  {{- if regexMatch "^(localhost:|127\\.|\\[::1\\])" $address -}}
    {{- $wrong = append $wrong (printf "config.%s.address: `%s` can only be reached from inside the pod, so health checks fail; write 0.0.0.0:%s" $field $address (include "oncegate.port" $address)) -}}
  {{- end -}}
{{- end -}}
{{- if eq (include "oncegate.port" $config.listen.address) (include "oncegate.port" $config.admin.address) -}}
  {{- $wrong = append $wrong "config.admin.address: the port is that of config.listen.address; write another" -}}
{{- end -}}

{{- with $config.admin.tls -}}
  {{- if and .client_ca (ne (.client_certificate | default "required") "optional") -}}
    {{- $wrong = append $wrong "config.admin.tls.client_certificate: the health checks of Kubernetes have no certificate; write `optional`" -}}
  {{- end -}}
{{- end -}}

{{- /* The chart's own volumes, and where the gateway has them. */ -}}
{{- $volumes := dict "config" "/etc/oncegate/oncegate.yaml" -}}
{{- if eq $kind "embedded" -}}
  {{- $_ := set $volumes "data" (include "oncegate.data" .) -}}
{{- end -}}
{{- /* Patterns for the files that the gateway can find. */ -}}
{{- $mounted := list -}}
{{- range $index, $files := .Values.secretFiles -}}
  {{- $_ := set $volumes (printf "secret-%d" $index) (clean .path) -}}
  {{- $mounted = append $mounted (printf "%s/[^/]+" (clean .path | regexQuoteMeta)) -}}
{{- end -}}
{{- /* Such a mount could replace the ledger, or the secret from which keys get their ids. */ -}}
{{- range $index, $mount := .Values.extraVolumeMounts -}}
  {{- range $path := values $volumes | sortAlpha -}}
    {{- if hasPrefix (print $path "/") (print (clean $mount.mountPath) "/") -}}
      {{- $wrong = append $wrong (printf "extraVolumeMounts[%d].mountPath: would hide what the chart mounts at %s; write another" $index $path) -}}
    {{- end -}}
  {{- end -}}
  {{- $mounted = append $mounted (printf "%s(/.+)?" (clean .mountPath | regexQuoteMeta)) -}}
{{- end -}}
{{- $mounted = printf "^(%s)$" (join "|" $mounted) -}}
{{- $volumeNames := keys $volumes -}}
{{- range $index, $volume := .Values.extraVolumes -}}
  {{- if has .name $volumeNames -}}
    {{- $wrong = append $wrong (printf "extraVolumes[%d].name: the pod already has a volume `%s`; write another" $index .name) -}}
  {{- end -}}
  {{- $volumeNames = append $volumeNames .name -}}
{{- end -}}

{{- $mounts := dict "extraVolumeMounts" .Values.extraVolumeMounts -}}
{{- $containers := list "oncegate" -}}
{{- range $index, $container := .Values.initContainers -}}
  {{- if has .name $containers -}}
    {{- $wrong = append $wrong (printf "initContainers[%d].name: the pod already has a container `%s`; write another" $index .name) -}}
  {{- end -}}
  {{- if and .restartPolicy (semverCompare "<1.29.0-0" $.Capabilities.KubeVersion.Version) -}}
    {{- $wrong = append $wrong (printf "initContainers[%d].restartPolicy: a sidecar needs Kubernetes 1.29, and this is %s" $index $.Capabilities.KubeVersion.Version) -}}
  {{- end -}}
  {{- $containers = append $containers .name -}}
  {{- $_ := set $mounts (printf "initContainers[%d].volumeMounts" $index) .volumeMounts -}}
{{- end -}}
{{- range $field, $list := $mounts -}}
  {{- range $index, $mount := $list -}}
    {{- if not (has .name $volumeNames) -}}
      {{- $wrong = append $wrong (printf "%s[%d].name: the pod has no volume `%s`; add it to extraVolumes" $field $index .name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- /* Where each variable is set. Of two with one name, Kubernetes silently takes the last. */ -}}
{{- $variables := dict -}}
{{- range $name, $_ := include "oncegate.secretEnvironment" . | fromYaml -}}
  {{- $_ := set $variables $name "secretEnvironment" -}}
{{- end -}}
{{- /* These values are as public as the ConfigMap. */ -}}
{{- $public := list -}}
{{- range $name, $_ := .Values.env -}}
  {{- if hasKey $variables $name -}}
    {{- $wrong = append $wrong (printf "env.%s: is also in secretEnvironment; keep one of them" $name) -}}
  {{- end -}}
  {{- $_ := set $variables $name "env" -}}
  {{- $public = append $public $name -}}
{{- end -}}
{{- range $index, $variable := .Values.extraEnv -}}
  {{- if hasKey $variables .name -}}
    {{- $wrong = append $wrong (printf "extraEnv[%d]: %s is also in %s; keep one of them" $index .name (get $variables .name)) -}}
  {{- end -}}
  {{- if and .value .valueFrom -}}
    {{- $wrong = append $wrong (printf "extraEnv[%d]: has `value` and `valueFrom`; keep one of them" $index) -}}
  {{- end -}}
  {{- $_ := set $variables .name "extraEnv" -}}
  {{- if not (or (.valueFrom).secretKeyRef (contains "$(" (.value | default ""))) -}}
    {{- $public = append $public .name -}}
  {{- end -}}
{{- end -}}

{{- /* A pod gets ready without its keys, so a rollout would not stop at this mistake. */ -}}
{{- range $name, $verifier := $config.verifiers -}}
  {{- $jwks := (($verifier).jwt).jwks | default "" -}}
  {{- $found := regexMatch "^$|://|\\$\\{" $jwks -}}
  {{- $file := isAbs $jwks | ternary $jwks (printf "/etc/oncegate/%s" $jwks) -}}
  {{- if not (or $found (regexMatch $mounted (clean $file))) -}}
    {{- $wrong = append $wrong (printf "config.verifiers.%s.jwt.jwks: nothing mounts `%s`; write a URL, or add its folder to secretFiles" $name $jwks) -}}
  {{- end -}}
{{- end -}}

{{- /* Not in the schema, because Helm would print the secrets. */ -}}
{{- $secrets := dict "config.admin.token" $config.admin.token -}}
{{- range $field, $secret := pick $config "key_secret" "previous_key_secret" -}}
  {{- if ne (toString $secret) "none" -}}
    {{- $_ := set $secrets (printf "config.%s" $field) $secret -}}
  {{- end -}}
{{- end -}}
{{- $answers := $config.answer_secrets | default list -}}
{{- range $index, $secret := kindIs "slice" $answers | ternary $answers (list $answers) -}}
  {{- if ne (toString $secret) "none" -}}
    {{- $_ := set $secrets (printf "config.answer_secrets[%d]" $index) $secret -}}
  {{- end -}}
{{- end -}}
{{- range $name, $value := ($config.tracing).headers -}}
  {{- $_ := set $secrets (printf "config.tracing.headers.%s" $name) $value -}}
{{- end -}}
{{- range $name, $operator := $config.admin.operators -}}
  {{- $_ := set $secrets (printf "config.admin.operators.%s.token" $name) ($operator).token -}}
{{- end -}}
{{- range $name, $verifier := $config.verifiers -}}
  {{- $_ := set $secrets (printf "config.verifiers.%s.introspection.client_secret" $name) (($verifier).introspection).client_secret -}}
  {{- range $kind := list "jwt" "webhook" -}}
    {{- $signing := (get ($verifier | default dict) $kind | default dict).secrets | default list -}}
    {{- range $index, $secret := kindIs "slice" $signing | ternary $signing (list $signing) -}}
      {{- $_ := set $secrets (printf "config.verifiers.%s.%s.secrets[%d]" $name $kind $index) $secret -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $auth := dig "zookeeper" "auth" list $config.ledger -}}
{{- range $index, $identity := kindIs "map" $auth | ternary (list $auth) $auth -}}
  {{- $_ := set $secrets (printf "config.ledger.zookeeper.auth[%d].credentials" $index) $identity.credentials -}}
{{- end -}}
{{- range $field := list "url" "password" -}}
  {{- $_ := set $secrets (printf "config.ledger.records.postgres.%s" $field) (dig "records" "postgres" $field "" $config.ledger) -}}
  {{- range $store := $stores -}}
    {{- $_ := set $secrets (printf "config.ledger.%s.%s" $store $field) (get (get $config.ledger $store | default dict) $field) -}}
  {{- end -}}
{{- end -}}
{{- /* These fields can have a credential in their query, or before their host. */ -}}
{{- $urls := dict -}}
{{- range $name, $verifier := $config.verifiers -}}
  {{- range $kind, $field := dict "jwt" "jwks" "introspection" "url" "forward_auth" "url" -}}
    {{- $_ := set $urls (printf "config.verifiers.%s.%s.%s" $name $kind $field) (get (get ($verifier | default dict) $kind | default dict) $field) -}}
  {{- end -}}
{{- end -}}
{{- range $name, $upstream := $config.upstreams -}}
  {{- $_ := set $urls (printf "config.upstreams.%s.health.path" $name) (($upstream).health).path -}}
{{- end -}}
{{- range $index, $route := kindIs "slice" $config.routes | ternary $config.routes (list $config.routes) -}}
  {{- $probe := (($route).idempotency).probe | default dict -}}
  {{- $field := printf "config.routes[%d].idempotency.probe" $index -}}
  {{- $_ := set $urls (print $field ".request") $probe.request -}}
  {{- /* An API can give its credential any name, so only well-known headers pass. */ -}}
  {{- range $name, $value := $probe.headers -}}
    {{- $isPublic := regexMatch "(?i)^(accept(-.+)?|cache-control|content-type|prefer|user-agent|.*version)$" $name -}}
    {{- if not (or $isPublic (regexMatch "^([A-Za-z]+ )?\\{scope\\.[^}]+\\}$" (toString $value))) -}}
      {{- $_ := set $secrets (printf "%s.headers.%s" $field $name) $value -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $credential := "(?i)://[^/?@]+@|[?&](key|code|sig|auth|signature|[^=&]*(token|secret|password|credentials?|authorization|api[-_]?key))=[^{&][^&]*" -}}
{{- range $field, $url := $urls -}}
  {{- range $index, $found := regexFindAll $credential ($url | default "" | toString) -1 -}}
    {{- $_ := set $secrets (printf "%s, credential %d" $field (add1 $index)) $found -}}
  {{- end -}}
{{- end -}}
{{- range $field, $secret := $secrets -}}
  {{- $written := toString $secret -}}
  {{- range $name := $public -}}
    {{- $written = replace (printf "${%s}" $name) "" $written -}}
  {{- end -}}
  {{- if and $secret (not (regexMatch "\\$\\{([A-Za-z_][A-Za-z0-9_]*|file:[^-}][^}]*)\\}" $written)) -}}
    {{- $wrong = append $wrong (printf "%s: don't write a secret into a ConfigMap; write ${file:PATH} for a file of secretFiles, or ${NAME} for a variable of secretEnvironment" $field) -}}
  {{- end -}}
{{- end -}}

{{- /* `$${` is not a reference, and a name with a default does not have to be set. */ -}}
{{- $text := include "oncegate.config" . | replace "$${" "" -}}
{{- range $reference := regexFindAll "\\$\\{[A-Za-z0-9_]+\\}" $text -1 | uniq -}}
  {{- $name := $reference | trimPrefix "${" | trimSuffix "}" -}}
  {{- if not (or (eq $name "HOSTNAME") (hasKey $variables $name)) -}}
    {{- $wrong = append $wrong (printf "config: nothing sets `%s`; name its Secret in secretEnvironment.%s" $reference $name) -}}
  {{- end -}}
{{- end -}}
{{- /* Other folders can come from elsewhere, like the injector of a vault. */ -}}
{{- range $reference := regexFindAll "\\$\\{file:[^-}][^}]*\\}" $text -1 | uniq -}}
  {{- $path := $reference | trimPrefix "${file:" | trimSuffix "}" -}}
  {{- $file := isAbs $path | ternary $path (printf "/etc/oncegate/%s" $path) | clean -}}
  {{- if and (hasPrefix "/etc/oncegate/" $file) (not (regexMatch $mounted $file)) -}}
    {{- $wrong = append $wrong (printf "config: nothing mounts `%s`; put it into a folder of secretFiles" $file) -}}
  {{- end -}}
{{- end -}}

{{- $bytes := include "oncegate.config" . | len -}}
{{- if ge $bytes 1048576 -}}
  {{- $wrong = append $wrong (printf "config: has %d bytes, and a ConfigMap holds less than 1 MiB; join routes under a common `path_prefix`, or split the gateway" $bytes) -}}
{{- end -}}

{{- if $wrong -}}
{{- prepend $wrong "these values cannot work:" | join "\n  " | fail -}}
{{- end -}}
{{- end }}
