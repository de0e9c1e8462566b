#!/usr/bin/env bash
# Compares start and reload with 1,000 protected routes and with 100, on both ledgers.
#
#   benches/routes.sh BINARY
#
# Prints the best times and their ratios, and fails if a ratio is over 15. Each start and each reload
# changes all routes of a ledger that has a key.
#
# Environment variables (all optional) and their defaults:
#   ROUNDS            starts and reloads of each case                                (5)
#   SHAPES            paths: a path for each route                                   (all three)
#                     hosts: a host and an upstream for each route
#                     tenants: a host for each route, and one upstream for all
#   ONCEGATE_ZK_PORT  the first of 30 ports                                          (18160)
set -euo pipefail

program=$(realpath "${1:?usage: benches/routes.sh BINARY}")
cd "$(dirname "$0")/.."
. benches/tools.sh

max_ratio=15
dir=$(mktemp -d) pid=''
export ONCEGATE_ZK_PORT=${ONCEGATE_ZK_PORT:-18160} ONCEGATE_ZK_SERVERS=1 ONCEGATE_ZK_TICK=2000
export ONCEGATE_ZK_DIR=$dir/zookeeper
public=127.0.0.1:$((ONCEGATE_ZK_PORT + 28)) admin=127.0.0.1:$((ONCEGATE_ZK_PORT + 29))
trap 'stop "$pid"; tests/servers/ensemble.sh destroy; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM
tests/servers/ensemble.sh start >/dev/null
servers=$(tests/servers/ensemble.sh servers)
mkfifo "$dir/events"

# configuration ROUTES HOURS: prints a file for `ledger` and `shape` with this retention.
configuration() {
  local n route
  echo "listen: { address: '$public' }"
  echo "admin: { address: '$admin' }"
  echo "allow: [namespace-missing]"
  case $ledger in
  embedded) echo "ledger: { kind: embedded, embedded: { path: $dir/$shape-$1.redb } }" ;;
  zookeeper) echo "ledger: { kind: zookeeper, zookeeper: { servers: ['$servers'], root: /$shape-$1 } }" ;;
  esac
  # Any response makes a key, so the admin address serves as the API. The others get no request.
  echo "upstreams:"
  echo "  u1: { endpoints: ['http://$admin'] }"
  if [ "$shape" = hosts ]; then
    for ((n = 2; n <= $1; n++)); do
      echo "  u$n: { endpoints: ['http://127.1.$((n / 250)).$((n % 250 + 1)):${admin#*:}'] }"
    done
  fi
  echo "routes:"
  for ((n = 1; n <= $1; n++)); do
    case $shape in
    paths) route="match: { path_prefix: /pay/$n }, upstream: u1" ;;
    hosts) route="match: { host: h$n.example, path_prefix: /pay }, upstream: u$n" ;;
    tenants) route="match: { host: h$n.example, path_prefix: /pay }, upstream: u1, unprotected: allowed" ;;
    esac
    echo "  - { name: r$n, $route, idempotency: { scope: [X-Api-Key], retention: { completed: $2h } } }"
  done
  [ "$shape" != paths ] || echo "  - { name: rest, match: { path_prefix: / }, upstream: u1 }"
}

# logged MESSAGE FILE: waits for a log line, and adds the microseconds since `began` to the file.
logged() {
  local line
  while read -r -t 300 -u 3 line; do
    [[ $line == *"$1"* ]] || continue
    echo $((${EPOCHREALTIME/[.,]/} - began)) >>"$2"
    return
  done
  fail "the gateway did not log '$1'; run 'oncegate check' on its configuration"
}

# measure ROUTES: writes the times of all rounds to start-ROUTES and reload-ROUTES.
measure() {
  local round
  for ((round = 0; round <= ${ROUNDS:-5}; round++)); do
    configuration "$1" $((2 * round + 1)) >"$dir/oncegate.yaml"
    began=${EPOCHREALTIME/[.,]/}
    "$program" serve --config "$dir/oncegate.yaml" >"$dir/events" 2>&1 &
    pid=$!
    exec 3<"$dir/events"
    logged 'gateway started' "$dir/start-$1"
    curl -fso /dev/null "$admin/readyz" || fail "the gateway is not ready"
    curl -so /dev/null "$public/pay/1" -d '' -H 'Host: h1.example' -H 'X-Api-Key: a' -H 'Idempotency-Key: k'
    configuration "$1" $((2 * round + 2)) >"$dir/oncegate.yaml"
    began=${EPOCHREALTIME/[.,]/}
    kill -HUP "$pid"
    logged 'configuration reloaded' "$dir/reload-$1"
    stop "$pid"
    pid=''
    exec 3<&-
    # The first round only creates the ledger.
    [ "$round" != 0 ] || rm "$dir/start-$1" "$dir/reload-$1"
  done
}

best() { sort -n "$dir/$1" | sed -n 1p; }

is_slow=false
printf '%-10s %-8s %-7s %10s %12s %6s\n' ledger routes step '100, ms' '1,000, ms' ratio
for ledger in embedded zookeeper; do
  for shape in ${SHAPES:-paths hosts tenants}; do
    measure 100
    measure 1000
    for step in start reload; do
      few=$(best "$step-100") many=$(best "$step-1000")
      printf '%-10s %-8s %-7s %10d %12d %4d.%d\n' "$ledger" "$shape" "$step" \
        $((few / 1000)) $((many / 1000)) $((many / few)) $((10 * many / few % 10))
      [ "$many" -le $((max_ratio * few)) ] || is_slow=true
    done
  done
done
! $is_slow || fail "a ratio is over $max_ratio"
