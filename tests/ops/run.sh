#!/usr/bin/env bash
# Tests the alert rules, the dashboard and the metrics with a real Prometheus.
#
#   tests/ops/run.sh            runs both parts at once
#   tests/ops/run.sh files      checks the alert rules, the queries of the dashboard, and the systemd unit
#   tests/ops/run.sh live       runs two gateways with ZooKeeper, one with PostgreSQL, load and Prometheus;
#                           alerts must fire, and the queries of the dashboard must return data
#   tests/ops/run.sh --install  only installs what both parts need
#
# Needs prometheus, amtool, jq and curl. As root on Debian it installs them. SECONDS_OF_LOAD sets the length
# of the load.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

dashboard=charts/oncegate/dashboards/oncegate.json
load=${SECONDS_OF_LOAD:-8}
# The gateways here have no probe, verifier or record store. tests/zookeeper/queried.rs checks that these metrics exist.
absent='oncegate_(probes|verifications|records_(looks|waiting|max_waiting|moved|copied_again))'

# shellcheck source=tests/ops/common.sh
. tests/ops/common.sh

# Prints the queries of the dashboard, one per line. Replaces Grafana's variables, so that they
# match all.
queries() {
  # shellcheck disable=SC2016 # The dollars are Grafana's.
  jq -r '.. | .expr? // empty' "$dashboard" |
    sed -e 's/\$__rate_interval/5m/g' -e 's/\$[a-z]*/.*/g'
}

check_files() {
  promtool check rules --lint-fatal "$rules"
  check_groups
  # Most of its time would go into garbage collection.
  (cd charts/oncegate/rules-test && GOGC=800 promtool test rules ./*.yaml)
  check_routing
  check_dashboard
  queries | jq -Rn '{groups: [{name: "dashboard", rules: [inputs] | to_entries
    | map({record: "panel:\(.key)", expr: .value})}]}' >"$work/dashboard.yaml"
  promtool check rules "$work/dashboard.yaml"
  check_unit
}

# The runbook's routes for Alertmanager send only the page for unknown keys elsewhere.
check_routing() {
  local alert severity wanted
  sed -n '/^# alertmanager.yml/,/^receivers:/p' docs/runbook.md >"$work/alertmanager.yml"
  while read -r alert severity wanted; do
    amtool config routes test --config.file "$work/alertmanager.yml" --verify.receivers "$wanted" \
      "alertname=$alert" "severity=$severity" >"$work/route" 2>&1 || fail "the runbook's route for $alert: $(<"$work/route")"
  done <<ROUTES
OncegateKeysUnknown page tickets
OncegateFailuresStored ticket tickets
OncegateUpstreamFails page pager
OncegateNothingSucceeds page pager
ROUTES
}

check_dashboard() {
  jq -e '.uid and ([.. | .datasource? | objects | .uid] | unique == ["${datasource}"])' \
    "$dashboard" >/dev/null || fail "a panel of the dashboard does not use the variable for the data source"
  # Without data, Grafana uses the first colour of the thresholds, and by default that is green.
  jq -e 'all(.. | objects | select(.type == "stat"); (.fieldConfig.defaults.thresholds.steps[0].color // "green") != "green")' \
    "$dashboard" >/dev/null || fail "a panel of the dashboard is green without data"
  jq -e 'all(.. | objects | select(.expr); (.legendFormat // "") != "" and (.expr | contains("vector(") | not))' \
    "$dashboard" >/dev/null || fail "a series of the dashboard has no name, or shows a number without data"
  # Other programs export `process_…`, too. Without an `allValue`, Grafana's "All" lists only the jobs of gateways.
  jq -e '.templating.list[] | select(.name == "job") | has("allValue") | not' \
    "$dashboard" >/dev/null || fail "the dashboard's choice of all jobs includes other programs"
}

# Azure refuses a group of more than 20 rules, and so does Mimir by default.
check_groups() {
  local large
  large=$(awk '$2 == "name:" { group = $3 } $2 ~ /^(alert|record):$/ && ++size[group] == 21 { print group }' "$rules")
  [[ -z $large ]] || fail "these groups have more than 20 rules: $large"
}

# Checks the systemd unit. /bin/true replaces the program, which is not installed here.
check_unit() {
  sed -E 's|(=\+?)oncegate |\1/bin/true |' config/oncegate.service >"$work/oncegate.service"
  cp config/oncegate.socket "$work"
  systemd-analyze verify "$work"/oncegate.{service,socket}
  systemd-analyze security --offline=true --threshold=15 "$work/oncegate.service" | tail -1
}

# --- live ---

# Sends each key to both gateways, so that one of them runs it and the other replays it.
send_load() {
  local end=$((SECONDS + load)) round=0 number port
  while ((SECONDS < end)); do
    for number in {1..50}; do
      for port in "$first" "$second"; do
        cat <<REQUEST
url = "http://127.0.0.1:$port/v1/charges"
header = "Host: api.test"
header = "X-Api-Key: shop-1"
header = "Idempotency-Key: load-$1-$round-$number"
data = "{\\"amount\\": 5, \\"currency\\": \\"eur\\"}"
output = /dev/null
silent
fail
next
REQUEST
      done
    done | curl -K - "http://127.0.0.1:$((first + 5))/livez" -s -o /dev/null || fail "a request failed"
    round=$((round + 1))
  done
  echo $((50 * round)) >"$work/keys-$1"
}

start() {
  start_zookeeper
  # Without a capacity, the dashboard shows no share of the store.
  sed -i 's/# heap:/heap:/' "$work/gateway.yaml"
  cat >>"$work/gateway.yaml" <<ROUTE
  - name: transfers
    match: { path_prefix: /v1/transfers }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: transfers, receipts: true }
  # The sample API keeps no receipts here.
  - name: payments
    match: { path_prefix: /v1/payments }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: payments, receipts: true }
  # The sample API has no such path, so it responds with 404.
  - name: orders
    match: { path: "/v1/orders/{order}/pay" }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: orders, key: { from: "path:order", client_key: ignore } }
ROUTE
  start_gateways
  export ONCEGATE_PG_DIR=$work/postgres ONCEGATE_PG_PORT=$((base + 60)) ONCEGATE_PG_SERVERS=1
  third=$((base + 70))
  # The server runs as a user of its own.
  chmod o+x "$work"
  tests/servers/postgres.sh start
  tests/servers/postgres.sh sql 1 "CREATE ROLE oncegate LOGIN; CREATE DATABASE oncegate OWNER oncegate"
  DATABASE_URL=postgres://oncegate@127.0.0.1:$((base + 61))/oncegate LISTEN=127.0.0.1:$third \
    ADMIN=127.0.0.1:$((third + 5)) UPSTREAM=http://127.0.0.1:$api ONCEGATE_ADMIN_TOKEN=a-token-for-this-test-only \
    background "gateway-$third" "$program" serve --init --config config/postgres.yaml
  until_true "the gateway with PostgreSQL" answers "http://127.0.0.1:$((third + 5))/readyz"
  hasten 20 "$rules" >"$work/rules.yaml"
  cat >"$work/prometheus.yaml" <<CONFIG
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [$work/rules.yaml]
scrape_configs:
  - job_name: oncegate
    static_configs: [{ targets: ["127.0.0.1:$((first + 5))", "127.0.0.1:$((second + 5))"] }]
  - job_name: oncegate-postgres
    static_configs: [{ targets: ["127.0.0.1:$((third + 5))"] }]
CONFIG
  background prometheus prometheus --config.file "$work/prometheus.yaml" \
    --storage.tsdb.path "$work/tsdb" --web.listen-address "127.0.0.1:$prometheus"
  until_true "Prometheus" answers "http://127.0.0.1:$prometheus/-/ready"
}

fires() {
  curl -sf "http://127.0.0.1:$prometheus/api/v1/alerts" |
    jq -e --arg name "$1" 'any(.data.alerts[]; .labels.alertname == $name and .state == "firing")' \
      >/dev/null
}

# finds QUERY: succeeds if the query returns data.
finds() { promtool query instant "http://127.0.0.1:$prometheus" "$1" 2>/dev/null | grep . >/dev/null; }

# counts PORT SAMPLE: succeeds if the gateway at this port has exactly this sample.
# With -q, grep could end first, and curl would then fail.
counts() { curl -sf "http://127.0.0.1:$(($1 + 5))/metrics" | grep -xF "$2" >/dev/null; }

check_metrics() {
  local port found
  # The demo's gateway has no ZooKeeper metrics.
  for port in "$first" "$second" "$third" $((first - 1)); do
    found=$(curl -sf "http://127.0.0.1:$((port + 5))/metrics" | promtool check metrics 2>&1 |
      grep -vE '^zk_(ephemeral_nodes_total|operation_latency_ms) ') || true
    [[ -z $found ]] || fail "promtool check metrics: $found"
  done
}

# A key that awaits its retry must not count as unknown, and a server without receipts must page.
check_receipts() {
  local status
  status=$(post "$first" resent 'X-Demo: crash-after' transfers)
  [[ $status == 201 ]] || fail "a transfer whose connection breaks is answered with $status"
  until_true "a scrape of the resend" finds 'oncegate_resends_total{route="transfers"} == 1'
  status=$(post "$first" waiting 'X-Demo: cut' payments)
  [[ $status == 502 ]] || fail "a payment that always breaks is answered with $status"
  until_true "a key that awaits a retry" finds 'sum(oncegate_keys_awaiting_retry) == 1'
  ! finds 'max_over_time(oncegate_keys_unknown[5m]) > 0' || fail "a key that awaits a retry counts as unknown"
  post "$first" unechoed 'X-Demo: none' payments >/dev/null
  until_true "the alert OncegateReceiptsSuspended" fires OncegateReceiptsSuspended
}

# A blocked order must open a ticket, and page nobody. So this runs before any fault.
check_blocked() {
  local statuses
  until_true "a scrape of both gateways" finds 'count(oncegate_blocked_total{route="orders"}) == 2'
  statuses=$(for port in "$first" "$second"; do post "$port" any 'X-Demo: none' orders/7/pay; done)
  [[ $statuses == $'404\n404' ]] || fail "an order and its retry are answered with $statuses"
  until_true "a ticket for the blocked order" \
    finds 'ALERTS{alertname="OncegateOrdersBlocked", alertstate="firing", severity="ticket", route="orders"}'
  ! finds 'ALERTS{alertstate="firing", severity="page"}' || fail "a blocked order pages"
}

check_live() {
  start
  check_blocked
  check_receipts
  local statuses query asked=0 keys executions before
  before=$(curl -sf "http://127.0.0.1:$api/executions")
  # These charges run, but their answers are lost.
  statuses=$(for key in cut-1 cut-2 cut-3; do post "$first" "$key" 'X-Demo: cut'; done)
  [[ $statuses == $'502\n502\n502' ]] || fail "a broken call is answered with $statuses"
  # One key at two gateways at the same time: the second one waits for the first.
  post "$first" shared 'X-Demo: slow' >"$work/shared" &
  local leader=$!
  until_true "a key in flight" counts "$first" 'oncegate_keys_in_flight{route="charges"} 1'
  statuses=$(post "$second" shared)
  [[ $statuses == 201 ]] || fail "the second of two equal requests is answered with $statuses"
  wait "$leader"
  statuses=$(post "$third" stored && post "$third" stored)
  [[ $statuses == $'201\n201' ]] || fail "a charge and its retry with PostgreSQL are answered with $statuses"
  send_load a &
  local loads=$!
  send_load b
  wait "$loads"
  statuses=$(post "$first" cut-4 'X-Demo: cut')
  [[ $statuses == 502 ]] || fail "a call that breaks off is answered with $statuses"
  until_true "a scrape of it" finds 'increase(oncegate_requests_total{outcome="upstream_interrupted"}[5m]) > 0'
  check_metrics
  until_true "the alert OncegateKeysUnknown" fires OncegateKeysUnknown
  while IFS= read -r query; do
    until_true "data for the dashboard's query $query" finds "$query"
    asked=$((asked + 1))
  done < <(queries | grep -vE "$absent")
  keys=$((6 + $(cat "$work/keys-a") + $(cat "$work/keys-b")))
  executions=$(($(curl -sf "http://127.0.0.1:$api/executions") - before))
  ((executions == keys)) || fail "$keys keys ran $executions times"
  echo "ops: three alerts fired, $asked queries returned data, and each of $keys keys ran once"
}

tests/tools/apt.sh prometheus=promtool prometheus-alertmanager=amtool systemd=systemd-analyze jq curl
case ${1:-all} in
--install) tests/servers/install.sh zookeeper postgres ;;
files) check_files ;;
live) check_live ;;
all)
  check_files &
  files=$!
  check_live
  wait "$files"
  ;;
*) fail "unknown part '$1'; use files or live" ;;
esac
