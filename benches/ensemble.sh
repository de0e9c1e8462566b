#!/usr/bin/env bash
# Measures new keys per second with three ZooKeeper servers. Compares gateways with a *bare client*,
# which sends the same requests to ZooKeeper without a gateway. Prints a table.
#
#   benches/ensemble.sh                 measures all cases
#   benches/ensemble.sh bare gateway    measures some cases
#
# bare                  the bare client, with two transactions per key and 64 keys at once
# bare-read             the same, but it also reads each record first, as a gateway does
# gateway               one gateway, with 64 requests at once; ledgers.sh compares it with three
# gateway-hot           the same, but every tenth request has a key that others use, too
# gateways-hot          the same with three gateways
# gateway-records       one gateway that moves answers to PostgreSQL after 20 seconds
# bare-1, gateway-1     bare-read and gateway, with one key at a time
# direct-1              only the upstream, over one connection
#
# Each figure is the median of several rounds. A round measures every case once. The servers first
# run for WARM seconds, because Java is slow at the start.
#
# ROUNDS=3 DURATION=5 IN_FLIGHT=64 WARM=20
# ONCEGATE=FILE BARE=FILE   the programs; by default the script builds them
# ONCEGATE_ZK_TICK, ONCEGATE_ZK_CLASSPATH, ...   see tests/servers/ensemble.sh
#
# Uses the ports 18080 to 18090 and 18160 to 18199 on loopback. Needs wrk, curl and nginx; as root
# on Debian it installs them. Fails if a request fails, or if the upstream runs requests too often
# or too rarely.

set -euo pipefail
cd "$(dirname "$0")/.."

rounds=${ROUNDS:-3} duration=${DURATION:-5} in_flight=${IN_FLIGHT:-64}
all=(direct-1 bare bare-read gateway gateway-hot gateway-records gateways-hot bare-1 gateway-1)
cases=("${@:-${all[@]}}")

# The keys of all rounds stay there. With less memory, the last rounds measure the garbage collector.
export ONCEGATE_ZK_HEAP=${ONCEGATE_ZK_HEAP:-2g}

. benches/gateways.sh

run() {
  local case=$1 nonce=$run-$2-$1
  case $case in
  direct-1) load "$upstream" "$duration" 1 post "$nonce" >"$dir/figures" ;;
  bare*)
    local arguments=("$in_flight" "$duration")
    [ "$case" = bare ] || arguments+=(read)
    [ "$case" != bare-1 ] || arguments[0]=1
    "$bare" "$servers" "$in_flight" 1 >/dev/null
    "$bare" "$servers" "${arguments[@]}" >"$dir/figures"
    ;;
  gateway) through 1 "$in_flight" fresh ;;
  gateway-hot) through 1 "$in_flight" hot ;;
  gateway-records)
    [ -n "${postgres:-}" ] || start_record_store
    # Gateways without the store can't share its nodes.
    local ledger="{ kind: zookeeper, zookeeper: { servers: [$servers], root: /with-records, session_timeout: 10s }, \
      records: { postgres: { hosts: [$postgres] }, overlap: 20s } }"
    init_ledger
    through 1 "$in_flight" fresh
    ;;
  gateways-hot) through 3 "$in_flight" hot ;;
  gateway-1) through 1 1 fresh ;;
  *) fail "unknown case $case; use one of ${all[*]}" ;;
  esac
  awk -v OFS='\t' -v label="$case" '{ print label, $2 * 1e6 / $3, $5, $6 }' "$dir/figures" |
    tee -a "$dir/all" | awk '{ printf "  %s: %.0f/s, p50 %d µs\n", $1, $2, $3 }' >&2
}

tests/tools/apt.sh wrk curl nginx-light=nginx
build_gateway
build_bare_client
run=$(date +%s)-$$
start_servers
ledger="{ kind: zookeeper, zookeeper: { servers: [$servers] } }"
init_ledger
"$bare" "$servers" "$in_flight" "${WARM:-20}" read >/dev/null
for round in $(seq "$rounds"); do
  echo "round $round of $rounds" >&2
  for case in "${cases[@]}"; do run "$case" "$round"; done
done

echo "$in_flight in flight, medians of $rounds rounds of $duration s; $(nproc) processors beside" \
  "three servers; $("$program" --version)"
echo
awk -F '\t' -f benches/compare/median.awk -f benches/compare/ensemble.awk "$dir/all"
