#!/usr/bin/env bash
# Measures whether an idle gateway gives back the memory of a burst.
#
#   benches/burst.sh [PROGRAM...]   by default the script builds it
#
# 250 callers each send a payment of 1 MB, slowly enough to overlap. For each program, the script prints the
# resident memory before the burst, at its peak, and ten seconds after it.
#
# FIRST_PORT=18080   the first of 11 ports on loopback
#
# As root on Debian it installs the programs that it needs. Fails if a payment fails.

set -euo pipefail
programs=()
for file; do programs+=("$(realpath "$file")"); done
cd "$(dirname "$0")/.."

. benches/gateways.sh

CALLERS=250
ledger='{ kind: embedded, embedded: { durability: memory } }'

mib() { awk -v field="$1:" '$1 == field { printf "%d", $2 / 1024 }' "/proc/${gateways[0]}/status"; }

burst() {
  local caller
  for ((caller = 0; caller < CALLERS; caller++)); do
    ((caller == 0)) || echo next
    printf '%s\n' "url = http://127.0.0.1:$first_port/v1/charges/read" "header = X-Api-Key:$caller" \
      "header = Idempotency-Key:$caller" "data-binary = @$dir/body" 'limit-rate = 400K' fail
  done >"$dir/requests"
  curl --no-progress-meter --fail-early --parallel --parallel-immediate --parallel-max "$CALLERS" \
    --config "$dir/requests" >/dev/null || fail "a payment has failed"
}

tests/tools/apt.sh curl nginx-light=nginx
((${#programs[@]} > 0)) || { build_gateway && programs=("$program"); }
start_upstream
head -c 1000000 /dev/urandom >"$dir/body"
for program in "${programs[@]}"; do
  start_gateways 1
  before=$(mib VmRSS)
  burst
  sleep 10
  echo "$program: $before MiB before, $(mib VmHWM) at the peak, $(mib VmRSS) after"
  stop_gateways
done
