#!/usr/bin/env bash
# Sends new keys at a steady rate to a gateway with a record store. Shows that the ZooKeeper servers
# need no more memory after a while, because the answers leave for PostgreSQL. Prints a line per minute.
#
#   benches/steady.sh
#
# MINUTES=10 RATE=500 CONNECTIONS=64   RATE is the number of new keys per second
# ONCEGATE=FILE                        the program; by default the script builds it
# ONCEGATE_ZK_HEAP, ...                see tests/servers/ensemble.sh
#
# The columns: new keys since the start; nodes in ZooKeeper; their data, and the heap of a server after a
# garbage collection (needs jcmd); rows in PostgreSQL; their size with the index; the size of its log.
#
# Uses the ports 18080 to 18090 and 18160 to 18192 on loopback. Needs wrk, curl and nginx; as root on
# Debian it installs them. Fails if a request fails, if the rate is not reached, or if the nodes or the
# heap grow by more than half between the first and the second half.

set -euo pipefail
cd "$(dirname "$0")/.."

minutes=${MINUTES:-10} rate=${RATE:-500} connections=${CONNECTIONS:-64}
((minutes >= 2)) || minutes=2

. benches/gateways.sh

# heap SERVER: prints the bytes of all objects that are in use.
heap() {
  command -v jcmd >/dev/null || {
    echo 0
    return
  }
  jcmd "$(cat "$ONCEGATE_ZK_DIR/$1/pid")" GC.class_histogram >"$dir/objects"
  awk '$1 == "Total" { print $3 }' "$dir/objects"
}

# counter NAME: prints a counter of server 1.
counter() { tests/servers/ensemble.sh mntr 1 | awk -v name="$1" '$1 == name { print $2 }'; }

# Prints the columns of one line, without the minute.
sample() {
  local rows bytes log
  IFS='|' read -r rows bytes log < <(sql "SELECT (SELECT count(*) FROM oncegate.record WHERE length(key) = 32),
    (SELECT coalesce(sum(pg_total_relation_size(inhrelid)), 0) FROM pg_inherits
      WHERE inhparent = 'oncegate.record'::regclass),
    pg_wal_lsn_diff(pg_current_wal_lsn(), '$log_start')")
  echo "$(($(executed) - before)) $(counter zk_znode_count) $(counter zk_approximate_data_size)" \
    "$(heap 1) $rows $bytes $log"
}

tests/tools/apt.sh wrk curl nginx-light=nginx
build_gateway
start_servers
start_record_store
ledger="{ kind: zookeeper, zookeeper: { servers: [$servers], session_timeout: 10s }, \
records: { postgres: { hosts: [$postgres] }, overlap: 20s } }"
init_ledger
start_gateways 1
log_start=$(sql "SELECT pg_current_wal_lsn()")
before=$(executed)

wrk -t 1 -c "$connections" -d "$((minutes * 60))s" --timeout 10s -s benches/compare/load.lua \
  "http://127.0.0.1:$first_port/v1/charges" -- steady "$(date +%s)-$$" "$rate" >"$dir/load" &
load=$!
started=$SECONDS
echo "$rate new keys per second; $("$program" --version)"
printf '%6s %9s %9s %9s %9s %9s %9s %9s\n' minute keys nodes 'data MB' 'heap MB' rows 'store MB' 'log MB'
for ((minute = 1; minute <= minutes; minute++)); do
  # The last line comes before the load ends.
  sleep $((started + 60 * minute - SECONDS - 5))
  sample | tee -a "$dir/samples" | awk -v minute="$minute" '{ printf "%6d %9d %9d %9.1f %9.1f %9d %9.1f %9.1f\n",
    minute, $1, $2, $3 / 1e6, $4 / 1e6, $5, $6 / 1e6, $7 / 1e6 }'
done
wait "$load"

read -r _ requests _ errors p50 p99 < <(grep '^figures' "$dir/load")
echo "p50 $p50 µs, p99 $p99 µs"
[ "$errors" = 0 ] || {
  cat "$dir"/log* >&2
  fail "$errors requests failed"
}
((requests >= rate * minutes * 57)) || fail "only $requests requests were sent; lower RATE"
awk -v half=$((minutes / 2)) '
  NR <= half { if ($2 > nodes) nodes = $2; if ($4 > heap) heap = $4 }
  NR > half { if ($2 > later_nodes) later_nodes = $2; if ($4 > later_heap) later_heap = $4 }
  END {
    grows = later_nodes > nodes * 1.5 || later_heap > heap * 1.5
    print grows ? "nodes or heap grow" : "nodes and heap stay flat"
    exit grows
  }' "$dir/samples"
