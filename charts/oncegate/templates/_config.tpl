{{/*
The gateway's configuration, and the values that the manifests take from it.

Helm merges the samples of values.yaml into everybody's values, and releases rely on them. So a
sample is left out only if it is unchanged and nothing can use it. A template can't read
values.yaml, so this file repeats the samples.
*/}}
{{- define "oncegate.config" -}}
{{- $config := dict -}}
{{- range $key, $value := deepCopy .Values.config -}}
  {{- if not (hasPrefix "x-" $key) -}}
    {{- $_ := set $config $key $value -}}
  {{- end -}}
{{- end -}}

{{- $zookeeper := dict
  "servers" (list "zk-0.zk-hs:2181" "zk-1.zk-hs:2181" "zk-2.zk-hs:2181")
  "root" "/dedup" "session_timeout" "12s" "tick_time" "2s"
  "auth" (list (dict "scheme" "digest" "credentials" "${ZK_AUTH}")) -}}
{{- if and (ne $config.ledger.kind "zookeeper") (deepEqual $config.ledger.zookeeper $zookeeper) -}}
  {{- $_ := unset $config.ledger "zookeeper" -}}
{{- end -}}

{{- $payments := dict "endpoints" (list "http://payments") -}}
{{- $used := false -}}
{{- range kindIs "slice" $config.routes | ternary $config.routes (list $config.routes) -}}
  {{- /* A reference can stand for any name. */ -}}
  {{- $used = or $used (regexMatch "^payments$|\\$\\{" (toString .upstream)) -}}
{{- end -}}
{{- /* `--reuse-values` can bring the sample with this timeout. */ -}}
{{- $samples := list $payments (merge (dict "request_timeout" "30s") $payments) -}}
{{- if and (not $used) (has $config.upstreams.payments $samples) -}}
  {{- $_ := unset $config.upstreams "payments" -}}
{{- end -}}
{{- $_ := set $config "drain_timeout" (include "oncegate.drainTimeout" .) -}}
{{- toYaml $config -}}
{{- end }}

{{/* Always written, because the gateway's own default can outlast the pods' grace period. */}}
{{- define "oncegate.drainTimeout" -}}
{{- .Values.config.drain_timeout | default "90s" -}}
{{- end }}

{{/* The absolute path of the file that holds `admin.token`. Empty if it doesn't come from one. */}}
{{- define "oncegate.tokenFile" -}}
{{- $token := toString .Values.config.admin.token -}}
{{- if regexMatch "^\\$\\{file:[^-}][^}]*\\}$" $token -}}
  {{- $path := $token | trimPrefix "${file:" | trimSuffix "}" -}}
  {{- isAbs $path | ternary $path (printf "/etc/oncegate/%s" $path) | clean -}}
{{- end -}}
{{- end }}

{{/* The chart's own variables, except those that the values set. */}}
{{- define "oncegate.ownEnvironment" -}}
{{- $own := dict "ONCEGATE_IN_DEPLOYMENT" "true" -}}
{{- with include "oncegate.tokenFile" . -}}
  {{- $_ := set $own "ONCEGATE_ADMIN_TOKEN_FILE" . -}}
{{- end -}}
{{- range .Values.extraEnv -}}
  {{- $own = omit $own .name -}}
{{- end -}}
{{- range keys (.Values.env | default dict) (.Values.secretEnvironment | default dict) -}}
  {{- $own = omit $own . -}}
{{- end -}}
{{- toYaml $own -}}
{{- end }}

{{/* `secretEnvironment` without an unused sample: a pod doesn't start if its Secret lacks the key. */}}
{{- define "oncegate.secretEnvironment" -}}
{{- $variables := .Values.secretEnvironment | default dict -}}
{{- $used := print (include "oncegate.config" .) (toJson .Values.extraEnv) | contains "ZK_AUTH" -}}
{{- if and (not $used) (deepEqual $variables.ZK_AUTH (dict "secret" "oncegate" "key" "zookeeper-auth")) -}}
  {{- $variables = omit $variables "ZK_AUTH" -}}
{{- end -}}
{{- toYaml $variables -}}
{{- end }}

{{/* The port of `IP:PORT`. */}}
{{- define "oncegate.port" -}}
{{- regexFind "[0-9]+$" . -}}
{{- end }}

{{/* What clients speak. It is also the name of the port. */}}
{{- define "oncegate.scheme" -}}
{{- if .Values.config.listen.tls }}https{{ else }}http{{ end -}}
{{- end }}

{{/* The port of a probe, and its scheme. Kubernetes verifies no certificate. */}}
{{- define "oncegate.probed" -}}
port: admin
{{- if .Values.config.admin.tls }}
scheme: HTTPS
{{- end }}
{{- end }}

{{/* Whole seconds of a duration like `1.5s` or `2m30s`, rounded up. `addf` and `mulf` are decimal. */}}
{{- define "oncegate.seconds" -}}
{{- $units := dict "ms" 0.001 "s" 1 "m" 60 "h" 3600 "d" 86400 "w" 604800 -}}
{{- $seconds := 0 -}}
{{- range regexFindAll "[0-9.]+ ?[a-z]+" . -1 -}}
  {{- $seconds = regexFind "[a-z]+" . | get $units | mulf (regexFind "[0-9.]+" .) | addf $seconds -}}
{{- end -}}
{{- ceil $seconds | int64 -}}
{{- end }}

{{/*
How long a pod may take to stop: it accepts requests for `drain_delay`, finishes them within
`drain_timeout`, closes the ledger, and writes its last log lines.
*/}}
{{- define "oncegate.gracePeriod" -}}
{{- $delay := .Values.config.drain_delay | default "0s" | include "oncegate.seconds" -}}
{{- $finish := include "oncegate.drainTimeout" . | include "oncegate.seconds" -}}
{{- $close := .Values.config.ledger.timeout | default "5s" | include "oncegate.seconds" -}}
{{- add $delay $finish $close 5 -}}
{{- end }}

{{/* Where the volume of an embedded ledger is. */}}
{{- define "oncegate.data" -}}/var/lib/oncegate{{- end }}
