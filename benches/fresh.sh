#!/usr/bin/env bash
# Measures what a new connection for each payment costs. It needs root, and two idle cores.
#
#   benches/fresh.sh ports [https]   fails if a payment fails, or if a local port stays in TIME_WAIT
#   benches/fresh.sh cost [http]     compares `keyed_connections: fresh` with `reuse`, by default for HTTPS
#
# A gateway with a ledger in memory runs in a network namespace with 1,000 local ports. nginx runs in another
# one, behind a veth pair, because Linux reuses ports in TIME_WAIT on loopback. A client beside the gateway
# sends new payments at a fixed rate, and nginx's log shows that each has run once.
#
# In `cost`, both settings take turns, each time with a new gateway that has warmed up for a second. The table
# has the medians of the rounds. The CPU time includes the kernel's work for the gateway's packets. HTTPS
# is TLS 1.3 with an RSA key of 2,048 bits. A real network adds a round trip to `fresh`, and two with HTTPS.
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE   the program                          (builds a release)
#   RATE       payments per second                  (2000, and 100 for HTTPS)
#   DURATION   seconds, in `cost` for each round    (60, and 30 in `cost`)
#   ROUNDS     for `cost`                           (3)
set -euo pipefail
[[ -z ${ONCEGATE:-} ]] || ONCEGATE=$(realpath -e "$ONCEGATE")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. benches/tools.sh

case $* in
ports | 'ports https') scheme=${2:-http} duration=${DURATION:-60} ;;
cost | 'cost http') scheme=${2:-https} duration=${DURATION:-30} ;;
*) fail "the arguments are: ports [https], or cost [http]" ;;
esac
# Debian 12's nginx needs about 3 ms of CPU time for a handshake, even if it resumes a session.
if [[ $scheme == https ]]; then rate=${RATE:-100}; else rate=${RATE:-2000}; fi

if [[ -z ${ONCEGATE_IN_NAMESPACE:-} ]]; then
  tests/tools/apt.sh nginx-light=nginx iproute2=ip openssl curl
  build_gateway
  ONCEGATE=$program ONCEGATE_IN_NAMESPACE=1 exec unshare --net benches/fresh.sh "$@"
fi

api=192.0.2.2
namespace_pid='' nginx_pid='' gateway_pid='' client_count=0
# The last report of the client. See load/client.c.
declare -A got=()

clean_up() {
  stop "$gateway_pid"
  stop "$nginx_pid"
  stop "$namespace_pid"
  rm -rf -- "$dir"
}

at_api() { nsenter --net --target "$namespace_pid" "$@"; }

create_network() {
  # The line comes when the namespace exists.
  read -r namespace_pid < <(unshare --net bash -c 'echo $$ && exec sleep infinity')
  ip link set lo up
  ip link add gateway type veth peer name api netns "$namespace_pid"
  ip address add 192.0.2.1/24 dev gateway
  ip link set gateway up
  at_api ip address add "$api/24" dev api
  at_api ip link set api up
  echo 40000 40999 >/proc/sys/net/ipv4/ip_local_port_range
}

start_api() {
  local new_certificate=(openssl req -x509 -newkey rsa:2048 -nodes)
  quietly "${new_certificate[@]}" -subj /CN=ca -keyout "$dir/ca.key" -out "$dir/ca.crt"
  quietly "${new_certificate[@]}" -subj /CN=api -keyout "$dir/api.key" -out "$dir/api.crt" \
    -CA "$dir/ca.crt" -CAkey "$dir/ca.key" -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:$api"
  sed "s|@DIR@|$dir|" benches/fresh/nginx.conf >"$dir/nginx.conf"
  nsenter --net --target "$namespace_pid" nginx -e stderr -c "$dir/nginx.conf" &
  nginx_pid=$!
  # This request comes from nginx's own namespace, so it leaves no port at the gateway.
  at_api ip link set lo up
  quietly at_api curl -fsS --noproxy '*' --retry 10 --retry-connrefused -o /dev/null "http://$api/"
}

# start_gateway CONNECTIONS
start_gateway() {
  local tls=''
  [[ $scheme == http ]] || tls="tls: { ca: $dir/ca.crt }"
  sed "s|@SCHEME@|$scheme|; s|@API@|$api|; s|@CONNECTIONS@|$1|; s|# @TLS@|$tls|" \
    benches/fresh/oncegate.yaml >"$dir/oncegate.yaml"
  "$ONCEGATE" serve --config "$dir/oncegate.yaml" >"$dir/log-gateway" 2>&1 &
  gateway_pid=$!
  await "$gateway_pid" 8080
}

# pay SECONDS: sets `got`. The client's connections need local ports too, so it opens at most 500.
pay() {
  local words i
  client_count=$((client_count + 1))
  : >"$dir/payments"
  read -ra words < <("$dir/client" id="$client_count" port=8080 rate="$rate" seconds="$1" \
    in_flight=500 min_ms=0 max_ms=0 retry=0)
  for ((i = 0; i < ${#words[@]}; i += 2)); do got[${words[i]}]=${words[i + 1]}; done
}

check_payments() {
  ((got[passed] == got[sent] && got[wrong] == 0)) ||
    fail "only ${got[passed]} of ${got[sent]} payments passed; the gateway's log ends with $(tail -n 1 "$dir/log-gateway")"
  (($(cut -d' ' -f1 "$dir/payments" | sort -u | wc -l) == got[passed])) || fail "nginx missed a payment"
  (($(wc -l <"$dir/payments") == got[passed])) || fail "a payment ran twice"
  ((got[sent] * 100 >= rate * duration * 99)) || fail "this machine is too slow for $rate payments a second"
  [[ ! -s $dir/log-nginx ]] || fail "nginx has logged: $(head -n 3 "$dir/log-nginx")"
}

resumed_percent() { awk '$2 == "r" { count++ } END { print NR ? int(100 * count / NR) : 0 }' "$dir/payments"; }

case_ports() {
  local waiting
  start_gateway fresh
  pay "$duration"
  waiting=$(ss --no-header --tcp --numeric state time-wait dst "$api" | wc -l)
  echo "${got[passed]} of ${got[sent]} payments passed in $duration seconds, and $waiting ports are in TIME_WAIT."
  [[ $scheme == http ]] || echo "$(resumed_percent) % of the payments resumed a TLS session."
  check_payments
  ((waiting == 0)) || fail "ports have stayed behind"
}

# measure CONNECTIONS: adds a round to the file of that name.
measure() {
  local before cpu_us
  start_gateway "$1"
  pay 1
  before=$(ticks "$gateway_pid")
  pay "$duration"
  check_payments
  cpu_us=$((($(ticks "$gateway_pid") - before) * 1000000 / tick / got[passed]))
  echo "${got[p50]} ${got[p99]} $cpu_us $(resumed_percent)" >>"$dir/$1"
  stop "$gateway_pid"
}

# median CONNECTIONS COLUMN
median() { cut -d' ' -f"$2" "$dir/$1" | sort -n | awk '{ value[NR] = $1 } END { print value[int((NR + 1) / 2)] }'; }

# row NAME COLUMN
row() {
  awk -v name="$1" -v reuse="$(median reuse "$2")" -v fresh="$(median fresh "$2")" \
    'BEGIN { printf "| %s | %d | %d | %.2f |\n", name, reuse, fresh, fresh / reuse }'
}

case_cost() {
  local round connections
  for ((round = 1; round <= ${ROUNDS:-3}; round++)); do
    for connections in $( ((round % 2)) && echo reuse fresh || echo fresh reuse); do measure "$connections"; done
  done
  printf '| %s, %d payments a second | reuse | fresh | ratio |\n|---|--:|--:|--:|\n' "${scheme^^}" "$rate"
  row "median latency in µs" 1
  row "99th percentile in µs" 2
  row "the gateway's CPU time for a payment in µs" 3
  [[ $scheme == http ]] || printf '\nWith fresh, %d %% of the payments resumed a TLS session.\n' "$(median fresh 4)"
}

dir=$(mktemp -d)
trap clean_up EXIT
benches/load/build.sh "$dir"
create_network
start_api
"case_$1"
