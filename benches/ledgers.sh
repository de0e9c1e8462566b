#!/usr/bin/env bash
# Compares all ledgers in one run, with fsync and 64 keys in flight. Prints a table for each part.
#
#   benches/ledgers.sh                        the part `rate`, with all ledgers (5 minutes)
#   benches/ledgers.sh rate size redis etcd   some parts, with some ledgers
#
# rate   new keys per second through one gateway and through three, the processor time per key, and the
#        latency over one connection. A *bare client* has no HTTP to do. For PostgreSQL, it is pgbench
#        with one INSERT and one UPDATE for each key, as a middleware sends them. For ZooKeeper, see bare.rs.
# latency  the time that one gateway adds to a payment, at a steady RATE of new keys per second. Its rounds
#        last for SECONDS_PER_ROUND, and alternate with shorter ones of the upstream alone. One store runs at a time.
#        A payment's latency counts from the time at which it was due, so a stall counts for every payment that
#        falls into it. Each figure is the percentile through the gateway, minus that of the upstream alone.
#        With ZooKeeper, the bare client sends half of the keys, at the same time and to the same server, so both
#        meet the same pauses. It makes the same two writes, without the gateway's first read. The servers have
#        the guide's `snapCount`, and so write few snapshots. Their garbage collector's pauses set the tail.
# size   the rate and the memory of one gateway with KEYS stored keys, and with ten times as many. An
#        import fills each ledger, and an export ends it, so this also measures both sides of a move.
#        The export also has the keys of the rounds.
# write-back  the rate and the memory of one gateway with and without `ledger.write_back`, in PostgreSQL
#        and Redis. Then a failover loses at least LOST keys, and the time runs until the next payment.
# versus the rate and the processor time per key of one gateway with its store, against those of BEFORE. The
#        builds take turns, and each runs first in half of the rounds, so choose an even number of them.
#        Each build creates its own ledger. The table has the median ratio of these pairs, with its spread.
#
# In `rate` and `latency`, gateways have the defaults: a new connection for each payment, a circuit breaker and an
# access log. The other parts have compare/oncegate.yaml as it is.
#
# The ledgers are embedded, zookeeper, postgres, redis and etcd. ZooKeeper and etcd have three servers,
# PostgreSQL and Redis one. Each rate is the median of several rounds. ZooKeeper first runs for WARM
# seconds, because Java compiles its code meanwhile. On two slow cores, set WARM=120.
#
# ROUNDS=3 DURATION=4 IN_FLIGHT=64 WARM=20 KEYS=100000 LOST=10000 RATE=200 SECONDS_PER_ROUND=60
# ONCEGATE=FILE      the program; by default the script builds it
# BEFORE=FILE        an earlier program, for `versus` and `write-back`
# BARE=FILE          the bare client of ZooKeeper; by default the script builds it
# FIRST_PORT=18080   the first of 140 ports on loopback
# ONCEGATE_PG_SERVERS, ONCEGATE_ZK_HEAP, ...   see the scripts of the servers in tests/
#
# As root on Debian it installs the programs that it needs. Fails if a request fails, or if the upstream
# runs requests too often or too rarely.

set -euo pipefail
cd "$(dirname "$0")/.."

rounds=${ROUNDS:-3} duration=${DURATION:-4} in_flight=${IN_FLIGHT:-64} keys=${KEYS:-100000}
rate=${RATE:-200} seconds_per_round=${SECONDS_PER_ROUND:-60}

. benches/stores.sh

parts=() kinds=()
for word in "$@"; do
  case $word in
  rate | latency | size | versus | write-back) parts+=("$word") ;;
  embedded | zookeeper | postgres | redis | etcd) kinds+=("$word") ;;
  *) fail "unknown part or ledger $word; see the first lines of $0" ;;
  esac
done
((${#parts[@]})) || parts=(rate)
((${#kinds[@]})) || kinds=(embedded zookeeper postgres redis etcd)

# measure CASE GATEWAYS: adds a round of this case, with the ledger in `ledger`.
measure() {
  local nonce=$((++measurements))
  through "$2" "$in_flight" fresh
  awk -v OFS='\t' -v label="$1" -v kib="$gateway_kib" -v us=$((1000000 / tick)) -v own="$gateway_ticks" \
    -v store="$store_ticks" '{ print label, $2 * 1e6 / $3, $5, $6, kib, own * us / $2, store * us / $2 }' \
    "$dir/figures" | note
}

note() { tee -a "$dir/all" | awk -F '\t' '{ printf "  %s: %.0f/s\n", $1, $2 }' >&2; }

warm_up() { [ "$1" != zookeeper ] || duration=${WARM:-20} measure warm-up 1; }

bare_zookeeper() {
  "$bare" "$(tests/servers/ensemble.sh servers)" "$in_flight" "$duration" |
    awk -v OFS='\t' '{ print "zookeeper bare", $2 * 1e6 / $3 }' | note
}

bare_postgres() {
  sql "CREATE TABLE IF NOT EXISTS bare (key bytea PRIMARY KEY, value bytea NOT NULL)" 2>/dev/null
  local seconds
  for seconds in 1 "$duration"; do
    quietly pgbench --no-vacuum --protocol prepared --client "$in_flight" --time "$seconds" \
      --file benches/compare/bare.sql -h 127.0.0.1 -p $((ONCEGATE_PG_PORT + 1)) -U postgres oncegate \
      >"$dir/figures"
  done
  awk -v OFS='\t' '$1 == "tps" { print "postgres bare", $3 }' "$dir/figures" | note
}

part_rate() {
  local kind round with_defaults=yes
  for kind in "${kinds[@]}"; do
    [ "$kind" != zookeeper ] || build_bare_client
    start_store "$kind"
    use "$kind"
    quietly "$program" ledger init --config "$config" >/dev/null
    warm_up "$kind"
  done
  for round in $(seq "$rounds"); do
    echo "round $round of $rounds" >&2
    for kind in "${kinds[@]}"; do
      use "$kind"
      measure "$kind 1" 1
      [[ $kind != postgres && $kind != zookeeper ]] || "bare_$kind"
      [ "$kind" = embedded ] || measure "$kind 3" 3
      in_flight=1 measure "$kind alone" 1
    done
  done
  destroy_servers
}

# paced CASE PORT: adds a round of payments at a steady rate.
paced() {
  local before count=$((rate * seconds_per_round))
  before=$(executed)
  python3 benches/compare/paced.py "$2" "$rate" "$count" "paced-$((++measurements))" >"$dir/figures"
  (($(executed) - before - 1 == count)) || fail "$1: the upstream did not run each of $count payments once"
  awk -v OFS='\t' -v label="$1" '{ print label, $1, $2, $3 }' "$dir/figures" | tee -a "$dir/all" >&2
}

# Prints the address of the server that has got the most requests on one connection.
busiest_server() {
  local server
  for server in 1 2 3; do
    tests/servers/ensemble.sh 4lw $server cons | sed -n "s/.*recved=\([0-9]*\).*/\1 $((ONCEGATE_ZK_PORT + server))/p"
  done | sort -n | awk 'END { print "127.0.0.1:" $2 }'
}

# paced_with_bare CASE PORT: the gateway and ZooKeeper's bare client each send half of the payments. They run at the
# same time and at the same server, because the few pauses of the servers in a round decide its 99th percentile.
paced_with_bare() {
  local rate=$((rate / 2))
  "$bare" "$(busiest_server)" "$rate" "$seconds_per_round" paced >"$dir/bare" &
  paced "$@"
  wait $!
  awk -v OFS='\t' -v label="$1 bare" '{ print label, $2 * 1e6 / $3, $5, $6 }' "$dir/bare" | tee -a "$dir/all" >&2
}

part_latency() {
  local kind round with_defaults=yes
  # As in production. The collector and the compactions of the tests stop a server for tenths of a second.
  local -x ONCEGATE_ZK_GC=${ONCEGATE_ZK_GC:-G1} ONCEGATE_ZK_HEAP=1g
  local -x ONCEGATE_ZK_CONFIG=${ONCEGATE_ZK_CONFIG:-snapCount=1000000}
  local -x ONCEGATE_ETCD_FLAGS="$ONCEGATE_ETCD_FLAGS --auto-compaction-retention 5m"
  for kind in "${kinds[@]}"; do
    [[ $kind != zookeeper ]] || build_bare_client
    start_store "$kind"
    use "$kind"
    quietly "$program" ledger init --config "$config" >/dev/null
    warm_up "$kind"
    start_gateways 1
    local send=paced warm_seconds=3
    # Java compiles its code again for the lighter load.
    [[ $kind != zookeeper ]] || send=paced_with_bare warm_seconds=${WARM:-20}
    seconds_per_round=$warm_seconds "$send" warm-up "$first_port"
    for round in $(seq "$rounds"); do
      seconds_per_round=$((seconds_per_round / 10 + 1)) paced "$kind direct" "$upstream"
      "$send" "$kind" "$first_port"
    done
    stop_gateways
    destroy_servers
  done
}

part_versus() {
  local kind round build nonce
  local -A programs=([old]=${BEFORE:?name the earlier program} [new]=$program)
  for kind in "${kinds[@]}"; do
    start_store "$kind"
    for build in old new; do
      [ "$kind" != postgres ] || sql "CREATE DATABASE $build"
      use "$kind" "$build"
      quietly "${programs[$build]}" ledger init --config "$config" >/dev/null
      program=${programs[$build]} WARM=$((${WARM:-20} / 2)) warm_up "$kind"
    done
    for round in $(seq "$rounds"); do
      for build in $( ((round % 2)) && echo old new || echo new old); do
        nonce=$((++measurements))
        use "$kind" "$build"
        program=${programs[$build]} through 1 "$in_flight" fresh
        awk -v OFS='\t' -v kind="$kind" -v build="$build" -v us=$(((gateway_ticks + store_ticks) * 1000000 / tick)) \
          '{ print kind, build, $2 * 1e6 / $3, us / $2 }' "$dir/figures" | tee -a "$dir/all" >&2
      done
    done
    destroy_servers
  done
}

# timed CASE COMMAND...: adds the time and the peak memory of a command that moves the stored keys.
timed() {
  quietly /usr/bin/time -o "$dir/time" -f '%e %M' "${@:2}" >/dev/null
  awk -v OFS='\t' -v label="$1" -v keys="$stored" '{ print label, keys / ($1 + 0.005), $1, keys, $2 }' \
    "$dir/time" | note
}

part_size() {
  local stored=0 size kind id round
  for size in small large; do
    fill "$keys"
    keys=$((10 * stored))
    for kind in "${kinds[@]}"; do
      echo "$kind with $stored keys" >&2
      start_store "$kind"
      export_template "$kind"
      timed "$kind $size import" "$program" ledger import --config "$config" <"$dir/export"
      warm_up "$kind"
      for round in $(seq "$rounds"); do measure "$kind $size" 1; done
      id=$(cat /proc/sys/kernel/random/uuid)
      timed "$kind $size export" "$program" ledger export --seal-for "$id" --config "$config"
      destroy_servers
    done
  done
}

pays() { curl -fso "$dir/answer" -H "Idempotency-Key: $1" -H 'X-Api-Key: bench' -d '{}' "127.0.0.1:$first_port/v1/charges"; }

# fail_over KIND ROUND: adds the seconds from a promotion to the next payment, and the keys that came back.
fail_over() {
  local before began restored
  start_store "$1"
  use "$1"
  quietly "$program" ledger init --config "$config" >/dev/null
  start_gateways 1
  "tests/servers/$1.sh" replicated 2
  "tests/servers/$1.sh" detach 2
  before=$(executed)
  while (($(executed) - before < ${LOST:-10000} + 100)); do
    load "$first_port" 1 "$in_flight" fresh "lost-$2-$((++measurements))" >/dev/null
  done
  "tests/servers/$1.sh" kill 1
  "tests/servers/$1.sh" promote 2
  began=$EPOCHREALTIME
  until pays "after-$2"; do ((${EPOCHREALTIME%.*} - ${began%.*} < 60)) || fail "no payment: $(cat "$dir/log-0")"; done
  restored=$(curl -fs "127.0.0.1:$((first_port + 1))/metrics" | awk '$1 == "oncegate_store_restored_keys_total" { print $2 }')
  awk -v OFS='\t' -v label="$1 failover" -v keys="$restored" -v from="$began" -v to="$EPOCHREALTIME" \
    'BEGIN { print label, keys / (to - from), to - from, keys }' | note
  stop_gateways
  destroy_servers
}

part_write-back() {
  local kind round
  for kind in "${kinds[@]}"; do
    [[ $kind == postgres || $kind == redis ]] || continue
    start_store "$kind"
    use "$kind"
    quietly "$program" ledger init --config "$config" >/dev/null
    for round in $(seq "$rounds"); do
      more='write_back: off, ' use "$kind"
      measure "$kind off" 1
      use "$kind"
      measure "$kind on" 1
      [[ -z ${BEFORE:-} ]] || program=$BEFORE measure "$kind before" 1
    done
    destroy_servers
    for round in 1 2 3; do ONCEGATE_PG_SERVERS=2 ONCEGATE_REDIS_SERVERS=2 fail_over "$kind" "$round"; done
  done
}

tests/tools/apt.sh wrk curl python3 nginx-light=nginx time=/usr/bin/time
build_gateway
start_upstream
measurements=0
for part in "${parts[@]}"; do
  : >"$dir/all"
  "part_$part"
  echo
  load="$in_flight in flight, medians of $rounds rounds of $duration s"
  [[ $part != latency ]] || load="$rate payments a second, medians of $rounds rounds of $seconds_per_round s"
  echo "$load; $(nproc) processors for everything; $("$program" --version)"
  echo
  [[ $part == versus ]] && report=versus || report=ledgers
  awk -F '\t' -v part="$part" -v kinds="${kinds[*]}" -f benches/compare/median.awk \
    -f "benches/compare/$report.awk" "$dir/all"
done
