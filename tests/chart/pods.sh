# shellcheck shell=bash
# shellcheck disable=SC2016,SC2154 # messages have backticks, and cluster.sh sets the variables
# Part of tests/chart/cluster.sh: sends payments through running pods, while Kubernetes replaces them.

"${on_node[@]}" python3 tests/chart/shop.py api 10.88.0.1 &>"$work/api.log" &
"${on_node[@]}" etcd --data-dir "$work/ledger" --listen-client-urls http://10.88.0.1:2389 \
  --advertise-client-urls http://10.88.0.1:2389 --listen-peer-urls http://127.0.0.1:2390 &>"$work/ledger.log" &

# write_values LEDGER [MODE]: with a MODE, the route `refunds` has it. Otherwise there is no such route.
write_values() {
  cat >"$work/values.yaml" <<END
image: { repository: local/oncegate, tag: tested, pullPolicy: Never }
resources: { requests: { cpu: 10m, memory: 64Mi } }
secretFiles: [{ secret: oncegate, path: /etc/oncegate/private }]
config:
  admin: { token: "\${file:private/admin-token}" }
  key_secret: \${file:private/key-secret}
  answer_secrets: ["\${file:private/answers-1}"]
  drain_timeout: 320s
  upstreams:
    api: { endpoints: ["http://10.88.0.1:8080"], request_timeout: 300s }
  routes:
    - { name: charges, match: { path_prefix: /v1/charges }, upstream: api, idempotency: { scope: [X-Api-Key] } }
    ${2:+"- { name: refunds, match: { path_prefix: /v1/refunds }, upstream: api, idempotency: { scope: [X-Api-Key], mode: $2 } }"}
    - { name: rest, match: { path_prefix: / }, upstream: api }
END
  case $1 in
  embedded) printf '%s\n' '  ledger: { kind: embedded, embedded: { path: /var/lib/oncegate/oncegate.redb } }' \
    'replicas: 1' 'persistence: { enabled: true }' 'initLedger: true' ;;
  etcd) printf '%s\n' '  ledger: { kind: etcd, etcd: { hosts: ["10.88.0.1:2389"] } }' \
    '  allow: [ledger-auth]' 'initLedger: true' ;;
  esac >>"$work/values.yaml"
}

# deploy LEDGER [MODE]: installs or upgrades the release, and waits until only its new pods are left.
deploy() {
  write_values "$@"
  helm upgrade --install api "$chart" --values "$work/values.yaml" --wait &>"$work/said" ||
    fail "deploy $*: $(cat "$work/said" && kube describe pods && kube logs deployment/api-oncegate)"
  settle
}

no_pod_is_stopping() { kube get pods --output json | jq --exit-status 'all(.items[].metadata; .deletionTimestamp == null)'; }

settle() {
  service=$(kube get service api-oncegate --output 'jsonpath={.spec.clusterIP}')
  eventually no_pod_is_stopping
  eventually "${on_node[@]}" curl --fail --max-time 2 "http://$service/most"
}

# set_secret KEY: gives a key of the Secret a new value, with a final line break. Also saves it in $work.
set_secret() {
  openssl rand -base64 32 >"$work/$1"
  accepts kube patch secret oncegate --patch "{\"data\": {\"$1\": \"$(base64 --wrap 0 "$work/$1")\"}}"
}

in_namespace_with_secret() {
  local key
  in_namespace "$1"
  accepts kube create secret generic oncegate
  for key in admin-token key-secret answers-1; do set_secret "$key"; done
}

in_pod() { kube exec deployment/api-oncegate -- "$@"; }

api() { "${on_node[@]}" curl --silent --fail "http://10.88.0.1:8080/$1"; }

has_run_once() { [[ $(api "$1") == 1 ]]; }

# pay ROUTE KEY: prints the status, and `true` after it for a replay.
pay() {
  "${on_node[@]}" curl --silent --output /dev/null --write-out '%{http_code}%header{idempotent-replayed}' \
    --header 'X-Api-Key: shop' --header "Idempotency-Key: $2" --data '{}' "http://$service/v1/$1" || true
}

# gets WANTED ROUTE KEY: the payment gets this result of `pay`, and the API has run it once.
gets() {
  local found
  found=$(pay "$2" "$3")
  [[ $found == "$1" ]] || fail "$HELM_NAMESPACE: the key $3 gets $found instead of $1"
  has_run_once "$3" || fail "$HELM_NAMESPACE: the key $3 ran $(api "$3") times"
}

# doctor_says GRADE: the finding about `answer_secrets` has this grade.
doctor_says() { grep "^$1 *answer_secrets" <(in_pod oncegate doctor --config /etc/oncegate/oncegate.yaml); }

in_namespace_with_secret embedded
install -d -m 777 "$node/volume"
kubectl create --filename - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: { name: ledger }
spec: { capacity: { storage: 8Gi }, accessModes: [ReadWriteOnce], hostPath: { path: "$node/volume" } }
END
deploy embedded
deploy embedded protect

deleted=$(kube get pods --output name)
pay charges held >"$work/held" &
payment=$!
eventually has_run_once held
accepts kube delete "$deleted" --wait=false
replacement_waits() {
  replacement=$(kube get pods --output name | grep -vxF "$deleted") &&
    grep 'in use by another process' <(kube exec "$replacement" -- oncegate health 2>&1)
}
eventually replacement_waits
api release >/dev/null
wait "$payment"
[[ $(<"$work/held") == 201 ]] || fail "the payment in the deleted pod gets $(<"$work/held")"
accepts kube wait --for condition=Ready "$replacement" --timeout 5m
settle
restarts=$(kube get "$replacement" --output 'jsonpath={.status.containerStatuses[0].restartCount}')
((restarts == 0)) || fail "the replacement has crashed $restarts times"
gets 201true charges held
ok "the replacement of a deleted pod waits for the embedded ledger's file, and doesn't crash"

gets 201 refunds embedded-refund
accepts helm rollback api 1 --wait
settle
gets 201 charges after-rollback
gets 503 refunds embedded-refund
grep -qF 'mode: retire' <(kube logs deployment/api-oncegate) || fail "the rolled-back pod doesn't name the remedy"
ok "with an embedded ledger, a rollback starts, and refuses only the route that it removes"

accepts in_pod oncegate keys list
old_token=$(<"$work/admin-token")
set_secret admin-token
# has_file KEY: Kubernetes has updated the pod's file.
has_file() { [[ $(in_pod sh -c "read -r line </etc/oncegate/private/$1 && echo \"\$line\"") == "$(<"$work/$1")" ]]; }
eventually has_file admin-token
accepts in_pod sh -c 'kill -HUP 1'
eventually in_pod sh -c 'ONCEGATE_ADMIN_TOKEN= oncegate keys list'
accepts in_pod oncegate keys list
refuses unauthorized in_pod sh -c "ONCEGATE_ADMIN_TOKEN=$old_token ONCEGATE_ADMIN_TOKEN_FILE= oncegate keys list"
ok "\`oncegate keys\` in a pod follows a rotated token, which ends with a line break"

accepts doctor_says ok
set_secret answers-1
accepts kube rollout restart deployment/api-oncegate
accepts kube rollout status deployment/api-oncegate --timeout 5m
settle
gets 503 charges held
accepts doctor_says FAIL
ok "with an embedded ledger, \`doctor\` reports an answers-1 that was replaced in place"
accepts helm uninstall api

in_namespace_with_secret shared
deploy etcd
"${on_node[@]}" python3 tests/chart/shop.py clients "$service" &>"$work/clients" &
clients=$!
deploy etcd protect
kill "$clients"
wait "$clients" || fail "during a rollout, $(<"$work/clients")"
has_run_once most || fail "a payment ran $(api most) times"
ok "a rollout closes no connection under keep-alive clients, in $(<"$work/clients") payments"

gets 201 refunds shared-refund
refuses 'not ready' helm rollback api 1 --wait --timeout 30s
names_remedy() {
  kube get pods --output json |
    jq --exit-status 'any(.items[].status.containerStatuses[]?.lastState.terminated.message // ""; contains("mode: retire"))'
}
eventually names_remedy
gets 201true refunds shared-refund
gets 201 refunds during-rollback
deploy etcd retire
gets 201true refunds shared-refund
ok "with a shared ledger, a rollback that removes a protected route stops, and \`mode: retire\` rolls out"

accepts doctor_says ok
set_secret answers-1
eventually doctor_says FAIL
ok "with a shared ledger, \`doctor\` reports an answers-1 that was replaced in place"
accepts helm uninstall api
