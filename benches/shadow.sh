#!/usr/bin/env bash
# Measures what the rows of shadow mode cost, on an embedded ledger.
#
# It sends a million requests without a key to one path, and as many to a new gateway, each to another path. For
# both, it prints the gateway's heap (`RssAnon`) and the size of its counts in an export of the ledger.
# Then it times the report of 500 watched routes, each with a request without a key.
#
# ONCEGATE=FILE      the program; by default the script builds it
# FIRST_PORT=18080   the first of 11 ports on loopback
#
# As root on Debian it installs the programs that it needs. Fails if the report lacks a request or a route.

set -euo pipefail
cd "$(dirname "$0")/.."

. benches/gateways.sh

ROUTES=500
rules='mode: watch'
base=127.0.0.1:$first_port
admin=http://127.0.0.1:$((first_port + 1))

# send URL: sends a request without a key for each value of the URL's ranges.
send() { curl -fs --parallel --parallel-max 16 -H 'X-Api-Key: bench' --json '{}' "$1" >/dev/null 2>&1; }

new_ledger() {
  ledger="{ kind: embedded, embedded: { path: $dir/$1.redb } }"
  init_ledger
}

# flood NAME URL
flood() {
  local counted heap bytes
  new_ledger "$1"
  start_gateways 1
  send "$2"
  counted=$("$program" report --json --admin "$admin" | jq '[.shadow.keyed.fix_first[].count] | add')
  ((counted == 1000000)) || fail "the report has $counted requests"
  heap=$(awk '$1 == "RssAnon:" { print $2 }' "/proc/${gateways[0]}/status")
  stop_gateways
  bytes=$(quietly "$program" ledger export --seal-for "$(cat /proc/sys/kernel/random/uuid)" \
    --config "$(filled "$first_port" oncegate.yaml)" | wc -c)
  echo "$1: $heap KiB of heap, $bytes bytes in the ledger"
}

time_report() {
  local config number began
  new_ledger routes
  config=$(filled "$first_port" oncegate.yaml)
  for ((number = 1; number <= ROUTES; number++)); do
    echo "  - { name: r$number, match: { path_prefix: /r$number }, upstream: trivial," \
      "idempotency: { mode: watch, scope: [X-Api-Key], namespace: r$number } }"
  done >"$dir/routes"
  sed -i "/^routes:/r $dir/routes" "$config"
  "$program" serve --config "$config" >"$dir/log-0" 2>&1 &
  gateways+=($!)
  await $! "$first_port"
  send "$base/r[1-$ROUTES]/search"
  began=$EPOCHREALTIME
  "$program" report --admin "$admin" >"$dir/report"
  awk -v from="$began" -v to="$EPOCHREALTIME" 'BEGIN { printf "report: %.2f s\n", to - from }'
  (($(grep -c 'is not ready' "$dir/report") == ROUTES)) || fail "the report lacks a route"
}

tests/tools/apt.sh curl jq nginx-light=nginx
build_gateway
start_upstream
# A fragment is not sent.
flood one-path "$base/v1/charges/search#[1-1000000]"
flood many-paths "$base/v1/charges/[a-j][a-j][a-j][a-j][a-j][a-j]"
time_report
