# Runs gateways, their servers and an upstream, and measures them. For ensemble.sh, steady.sh and
# stores.sh.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # used and set by those who source it

. benches/tools.sh

first_port=${FIRST_PORT:-18080}
upstream=$((first_port + 10))
export ONCEGATE_PG_PORT=$((first_port + 110)) ONCEGATE_REDIS_PORT=$((first_port + 120))
export ONCEGATE_ETCD_PORT=$((first_port + 130))
export ONCEGATE_ZK_PORT=$((first_port + 80)) ONCEGATE_ZK_TICK=${ONCEGATE_ZK_TICK:-2000}
export ONCEGATE_ZK_TIER=${ONCEGATE_ZK_TIER:-4} ONCEGATE_ZK_HEAP=${ONCEGATE_ZK_HEAP:-512m}

# The processes that this script has started.
upstream_pid='' gateways=() ledger=''
# The folder in `dir` with the servers of the ledger.
store=''
stop_gateways() {
  local pid
  for pid in "${gateways[@]}"; do stop "$pid"; done
  gateways=()
}
destroy_servers() {
  local script
  for script in ensemble postgres redis etcd; do
    [ ! -d "$dir/$script" ] || "tests/servers/$script.sh" destroy
  done
}
clean_up() {
  stop_gateways
  stop "$upstream_pid"
  [ -n "$dir" ] || return 0
  destroy_servers
  rm -rf "$dir"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

# filled PORT FILE: fills in a configuration file for the gateway at this port, and prints its path.
# If `with_defaults` is set, the file loses the settings that make a gateway comparable with nginx.
filled() {
  sed -E -e "${with_defaults:+/^ *(keyed_connections|circuit_breaker|in_progress|log):/d}" \
    -e "s|@ONCEGATE@|$1|; s|@ADMIN@|$(($1 + 1))|; s|@UPSTREAM@|$upstream|; s|@DIR@|$dir|" \
    -e "/@ONCEGATE_TLS@/d; s|@LEDGER@|$ledger|; s|# @RULES@|${rules:-}|" "benches/compare/$2" >"$dir/$1-$2"
  echo "$dir/$1-$2"
}

# Creates the ledger in `ledger`, unless it exists.
init_ledger() { quietly "$program" ledger init --config "$(filled "$first_port" oncegate.yaml)" >/dev/null; }

# start_gateways NUMBER: starts gateways with the ledger in `ledger`.
start_gateways() {
  local number port
  for ((number = 0; number < $1; number++)); do
    port=$((first_port + 2 * number))
    "$program" serve --config "$(filled "$port" oncegate.yaml)" >"$dir/log-$number" 2>&1 &
    gateways+=($!)
    await $! "$port"
  done
  for ((number = 0; number < $1; number++)); do
    curl -fso "$dir/answer" --retry 60 --retry-delay 1 "127.0.0.1:$((first_port + 2 * number + 1))/readyz" ||
      fail "a gateway is not ready: $(cat "$dir/log-$number")"
  done
}

# Makes `dir`, which also holds the data of the servers.
make_dir() {
  dir=$(mktemp -d "${TMPDIR:-/tmp}/oncegate-bench.XXXXXX")
  # PostgreSQL has a user of its own.
  chmod 755 "$dir"
  export ONCEGATE_ZK_DIR=$dir/ensemble ONCEGATE_PG_DIR=$dir/postgres
  export ONCEGATE_REDIS_DIR=$dir/redis ONCEGATE_ETCD_DIR=$dir/etcd
}

# Makes `dir`, and starts the upstream.
start_upstream() {
  make_dir
  nginx -e stderr -c "$(filled "$first_port" upstream.conf)" 2>"$dir/log" &
  upstream_pid=$!
  await "$upstream_pid" "$upstream"
}

# Starts the upstream and the ensemble. Sets `servers` to the addresses of the ensemble.
start_servers() {
  start_upstream
  tests/servers/ensemble.sh start
  servers=$(tests/servers/ensemble.sh servers)
}

sql() { tests/servers/postgres.sh sql 1 "$1" oncegate; }

# Starts PostgreSQL. Sets `postgres` to its address.
start_record_store() {
  tests/servers/postgres.sh start
  tests/servers/postgres.sh sql 1 "CREATE DATABASE oncegate"
  sql "$("$program" records schema)"
  postgres=$(tests/servers/postgres.sh servers)
}

# load PORT SECONDS CONNECTIONS MODE NONCE: sends requests and prints the figures.
load() {
  wrk -t 1 -c "$3" -d "$2s" --timeout 10s -s benches/compare/load.lua \
    "http://127.0.0.1:$1/v1/charges" -- "$4" "$5" 0 | grep '^figures'
}

# Prints the processor time of the ledger's servers.
ticks_of_store() {
  local file sum=0
  for file in "$dir/$store"/[0-9]/{pid,postmaster.pid}; do
    [ ! -f "$file" ] || sum=$((sum + $(ticks "$(head -n 1 "$file")")))
  done
  echo "$sum"
}

# Sets `bare` to BARE, or builds ZooKeeper's bare client.
build_bare_client() {
  bare=${BARE:-$(cargo bench --locked --no-run --bench bare --message-format json 2>/dev/null |
    sed -n 's/.*"executable":"\([^"]*\/bare-[^"]*\)".*/\1/p')}
  [ -x "$bare" ] || fail "the bare client $bare does not exist"
}

# through NUMBER CONNECTIONS MODE: measures NUMBER gateways, with CONNECTIONS in total, for `duration`
# seconds. Their keys begin with `nonce`. Writes the file `figures`, and sets `gateway_kib` to the peak
# memory of the first, `gateway_ticks` to its processor time, and `store_ticks` to that of the servers.
through() {
  local number=$1 connections=$2 mode=$3 which pids=() before ran requests errors least most
  start_gateways "$number"
  # wrk leaves a request behind on each connection, which slow servers let run seconds later. So the count
  # begins before the warm-up, and ends when the gateways have stopped.
  before=$(executed)
  for ((which = 0; which < number; which++)); do
    load $((first_port + 2 * which)) 1 $((connections / number)) "$mode" "$nonce-warm-$which" >"$dir/warm-$which" &
    pids+=($!)
  done
  wait "${pids[@]}"
  pids=()
  # A pause for the last requests, so that they take no measured time.
  sleep 0.5
  gateway_ticks=$(ticks "${gateways[0]}") store_ticks=$(ticks_of_store)
  for ((which = 0; which < number; which++)); do
    load $((first_port + 2 * which)) "$duration" $((connections / number)) "$mode" \
      "$nonce-$which" >"$dir/figures-$which" &
    pids+=($!)
  done
  wait "${pids[@]}"
  gateway_ticks=$(($(ticks "${gateways[0]}") - gateway_ticks)) store_ticks=$(($(ticks_of_store) - store_ticks))
  gateway_kib=$(awk '$1 == "VmHWM:" { print $2 }' "/proc/${gateways[0]}/status")
  stop_gateways
  ran=$(($(executed) - before - 1))
  awk '{ n += $2; us = $3 > us ? $3 : us; bad += $4; p50 += $5; p99 = $6 > p99 ? $6 : p99 }
    END { print "figures", n, us, bad, p50 / NR, p99 }' "$dir"/figures-? >"$dir/figures"
  read -r requests errors < <(awk '{ n += $2; bad += $4 } END { print n, bad }' "$dir"/{warm,figures}-?)
  rm "$dir"/{warm,figures}-?
  [ "$errors" = 0 ] || {
    cat "$dir"/log* >&2
    fail "$errors requests failed"
  }
  least=$requests most=$((requests + 2 * connections))
  if [ "$mode" = hot ]; then
    # There are 50 hot keys per second.
    least=$((requests - (requests + 2 * connections) / 10))
    most=$((least + 4 * connections + 50 * (duration + 3)))
  fi
  if [ "$ran" -lt "$least" ] || [ "$ran" -gt "$most" ]; then
    fail "the upstream ran $ran times for $requests requests, instead of $least to $most times"
  fi
}
