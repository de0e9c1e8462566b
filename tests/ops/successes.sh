#!/usr/bin/env bash
# Checks who is paged when payments stop succeeding. It uses the alert rules at their real speed, and takes 15 minutes.
# Run it on idle cores. It builds the release program, unless ONCEGATE_PROGRAM names one.
#
# Nine shops run side by side, as nine jobs of one Prometheus. Each has nginx, two gateways, page views and two payments
# a second. Their trouble begins after ten minutes:
#
#   refused    The API refuses each payment with 400.    One page must come within four minutes.
#   stripped   nginx drops the key's header.             One page must come within four minutes.
#   declines   The API declines 30 % of the payments.    No page may come.
#   bot        A bot sends 25 bad requests a second.     No page may come.
#   lost       The API returns 502 for two minutes.      One page must come within four minutes.
#   hangs      Calls time out after 80 seconds.          One page must come within four minutes.
#
# These shops have a circuit breaker:
#
#   errors     The API returns 500 for two minutes.      One page must come within four minutes.
#   stuck      Calls time out after 80 seconds.          One page must come within four minutes.
#   batch      One caller's payments all get 500.        No page may come.
#
# Unknown keys get a page of their own, which may follow the first.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/ops/common.sh
. tests/ops/common.sh

shops=(refused stripped declines bot lost hangs errors stuck batch)
calm=600 deadline=240 trouble=300 # seconds
step=15                           # seconds between scrapes, and between evaluations
export ONCEGATE_ADMIN_TOKEN=a-token-for-this-test-only

# The port of each shop's nginx. Its gateways have the next two ports, and their admin ports are 2 higher.
declare -A front

start_shop() {
  local shop=$1 port breaker=false
  [[ $shop != @(errors|stuck|batch) ]] || breaker=true
  cat >"$work/$shop.yaml" <<CONFIG
listen: { address: "\${LISTEN}" }
drain_timeout: 90s
admin: { address: "\${ADMIN}", token: $ONCEGATE_ADMIN_TOKEN }
ledger:
  kind: zookeeper
  zookeeper: { servers: [$(tests/servers/ensemble.sh servers)], root: /$shop }
upstreams:
  shop: { endpoints: ["http://127.0.0.1:$api"], request_timeout: 80s }
routes:
  - name: pay
    match: { path_prefix: /pay }
    upstream: shop
    idempotency: { scope: [X-Api-Key], namespace: pay, circuit_breaker: $breaker }
CONFIG
  for port in $((front[$shop] + 1)) $((front[$shop] + 2)); do
    LISTEN=127.0.0.1:$port ADMIN=127.0.0.1:$((port + 2)) \
      background "gateway-$port" "$program" serve --init --config "$work/$shop.yaml"
    until_true "a gateway of $shop" answers "http://127.0.0.1:$((port + 2))/readyz"
  done
}

start_nginx() {
  local shop port
  {
    echo "daemon off; master_process off; pid $work/nginx.pid; events { worker_connections 1000; }"
    echo "http { access_log off; proxy_read_timeout 100s;"
    printf "%s_temp_path $work/nginx;\n" client_body proxy fastcgi uwsgi scgi
    for shop in "${shops[@]}"; do
      port=${front[$shop]}
      cat <<CONFIG
upstream $shop { server 127.0.0.1:$((port + 1)); server 127.0.0.1:$((port + 2)); }
server {
  listen 127.0.0.1:$port;
  set \$key \$http_idempotency_key;
  if (-f $work/$shop.drops-key) { set \$key ""; }
  location / { proxy_pass http://$shop; proxy_http_version 1.1; proxy_set_header Idempotency-Key \$key; }
}
CONFIG
    done
    echo "}"
  } >"$work/nginx.conf"
  background nginx /usr/sbin/nginx -e stderr -c "$work/nginx.conf"
}

start_prometheus() {
  local shop
  {
    echo "global: { scrape_interval: ${step}s, evaluation_interval: ${step}s }"
    echo "rule_files: [$rules]"
    echo "scrape_configs:"
    for shop in "${shops[@]}"; do
      echo "  - job_name: $shop"
      echo "    static_configs: [{ targets: ['127.0.0.1:$((front[$shop] + 3))', '127.0.0.1:$((front[$shop] + 4))'] }]"
    done
  } >"$work/prometheus.yaml"
  background prometheus prometheus --config.file "$work/prometheus.yaml" \
    --storage.tsdb.path "$work/tsdb" --web.listen-address "127.0.0.1:$prometheus"
  until_true "a success at each gateway" holds "count(oncegate_attempts_total{result='succeeded'} > 0) == $((2 * ${#shops[@]}))"
}

query() { curl -sf --max-time 20 "http://127.0.0.1:$prometheus/api/v1/query" --data-urlencode "query=$1"; }

holds() { query "$1" | jq -e '.data.result != []' >/dev/null; }

# pages SHOP: prints each page since the start, with the seconds from the trouble to it. An alert that ends and fires
# again gets a new value of ALERTS_FOR_STATE. A gap in ALERTS proves nothing, because a busy Prometheus skips evaluations.
pages() {
  query "(ALERTS_FOR_STATE{job='$1', severity='page'} and ignoring (alertstate) ALERTS{alertstate='firing'})[30m:1s]" |
    jq -r --argjson began "$began" \
      '.data.result[] | "\(.metric.alertname) \(.values | group_by(.[1])[] | .[0][0] - $began)"'
}

# counts SHOP: prints how the requests and the connections of both gateways have ended, to explain a wrong page.
counts() {
  local port
  for port in $((front[$1] + 3)) $((front[$1] + 4)); do
    curl -sf --max-time 20 "http://127.0.0.1:$port/metrics" |
      grep -E '^oncegate_(requests_total|upstream_connections_total|circuit_open).* [1-9][0-9]*$'
  done
}

# reports SHOP CONDITION: checks the route's attempts in the report of both gateways, which covers midnight, too.
reports() {
  local port report
  for port in $((front[$1] + 3)) $((front[$1] + 4)); do
    report=$("$program" report --admin "http://127.0.0.1:$port" --days 2 --json)
    jq -e ".attempts.pay | $2" <<<"$report" >/dev/null || fail "$1: the report contradicts $2: $report"
  done
}

# has_paged SHOP CAUSE
has_paged() {
  local sent text
  sent=$(pages "$1")
  [[ $sent =~ ^OncegateNothingSucceeds\ ([0-9]+)$ ]] || fail "$1: expected one page, and got: ${sent:-none}"$'\n'"$(counts "$1")"
  ((BASH_REMATCH[1] <= deadline)) || fail "$1: the page came only after ${BASH_REMATCH[1]} s"
  echo "successes: $1 sent one page, after ${BASH_REMATCH[1]} s"
  reports "$1" ".nothing_succeeds and .last_cause == \"$2\""
  text=$("$program" report --admin "http://127.0.0.1:$((front[$1] + 3))" --days 2)
  [[ ${text//$'\n'/ } == *"Nothing has succeeded on "?(\`)pay*"$2"* ]] || fail "$1: the report lacks the route or the cause: $text"
}

# has_paged_for_api SHOP ALERT: ALERT is a regular expression without groups.
has_paged_for_api() {
  local sent expected="^($2) ([0-9]+)( OncegateKeysUnknown [0-9]+)?$"
  sent=$(pages "$1" | sort -nk2 | xargs)
  [[ $sent =~ $expected ]] || fail "$1: expected one page, and got: ${sent:-none}"$'\n'"$(counts "$1")"
  ((BASH_REMATCH[2] <= deadline)) || fail "$1: the page came only after ${BASH_REMATCH[2]} s"
  echo "successes: $1 sent these pages, after these seconds: $sent"
}

# is_quiet SHOP LOW HIGH: the share of failures must be between these two, which shows that the trouble was real.
is_quiet() {
  local sent share
  sent=$(pages "$1")
  [[ -z $sent ]] || fail "$1: expected no page, and got: $sent"$'\n'"$(counts "$1")"
  share="sum(oncegate:attempts{job='$1', window='2m', result='failed'}) / sum(oncegate:attempts{job='$1', window='2m'})"
  holds "$share > $2 < $3" || fail "$1: the share of failures is not between $2 and $3: $(query "$share")"
  reports "$1" '.failed > 0 and .nothing_succeeds == false'
  echo "successes: $1 paged nobody"
}

tests/tools/apt.sh prometheus=promtool nginx=/usr/sbin/nginx python3 jq curl
# Eighteen debug builds would leave two slow cores no time for the API.
if [[ -z ${ONCEGATE_PROGRAM:-} ]]; then
  cargo build --release --locked
  ONCEGATE_PROGRAM=$(cargo metadata --format-version 1 --no-deps --locked | jq -r .target_directory)/release/oncegate
fi
# The gateways have their default timeouts, so the server needs its default tick.
export ONCEGATE_ZK_SERVERS=1 ONCEGATE_ZK_TICK=2000
start_zookeeper
fronts=()
for shop in "${shops[@]}"; do
  front[$shop]=$((base + 30 + 5 * ${#fronts[@]}))
  fronts+=("$shop=${front[$shop]}")
  start_shop "$shop"
done
start_nginx
background shops python3 -u tests/ops/shops.py "$work/trouble" "$api" "${fronts[@]}"
start_prometheus

echo "successes: payments succeed for $calm s"
sleep "$calm"
began=$EPOCHSECONDS
touch "$work/trouble" "$work/stripped.drops-key"
echo "successes: the trouble lasts $trouble s"
sleep "$trouble"

has_paged refused 400
has_paged stripped key-missing
is_quiet declines 0.25 0.35
is_quiet bot 0.9 1
has_paged_for_api lost OncegateUpstreamFails
has_paged_for_api hangs 'OncegateUpstreamFails|OncegateNothingSucceeds'
has_paged_for_api errors OncegateUpstreamFails
has_paged_for_api stuck OncegateUpstreamFails
is_quiet batch 0.9 1
holds "sum(rate(oncegate_requests_total{job='batch', outcome='upstream_unreachable'}[5m]))
  / sum(rate(oncegate_requests_total{job='batch'}[5m])) > 0.05" || fail "batch: the breaker has refused too few requests for a page"
