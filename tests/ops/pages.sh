#!/usr/bin/env bash
# Counts the pages for a lost quorum: two gateways with traffic, three ZooKeeper servers, Prometheus,
# Alertmanager and a webhook. The rules run six times as fast as usual, so it takes about two minutes.
#
#   tests/ops/pages.sh          expects one page
#   tests/ops/pages.sh FILE     also prints the pages that these other rules send
set -euo pipefail
other=${1:+$(realpath "$1")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/ops/common.sh
. tests/ops/common.sh

speed=6

# Waits for this many minutes of the rules' time.
minutes() { sleep $(($1 * 60 / speed)); }

# Alertmanager groups nothing, so that each alert is a page of its own.
start_alertmanager() {
  alertmanager=127.0.0.1:$((base + 92))
  background webhook python3 -u tests/ops/webhook.py $((base + 93))
  cat >"$work/alertmanager.yaml" <<CONFIG
route:
  receiver: nobody
  group_by: ["..."]
  group_wait: 0s
  group_interval: 1s
  routes: [{ matchers: [severity=page], receiver: pager }]
receivers:
  - name: nobody
  - name: pager
    webhook_configs: [{ url: "http://127.0.0.1:$((base + 93))/" }]
CONFIG
  background alertmanager prometheus-alertmanager --config.file "$work/alertmanager.yaml" \
    --storage.path "$work/alertmanager" --web.listen-address "$alertmanager" --cluster.listen-address=
  until_true "Alertmanager" answers "http://$alertmanager/-/ready"
}

# start_prometheus NAME RULES PORT: its alerts have NAME in the label `rules`.
start_prometheus() {
  hasten "$speed" "$2" >"$work/$1-rules.yaml"
  cat >"$work/$1.yaml" <<CONFIG
global: { scrape_interval: 2s, evaluation_interval: 2s, external_labels: { rules: $1 } }
rule_files: [$work/$1-rules.yaml]
alerting: { alertmanagers: [{ static_configs: [{ targets: ["$alertmanager"] }] }] }
scrape_configs:
  - job_name: oncegate
    static_configs: [{ targets: ["127.0.0.1:$((first + 5))", "127.0.0.1:$((second + 5))"] }]
CONFIG
  background "$1" prometheus --config.file "$work/$1.yaml" --storage.tsdb.path "$work/$1-tsdb" \
    --web.listen-address "127.0.0.1:$3"
  until_true "a scrape of both gateways" scrapes "$3"
}

scrapes() { promtool query instant "http://127.0.0.1:$1" 'sum(up) == 2' 2>/dev/null | grep -q .; }

# Sends a payment to each gateway about once a second, except while the file `pause` exists.
send_traffic() {
  local number=0
  while sleep 1; do
    if [[ -e $work/pause ]]; then
      touch "$work/paused"
      continue
    fi
    post "$first" "key-$((++number))" || true
    post "$second" "key-$((++number))" || true
  done
}

pages() { sed -n "s/^$1 //p" "$work/webhook.log"; }

has_paged() { [[ -n $(pages shipped) ]]; }

tests/tools/apt.sh prometheus=promtool prometheus-alertmanager python3 jq curl
start_zookeeper
start_gateways
start_alertmanager
[[ -z $other ]] || start_prometheus other "$other" $((prometheus + 1))
start_prometheus shipped "$rules" "$prometheus"
background traffic send_traffic
until_true "a payment" grep -qs 201 "$work/traffic.log"

# A payment in flight would become unknown, and rightly page after the outage.
touch "$work/pause"
until_true "a pause of the traffic" test -e "$work/paused"
tests/servers/ensemble.sh kill 1
tests/servers/ensemble.sh kill 2
rm "$work/pause"
until_true "a page" has_paged
minutes 3
grep -q 503 "$work/traffic.log" || fail "no payment was refused"
tests/servers/ensemble.sh heal
for port in "$first" "$second"; do
  until_true "a gateway's recovery" answers "http://127.0.0.1:$((port + 5))/readyz"
done
# Until the rates have forgotten the outage.
minutes 7

[[ -z $other ]] || printf 'pages: the other rules sent:\n%s\n' "$(pages other)"
[[ $(tail -1 "$work/traffic.log") == 201 ]] || fail "payments are still refused"
[[ $(pages shipped) == OncegateQuorumLost ]] || fail "a lost quorum sent these pages: $(pages shipped)"
echo "pages: a lost quorum sent one page"
