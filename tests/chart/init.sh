#!/usr/bin/env bash
# Renders the values of `oncegate init --for helm`, and checks the result with the printed Secret.
#
#   tests/chart/init.sh PROGRAM HELM        each ledger, with one recipe, and `--production`
#   tests/chart/init.sh PROGRAM HELM all    each recipe with each ledger
set -euo pipefail
oncegate=$(realpath "$1") helm=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
repository=$PWD

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

export WEBHOOK_SECRET=whsec_0123456789abcdef0123 ONCEGATE_CLIENT_SECRET=0123456789abcdef0123
api='--upstream http://api:8080'
recipes=(
  "--recipe keys $api --openapi $repository/tests/openapi/bank.json --caller claim:sub --receipts
    --introspection http://id.test/a --audience pay --client-id gateway"
  "--recipe form $api --path /2024 --caller cookie:sessionid"
  "--recipe stripe"
  "--recipe webhook $api --path /events --webhook stripe"
  "--recipe watch $api --path /on --caller X-Api-Key" # to Helm, this name is a boolean
  "--recipe order $api --path /orders/{order}/pay --order path:order --caller X-Api-Key
    --decline /approved=N"
  "--recipe stripe-order" "--recipe paypal" "--recipe adyen" "--recipe square"
)
ledgers=(
  embedded "zookeeper --store zk-0:2181,zk-1:2181,zk-2:2181" "etcd --store etcd:2379 --allow ledger-auth"
  "postgres --store postgres://me:hunter2@db/keys" "redis --store redis://:hunter2@redis"
)

# In place of kubectl: writes the keys of the Secret where a pod has them.
kubectl() {
  local option pair
  for option in "${@:5}"; do
    pair=${option#*=}
    case $option in
    --from-file=*) cp "${pair#*=}" "pod/private/${pair%%=*}" ;;
    --from-literal=*) printf %s "${pair#*=}" >"pod/private/${pair%%=*}" ;;
    *) fail "kubectl gets $option" ;;
    esac
  done
}

# takes OPTIONS...
takes() {
  local name key environment=()
  cd "$(mktemp -d -p "$work")"
  mkdir -p pod/private
  "$oncegate" init --for helm "$@" >said
  eval "$(sed -n '/^  kubectl create secret /,/[^\\]$/p' said)"
  "$helm" template oncegate "$repository/charts/oncegate" --values values.yaml >rendered
  if grep -qF -e hunter2 -f <(awk 1 pod/private/*) values.yaml rendered said; then
    fail "$*: shows a secret"
  fi
  grep -q 'name: ONCEGATE_ADMIN_TOKEN$' rendered || fail "$*: scripts and older images get no token"
  sed -n '/^  oncegate.yaml: |$/,/^---$/s/^    //p' rendered >pod/oncegate.yaml
  if [[ $* == *approved=N* ]] && ! grep -qF '/approved: "N"' pod/oncegate.yaml; then
    fail "$*: Helm has changed the value of a decline"
  fi
  while read -r name key; do
    [[ $(wc -l <"pod/private/$key") == 0 ]] || fail "$*: $name is missing, or has a line break"
    environment+=("$name=$(<"pod/private/$key")")
  done < <(awk '$2 == "name:" { name = $3 } /secretKeyRef:/ { on = 1 } on && $1 == "key:" { print name, $2; on = 0 }' rendered)
  env -i "${environment[@]}" "$oncegate" check --config pod/oncegate.yaml >checked 2>&1 ||
    fail "$*: the gateway refuses its configuration: $(cat checked)"
}

# Renders the install and the upgrade that `init --production` prints.
takes_production() {
  local step set text
  takes --production --image registry.test/oncegate:1.0 --alerts=release=prometheus "$@"
  if [[ $* != *zookeeper* ]]; then
    grep -qF 'oncegate ledger init' said || fail "$*: no step creates the ledger"
    if grep -qF -e initLedger -e 'args: [serve, --init,' said rendered; then
      fail "$*: a pod can create a ledger"
    fi
    return
  fi
  for step in install upgrade; do
    set=$(sed -n "s/^  helm $step .* --set \([^ ]*\) .*/\1/p" said)
    "$helm" template oncegate "$repository/charts/oncegate" --values values.yaml --set "$set" >"$step"
  done
  grep -qF 'args: [serve, --init,' install || fail "$*: the install creates no ledger"
  if grep -qF 'args: [serve, --init,' upgrade rendered; then
    fail "$*: a later pod can create a ledger"
  fi
  for text in 'kind: ServiceMonitor' 'kind: PrometheusRule' 'release: prometheus' \
    'registry.test/oncegate:1.0' 'store_key: always'; do
    grep -qF "$text" upgrade || fail "$*: the release lacks '$text'"
  done
  if grep -qF 'create: true' upgrade; then
    fail "$*: a pod creates a missing ledger"
  fi
}

# Two at a time.
running=()
for recipe in "${!recipes[@]}"; do
  for ledger in "${!ledgers[@]}"; do
    [[ ${3:-} == all ]] || ((ledger == recipe)) || continue
    # shellcheck disable=SC2086 # both are lists of options
    takes ${recipes[recipe]} --ledger ${ledgers[ledger]} &
    running=("${running[@]: -1}" $!)
    ((${#running[@]} == 1)) || wait "${running[0]}"
  done
done
wait $!

# shellcheck disable=SC2086 # both are lists of options
for ledger in "${ledgers[@]:1}"; do
  [[ $ledger != zookeeper* ]] || ledger+=" --heap 1GiB"
  (takes_production --recipe keys $api --path /v1/charges --path /v1/refunds --caller X-Api-Key --ledger $ledger)
  [[ ${3:-} == all ]] || break
done
ok "the chart and the gateway accept the values of init"
