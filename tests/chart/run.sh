#!/usr/bin/env bash
# Tests the Helm chart without a cluster: what it renders, what it refuses, and whether the gateway
# accepts the configuration.
#
#   tests/chart/run.sh                      runs all tests
#   UPDATE_EXPECTED=1 tests/chart/run.sh    also updates tests/chart/*.golden and values.schema.json
#   tests/chart/run.sh --install            only installs what the tests need
#
# Needs openssl, python3 and a Rust toolchain. Downloads the schemas of Kubernetes once, from PyPI, into
# cargo's build folder. Helm comes through micromamba, unless it is on the PATH.

# shellcheck disable=SC2016 # `${NAME}` is for the gateway, and messages have backticks
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

chart=charts/oncegate
schema=$chart/values.schema.json
expected=tests/chart
update=${UPDATE_EXPECTED:-}

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

# Ignore the user's own Helm settings.
export HELM_CACHE_HOME=$work/helm HELM_CONFIG_HOME=$work/helm HELM_DATA_HOME=$work/helm
export KUBECONFIG=/dev/null

tests/tools/apt.sh openssl
tests/servers/install.sh python
helm=$(tests/tools/conda.sh helm)/helm
# Later models of the Prometheus operator need a newer Python than Debian 12's.
fetch chart-packages-1 pip kubernetes-validate==1.37.0 \
  cloudcoil.models.prometheus-operator==0.80.1.0 yamllint==1.38.0
[[ $* != --install ]] || exit 0
python=$tools/chart-packages-1/bin/python
# The same build as in the step `test` of .ci/run.
cargo test --locked --no-run --quiet --test config
oncegate=$target/debug/oncegate

render() { "$helm" template api "$chart" --namespace payments "$@"; }

# same_as FILE FOUND: fails if the files differ. With UPDATE_EXPECTED, replaces FILE instead.
same_as() {
  if [[ -n $update ]]; then
    cp "$2" "$1"
  else
    diff -u "$1" "$2" || fail "the output differs from $1; to accept it, run UPDATE_EXPECTED=1 tests/chart/run.sh"
  fi
}

# The schema of `config` must be the gateway's own schema.
{
  sed '/^    "configuration": /,$d' "$schema"
  printf '    "configuration": '
  "$oncegate" schema | sed '/"\$schema"/d; 2,$s/^/    /'
  printf '  }\n}\n'
} >"$work/schema.json"
same_as "$schema" "$work/schema.json"
ok "the schema contains the gateway's schema"

"$python" -m yamllint --strict --config-file "$expected/yamllint.yaml" \
  "$chart/Chart.yaml" "$chart/values.yaml" "$chart"/examples/*.yaml "$expected"/*.yaml
ok "yamllint finds nothing"

# Leaves out the alert rules, the dashboard and the pod's copy of the configuration. validate.py compares them.
# It also leaves out empty lines, which depend on the version of Helm.
shortened() {
  awk '/^---$/ { skip = 0; head = $0 ORS; next }
    /^# Source: .*(prometheusrule|dashboard)\.yaml/ { skip = 1 }
    /^ *oncegate\/config: / || /^$/ { next }
    !skip { printf "%s%s\n", head, $0; head = "" }' "$1"
}

version=$("$oncegate" --version | cut -d' ' -f2)
grep -qx "appVersion: $version" "$chart/Chart.yaml" || fail "the chart's appVersion is not $version"

# The Secrets of the cases, in a folder that stands for /etc/oncegate.
mkdir -p "$work/secrets" "$work/admin" "$work/vault/keys"
for key in admin-token on-call support key-secret answers-1 answers-2 {postgres,redis,etcd}-password; do
  openssl rand -base64 32 >"$work/secrets/$key"
done
cp "$work/secrets/key-secret" "$work/vault/keys"
printf 'oncegate:%s' "$(openssl rand -hex 32)" >"$work/secrets/zookeeper-auth"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365 -subj /CN=localhost \
  -addext basicConstraints=CA:FALSE -keyout "$work/admin/tls.key" -out "$work/admin/tls.crt" 2>/dev/null

# takes CASE ARGUMENTS...: Kubernetes accepts the manifests, and the gateway its configuration.
takes() {
  local case=$1
  shift
  "$helm" lint --strict --quiet "$chart" "$@"
  render "$@" >"$work/$case.yaml"
  "$python" "$expected/validate.py" "$work/$case.yaml" "$work/config.yaml" "$work/environment" |
    sed "s/^/ok    $case: /"

  sed -i "s|/etc/oncegate/|$work/|g" "$work/config.yaml"
  # Only with the environment variables of the pod.
  mapfile -t environment < <(sed -e "s|^ANSWER_SECRET$|&=$(openssl rand -base64 32)|; t" \
    -e 's|_URL$|&=postgres://me:x@db/keys|; t; s/$/=0123456789abcdef:x/' "$work/environment")
  env -i HOSTNAME=pod "${environment[@]}" "$oncegate" check --config "$work/config.yaml" \
    >"$work/check" 2>&1 || fail "$case: the gateway refuses its configuration: $(cat "$work/check")"
  # Only these warnings are expected.
  if grep ': warning: ' "$work/check" | grep -vF -e "[ledger-embedded]" -e "[admin-without-tls]"; then
    fail "$case: the gateway warns about its configuration"
  fi
  ok "$case: the gateway accepts its configuration"
}

takes default
takes full --values "$expected/full.yaml"
takes embedded --values "$expected/embedded.yaml"
postgres=(--values "$expected/postgres.yaml")
takes postgres "${postgres[@]}"
for kind in redis etcd; do
  takes "$kind" --set config.ledger.zookeeper=null,config.ledger.kind=$kind,movingLedger=true \
    --set-json "config.ledger.$kind="'{"hosts": ["a:1"], "user": "me", "password": "${ZK_AUTH}", "tls": {}}'
  grep -q 'path: /readyz$' "$work/$kind.yaml" && fail "a probe waits for the ledger during a move"
done
awk '/^```yaml/ { on = 1; next } /^```/ && on { exit } on' "$chart/README.md" >"$work/values.yaml"
takes readme --values "$chart/examples/postgres.yaml" --values "$work/values.yaml"
sidecar=(--values "$chart/examples/postgres.yaml" --values "$expected/sidecar.yaml")
takes sidecar "${sidecar[@]}"
for kind in embedded zookeeper postgres redis etcd; do
  example=$chart/examples/$kind.yaml
  takes "example-$kind" --values "$example"
  "$python" "$expected/complete.py" "$example" "$work/example-$kind.yaml"
  "$helm" install api "$chart" --dry-run=client --values "$example" >"$work/notes"
  grep -q 'forwards requests to api\.' "$work/notes" || fail "$example: the notes name other upstreams"
  grep ZK_AUTH "$work/notes" && fail "$example: the pods need a key that they don't use"
  grep -q 'ONCEGATE_ADMIN_TOKEN$' "$work/example-$kind.yaml" || fail "$example: scripts and older images get no token"
  grep -A1 ONCEGATE_ADMIN_TOKEN_FILE "$work/example-$kind.yaml" | grep -q /etc/oncegate/secrets/admin-token ||
    fail "$example: commands in the pod don't read the token's file"
  grep -E 'WARNING|--init,|create: true' "$work/notes" && fail "$example: a pod creates a missing ledger"
  grep -qE 'oncegate ledger init|--set initLedger=true' "$work/notes" || fail "$example: the notes omit how to create the ledger"
  ok "$example is complete"
done
tests/chart/init.sh "$oncegate" "$helm"
takes spellings --values "$expected/spellings.yaml"
verifiers=(--values "$expected/verifiers.yaml")
takes verifiers "${verifiers[@]}"
outcomes=(--values "$expected/outcomes.yaml")
takes outcomes "${outcomes[@]}"
takes orders --values "$expected/orders.yaml"
files=(--values "$expected/files.yaml")
takes files "${files[@]}"
tls=config.ledger.zookeeper.tls pair=/etc/oncegate/admin/tls
takes x509 "${files[@]}" --set-json 'config.ledger.zookeeper.auth=[{"scheme": "x509"}]' \
  --set "$tls.ca=$pair.crt,$tls.certificate=$pair.crt,$tls.private_key=$pair.key"
# Only the image's build of the gateway accepts this scheme.
render --set-json 'config.ledger.zookeeper.auth=[{"scheme": "kerberos"}]' >/dev/null

without_configuration() { sed '/^  oncegate.yaml: |$/,/^---$/d; /checksum\/config/d; /oncegate\/config:/d' "$work/$1.yaml"; }
diff -u <(without_configuration default) <(without_configuration spellings) ||
  fail "other spellings give other manifests"
ok "other spellings give the same manifests"

for case in default full; do
  shortened "$work/$case.yaml" >"$work/$case.golden"
  same_as "$expected/$case.golden" "$work/$case.golden"
done
# Only the difference to the default.
for case in embedded postgres files; do
  shortened "$work/$case.yaml" | diff -U1 "$work/default.golden" - | sed 1,2d >"$work/$case.golden" || true
  same_as "$expected/$case.golden" "$work/$case.golden"
done
shortened "$work/sidecar.yaml" | diff -U1 <(shortened "$work/example-postgres.yaml") - |
  sed 1,2d >"$work/sidecar.golden" || true
same_as "$expected/sidecar.golden" "$work/sidecar.golden"
ok "the output is as expected"

# Releases rely on the defaults that they don't set. If a default or partial.golden changes, an
# upgrade can give them another ledger, or their keys other ids.
while read -r values; do
  echo "# $values"
  render --set "$values" >"$work/partial.yaml"
  diff "$work/default.yaml" "$work/partial.yaml" | grep '^[<>]' | grep -v -e checksum/config -e oncegate/config: || true
done <"$expected/partial.txt" >"$work/partial.golden"
same_as "$expected/partial.golden" "$work/partial.golden"
for case in embedded postgres; do
  sed '/zookeeper: null/d; /ZK_AUTH: null/d' "$expected/$case.yaml" | render --values - |
    diff -u "$work/$case.yaml" - || fail "$case: the result depends on the nulls"
done
sed '/payments: null/d' "$expected/full.yaml" | render --values - |
  diff -u "$work/full.yaml" - || fail "full: the result depends on the null"
ok "partial values keep the defaults that they use, and need no null for the others"

# refuses WANTED ARGUMENTS...: Helm fails, and its message contains WANTED.
refuses() {
  local wanted=$1
  shift
  if render "$@" >/dev/null 2>"$work/said"; then
    fail "not refused: $*"
  fi
  grep -qF hunter2 "$work/said" && fail "$*: prints a secret: $(cat "$work/said")"
  grep -qF -- "$wanted" "$work/said" || fail "$*: does not say '$wanted' but: $(cat "$work/said")"
  ok "refuses $*"
}

embedded=(--values "$expected/embedded.yaml")

refuses "replicas: an embedded ledger works with one gateway only, because a second one would not know its keys; set replicas to 1" \
  "${embedded[@]}" --set replicas=2
refuses "autoscaling.enabled: an embedded ledger works with one gateway only" "${embedded[@]}" --set autoscaling.enabled=true
refuses "persistence.enabled: without a volume an embedded ledger loses all keys" \
  "${embedded[@]}" --set persistence.enabled=false
refuses 'config.ledger.embedded.durability: `memory` loses all keys' \
  "${embedded[@]}" --set config.ledger.embedded.durability=memory
refuses 'config.ledger.embedded.path: `/tmp/oncegate.redb` is not on the volume; write /var/lib/oncegate/oncegate.redb' \
  "${embedded[@]}" --set config.ledger.embedded.path=/tmp/oncegate.redb
refuses "persistence.enabled: the volume is for an embedded ledger" --set persistence.enabled=true

refuses "config.ledger.redis: is missing" --set config.ledger.kind=redis
refuses "config.ledger.zookeeper: is missing" --set config.ledger.zookeeper=null
refuses 'config.ledger.zookeeper: does not work with `kind: etcd`; remove it from your values' \
  --set config.ledger.kind=etcd,config.ledger.etcd.hosts=etcd:2379,config.ledger.zookeeper.root=/payments
refuses "config.upstreams: is missing" --set 'config.routes[0].name=all,config.routes[0].match.path_prefix=/,config.routes[0].upstream=api'
refuses 'config.ledger.redis: does not work with `kind: zookeeper`' --set config.ledger.redis.hosts=redis:6379
refuses "initLedger: during a move it could create an empty, open ledger" "${postgres[@]}" --set movingLedger=true
for field in postgres.url postgres.password redis.password etcd.password records.postgres.url; do
  refuses "config.ledger.$field: don't write a secret into a ConfigMap" \
    --set "config.ledger.${field%.*}.hosts=a:1,config.ledger.$field=postgres://me:hunter2@db/keys"
done

refuses 'config.admin.address: `127.0.0.1:9090` can only be reached from inside the pod, so health checks fail; write 0.0.0.0:9090' \
  --set config.admin.address=127.0.0.1:9090
refuses 'config.listen.address: `[::1]:80` can only be reached from inside the pod' --set 'config.listen.address=[::1]:80'
refuses "config.admin.address: the port is that of config.listen.address" --set config.admin.address=0.0.0.0:8080
refuses "at '/config/admin/address': 'gateway:9090' does not match" --set config.admin.address=gateway:9090
refuses 'config.admin.address: `localhost:9090` can only be reached from inside the pod' --set config.admin.address=localhost:9090
refuses "at '/config/listen/address': '\${LISTEN}' does not match" --set 'config.listen.address=${LISTEN}'

refuses "at '/config/admin': missing property 'token'" --set config.admin.token=null
refuses "config.admin.token: don't write a secret into a ConfigMap" --set config.admin.token=hunter2hunter2
refuses "config.key_secret: don't write a secret into a ConfigMap" --set config.key_secret=hunter2hunter2
refuses "config.ledger.zookeeper.auth[0].credentials: don't write a secret into a ConfigMap" \
  --set 'config.ledger.zookeeper.auth[0].scheme=digest,config.ledger.zookeeper.auth[0].credentials=me:hunter2'
refuses "config.ledger.zookeeper.auth[0].credentials: don't write a secret into a ConfigMap" \
  --set 'config.ledger.zookeeper.auth.scheme=digest,config.ledger.zookeeper.auth.credentials=me:hunter2'
refuses "config.ledger.records.postgres.password: don't write a secret into a ConfigMap" \
  --set 'config.ledger.records.postgres.hosts[0]=pg:5432,config.ledger.records.postgres.password=hunter2hunter2'
for field in previous_key_secret verifiers.partners.introspection.client_secret 'verifiers.stripe.webhook.secrets[1]' \
  'verifiers.shops.jwt.secrets[0]'; do
  refuses "config.$field: don't write a secret into a ConfigMap" "${verifiers[@]}" --set "config.$field=hunter2hunter2"
done
refuses "config.verifiers.stripe.webhook.secrets[0]: don't write a secret into a ConfigMap" \
  "${verifiers[@]}" --set config.verifiers.stripe.webhook.secrets=hunter2hunter2
for field in 'answer_secrets[1]' admin.operators.support.token tracing.headers.Authorization; do
  for secret in hunter2hunter2 '${file:-hunter2}' '${OTEL_SERVICE_NAME}'; do
    refuses "config.$field: don't write a secret into a ConfigMap" "${files[@]}" --set "config.$field=$secret"
  done
done
probe='config.routes[1].idempotency.probe'
outcomes=(--values "$expected/outcomes.yaml")
for header in '"Authorization": "Bearer hunter2"' '"X-Shop-Access": "hunter2"' '"Cookie": "a=hunter2; b={scope.X-Api-Key}"'; do
  refuses "$probe.headers.$(cut -d'"' -f2 <<<"$header"): don't write a secret" "${outcomes[@]}" --set-json "$probe.headers={$header}"
done
refuses "$probe.request, credential 2: don't write a secret" \
  "${outcomes[@]}" --set-json "$probe.request"'="GET /v1/charges?key={key}&sig=${KEY_SECRET}&api_key=hunter2"'
refuses "config.upstreams.payments.health.path, credential 1: don't" --set-json 'config.upstreams.payments.health.path="/up?token=hunter2"'
for url in 'https://id.example/check?code=hunter2' https://me:hunter2@id.example/check; do
  refuses "config.verifiers.partners.introspection.url, credential 1: don't" \
    "${verifiers[@]}" --set-json "config.verifiers.partners.introspection.url=\"$url\""
done
render "${outcomes[@]}" --set-json "$probe.request"'="GET /v1/charges?key={key}&country_code=de&token=${KEY_SECRET}"' \
  --set-json "$probe.headers"'={"Authorization": "Bearer ${KEY_SECRET}", "X-Api-Key": "{scope.X-Api-Key}", "Stripe-Version": "2026-01-01"}' >/dev/null
refuses 'config: nothing mounts `/etc/oncegate/secrets/key`' --set 'config.key_secret=${file:secrets/key}'
render --set 'config.key_secret=${file:/vault/secrets/key},config.gateway_id=${NAME},env.NAME=one' >/dev/null
refuses "env.ZK_AUTH: is also in secretEnvironment" --set env.ZK_AUTH=a
refuses "config.admin.tls.client_certificate: the health checks of Kubernetes have no certificate" \
  "${files[@]}" --set config.admin.tls.client_ca=/etc/oncegate/admin/ca.crt
for file in /etc/oncegate/shops/jwks.json shops/jwks.json; do
  jwks=("${verifiers[@]}" --set "config.verifiers.shops.jwt.jwks=$file")
  refuses "config.verifiers.shops.jwt.jwks: nothing mounts \`$file\`" "${jwks[@]}"
  render "${jwks[@]}" --set 'secretFiles[0].secret=a,secretFiles[0].path=/etc/oncegate/shops' >/dev/null
done
refuses 'config: nothing sets `${ZK_AUTH}`; name its Secret in secretEnvironment.ZK_AUTH' \
  --set secretEnvironment.ZK_AUTH=null
refuses "at '/secretEnvironment/ZK_AUTH': missing property 'key'" --set secretEnvironment.ZK_AUTH.key=null
refuses "invalid propertyName 'ZK-AUTH'" \
  --set secretEnvironment.ZK-AUTH.secret=a,secretEnvironment.ZK-AUTH.key=b

for path in /var/lib/oncegate/ /var/lib//oncegate/oncegate.redb /etc/oncegate/oncegate.yaml /etc/oncegate/secrets/key-secret; do
  refuses "extraVolumeMounts[0].mountPath: would hide what the chart mounts" --values "$chart/examples/embedded.yaml" \
    --set "extraVolumes[0].name=a,extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=$path"
done
# refuses_sidecar WANTED VALUES
refuses_sidecar() { refuses "$1" "${sidecar[@]}" --set "$2"; }
refuses_sidecar 'config: nothing mounts `/etc/oncegate/vault/keys/key-secret`' 'extraVolumeMounts[0].mountPath=/etc/oncegate/vau'
refuses_sidecar "at '/extraVolumeMounts/0/mountPath': 'var/lib' does not match" 'extraVolumeMounts[0].mountPath=var/lib'
refuses_sidecar 'extraVolumeMounts[0].name: the pod has no volume `a`' 'extraVolumeMounts[0].name=a'
refuses_sidecar 'initContainers[1].volumeMounts[0].name: the pod has no volume `proxy`' 'extraVolumes[1].name=a'
refuses_sidecar 'extraVolumes[1].name: the pod already has a volume `config`' 'extraVolumes[1].name=config'
refuses_sidecar 'initContainers[0].name: the pod already has a container `oncegate`' 'initContainers[0].name=oncegate'
refuses_sidecar "at '/initContainers/1/restartPolicy': value must be" 'initContainers[1].restartPolicy=always'
refuses_sidecar "extraEnv[0]: POD is also in env" env.POD=a
refuses_sidecar "extraEnv[2]: POD is also in extraEnv" 'extraEnv[2].name=POD'
refuses_sidecar "extraEnv[2]: ONCEGATE_ADMIN_TOKEN is also in secretEnvironment" 'extraEnv[2].name=ONCEGATE_ADMIN_TOKEN'
refuses_sidecar 'extraEnv[0]: has `value` and `valueFrom`' 'extraEnv[0].value=a'
refuses "initContainers[1].restartPolicy: a sidecar needs Kubernetes 1.29" "${sidecar[@]}" --kube-version 1.28.9
refuses "at '/extraEnv': got object, want array" --set extraEnv.A=b
secret=(--set 'config.key_secret=${KEY},extraEnv[0].name=KEY')
refuses "config.key_secret: don't write a secret into a ConfigMap" "${secret[@]}" --set 'extraEnv[0].value=hunter2'
render "${secret[@]}" --set 'extraEnv[0].value=$(ZK_AUTH),config.ledger.zookeeper.auth=null' >"$work/expanded.yaml"
grep -q 'name: ZK_AUTH' "$work/expanded.yaml" || fail "extraEnv lacks a variable that it uses"

refuses "at '/config/drain_timeout': '\${DRAIN}' does not match" --set 'config.drain_timeout=${DRAIN}'
refuses "at '/config/drain_delay': got number, want string" --set config.drain_delay=5
refuses "at '/config/ledger/kind': value must be one of" --set config.ledger.kind=mysql
refuses "at '/config': additional properties 'route' not allowed" --set config.route=charges
refuses "at '/config/limits/max_in_flight': minimum: got 0, want 1" --set config.limits.max_in_flight=0
refuses "at '/config': missing property 'routes'" --set config.routes=null
refuses "at '/config/upstreams/payments/request_timeout': '30' does not match" \
  --set-string config.upstreams.payments.request_timeout=30
refuses "at '/config/routes/1/idempotency/references/order': 'order_id' does not match" \
  "${outcomes[@]}" --set 'config.routes[1].idempotency.references.order=order_id'

refuses "at '': additional properties 'replicaCount' not allowed" --set replicaCount=3
refuses "at '/replicas': minimum: got 0, want 1" --set replicas=0
refuses "at '/image/digest': 'latest' does not match" --set image.digest=latest
refuses "at '/image/pullPolicy': value must be one of" --set image.pullPolicy=Sometimes
refuses "at '/service/port': maximum: got 80,800, want 65,535" --set service.port=80800
refuses "at '/service/type': value must be one of" --set service.type=ExternalName
refuses "at '/ingress/hosts': minItems: got 0, want 1" --set ingress.enabled=true
refuses "at '/autoscaling/targetCPU': maximum: got 120, want 100" --set autoscaling.targetCPU=120
refuses "at '/podDisruptionBudget/maxUnavailable': minimum: got 0, want 1" --set podDisruptionBudget.maxUnavailable=0
refuses "at '/persistence/size': '8' does not match" --set-string persistence.size=8
refuses "at '/secretFiles/0/path': 'tls' does not match" --set 'secretFiles[0].secret=a,secretFiles[0].path=tls'
refuses "at '/serviceMonitor/interval': got number, want string" --set serviceMonitor.interval=30
refuses "at '/podLabels/tier': got number, want string" --set podLabels.tier=1

refuses 'enabled: `false` only works if a parent chart' --set enabled=false
refuses "at '/image/tag': got number" --set-json image.tag=1.10
refuses "invalid propertyName 'app.kubernetes.io/name'" --set-json 'commonLabels={"app.kubernetes.io/name": "a"}'
refuses "at '/prometheusRule/docsUrl': 'wiki' does not match" --set prometheusRule.docsUrl=wiki

for flag in --set --set-json --set-string; do
  [[ $(render "$flag" image.tag=20260131) == *$'image: oncegate:20260131\n'* ]] || fail "$flag: another tag"
done
ok "a tag can be a number"

render --values "$expected/full.yaml" --set commonLabels.team=pay,podLabels.team=own,dashboard.labels.team=own \
  --set prometheusRule.docsUrl=https://example.com/manual/ >"$work/labelled.yaml"
[[ $(grep -c '^ *team: own$' "$work/labelled.yaml") == 2 &&
$(grep -c '^ *team: pay$' "$work/labelled.yaml") == $(($(grep -c '^kind: ' "$work/labelled.yaml") - 1)) ]] ||
  fail "commonLabels are not on each object once"
ok "commonLabels are on every object, unless it has its own value"
diff <(sed -n 's|^ *runbook_url: docs/||p' "$chart/rules/oncegate.yaml") \
  <(sed -n 's|^ *runbook_url: https://example.com/manual/||p' "$work/labelled.yaml") || fail "an alert ignores docsUrl"
ok "alerts link to docsUrl"

alerts=(--set prometheusRule.enabled=true --show-only templates/prometheusrule.yaml)
diff <(render "${alerts[@]}" | sed '/alert: OncegateKeysUnknown$/,/runbook_url/s/severity: page/severity: ticket/') \
  <(render "${alerts[@]}" --set prometheusRule.keysUnknownSeverity=ticket) >&2 ||
  fail "keysUnknownSeverity must change the severity of OncegateKeysUnknown, and nothing else"
refuses keysUnknownSeverity --set prometheusRule.keysUnknownSeverity=tiket
ok "one value makes unknown keys a ticket"

# shellcheck source=tests/chart/upgrades.sh
source tests/chart/upgrades.sh

# grace WANTED ARGUMENTS...: the pods' grace period is WANTED seconds.
grace() {
  local found
  found=$(render "${@:2}" | sed -n 's/^ *terminationGracePeriodSeconds: //p')
  [[ $found == "$1" ]] || fail "${*:2}: a grace period of $found s instead of $1 s"
  ok "a grace period of $1 s with ${*:2}"
}

grace 105 --set replicas=2
grace 100 --set config.drain_delay=null
grace 105 --set config.drain_timeout=null
grace 17 --set config.drain_delay=1ms,config.drain_timeout=1001ms,config.ledger.timeout=9s
grace 102 --set config.drain_delay=1.5s,config.drain_timeout=1m30s
grace 75 --set 'config.drain_timeout=60 s'
grace 1998 --set config.drain_delay=08s,config.drain_timeout=0.55h
grace 7330 --set config.drain_delay=2m,config.drain_timeout=2h
render --set config.drain_timeout=null,config.upstreams.payments.request_timeout=5m >"$work/drain.yaml"
grep -q '^ *drain_timeout: 90s$' "$work/drain.yaml" || fail "a gateway can drain for longer than its grace period"
ok "the file always has the drain_timeout of the grace period"

render --set-json 'podSecurityContext={"runAsUser":null,"runAsGroup":null,"fsGroup":null}' >"$work/ids.yaml"
grep -E '(runAsUser|runAsGroup|fsGroup):' "$work/ids.yaml" && fail "the pod keeps an id that was removed"
grep -q 'runAsNonRoot: true' "$work/ids.yaml" || fail "a pod without ids may run as root"
[[ $(render --set podSecurityContext=null) == "$(render)" ]] ||
  fail "the values of an older chart give the pod another security context"
[[ $(render --set env=null,serviceMonitor.tlsConfig=null) == "$(render)" ]] || fail "the values of an older chart give other manifests"
ok "the cluster can assign the pod's ids"

checksum() { render "$@" | sed -n 's/^ *checksum\/config: //p'; }
[[ $(checksum) != "$(checksum --set config.log.level=warn)" ]] ||
  fail "a change of the configuration does not replace the pods"
[[ $(checksum) == "$(checksum --set service.port=81)" ]] ||
  fail "another change replaces the pods"
ok "pods are replaced when their configuration changes"

"$helm" install api "$chart" --dry-run=client --set 'config.ledger.zookeeper.servers=a:2181\,b:2181/pay' >"$work/notes"
[[ $(<"$work/notes") == *$'below /pay/dedup at\n  a:2181, b:2181\n'* ]] || fail "the notes misread a connect string"
ok "the notes put a chroot before the root"

"$helm" install api "$chart" --dry-run=client "${postgres[@]}" --set initLedger=false >"$work/notes"
[[ $(<"$work/notes") == *'keys in PostgreSQL. If '*'oncegate ledger init'* ]] || fail "the notes omit how to create the ledger"
ok "the notes say how to create a ledger"

zookeeper=(--values "$chart/examples/zookeeper.yaml")
"$helm" install api "$chart" --dry-run=client "${zookeeper[@]}" --set initLedger=true >"$work/notes"
[[ $(<"$work/notes") == *'args: [serve, --init, '* ]] || fail "the first pods can't create a ledger in ZooKeeper"
[[ $(<"$work/notes") == *'WARNING: initLedger is on'* ]] || fail "the notes don't warn about initLedger with ZooKeeper"
"$helm" install api "$chart" --dry-run=client "${postgres[@]}" >"$work/notes"
[[ $(<"$work/notes") == *'WARNING: initLedger is on'* ]] || fail "the notes don't warn about initLedger with PostgreSQL"
"$helm" install api "$chart" --dry-run=client "${embedded[@]}" --set initLedger=true >"$work/notes"
[[ $(<"$work/notes") == *'WARNING: initLedger is on'* ]] || fail "the notes don't warn about initLedger with a file"
"$helm" install api "$chart" --dry-run=client "${zookeeper[@]}" --set config.ledger.zookeeper.create=true >"$work/notes"
[[ $(<"$work/notes") == *'A pod creates a missing ledger'* ]] || fail "the notes don't warn about create: true"
ok "the notes warn while pods can create a ledger"

"$helm" install api "$chart" --dry-run=client "${files[@]}" >"$work/notes"
[[ $(<"$work/notes") == *'kill -HUP 1'*'health --admin https://localhost:9090 --admin-ca'* ]] ||
  fail "the notes omit the reload, or the TLS of the admin port"
ok "the notes say how to reload secrets, and follow admin.tls"

# Install from an archive, to check that it is complete.
"$helm" package "$chart" --destination "$work" >/dev/null
"$helm" install api "$work"/oncegate-*.tgz --namespace payments --dry-run=client \
  --values "$expected/full.yaml" | sed -n '/^NOTES:/,$p' >"$work/notes.golden"
same_as "$expected/notes.golden" "$work/notes.golden"
ok "an archive of the chart renders, with its notes"
