#!/usr/bin/env bash
# Compares a gateway with Apache Curator's lock, on the same three ZooKeeper servers. Payments and responses
# are 1 KB of JSON, and the API responds at once. Prints three ratios, and the figures behind them.
#
#   benches/curator.sh                             takes about 5 minutes, or 7 with BEFORE
#   WARM=3 ROUNDS=2 DURATION=1 benches/curator.sh  only shows that it works
#
# One Java client sends the payments of all sides:
#
# direct    to the API, without protection
# curator   to the API, under Curator's lock; see curator/CuratorSender.java
# init      through a gateway with the file that `oncegate init --production` writes
# plain     through a gateway with the file of the other benchmarks, compare/oncegate.yaml
#
# The first rounds measure the rate and the CPU time with IN_FLIGHT payments at once. The later ones measure the
# latency at RATE payments a second. Every other round reverses the order of the sides, so choose an even number.
#
# The file of `init` writes an access log, encrypts responses, compares bodies as JSON, stores each payment's order
# and amount, and opens a new connection to the API for each payment. With Curator, the client takes an
# InterProcessMutex for the key, looks for a record, calls the API, stores the response and releases the lock. The
# servers take no snapshots during the run.
#
# Each figure is the median of the rounds, and the brackets have the lowest and the highest ratio. The added
# latency is a side's median, minus that of the direct calls. On two shared cores, the ratios can differ by a third
# between runs.
#
# ROUNDS=6 DURATION=4 IN_FLIGHT=64 RATE=50
# WARM=120           the seconds in which Java first compiles the code of the servers and the client
# SESSIONS=2         Curator's sessions with ZooKeeper; a gateway has two
# ONCEGATE=FILE      the program; by default the script builds it
# BEFORE=FILE        an earlier program, which gets the sides `old-plain` and, with its own `init`, `old-init`
# FIRST_PORT=18080   the first of 140 ports on loopback
# ONCEGATE_ZK_HEAP=4g, ONCEGATE_ZK_CLASSPATH, ...   see tests/servers/ensemble.sh; the default is ZooKeeper 3.9
#
# As root on Debian it installs the programs that it needs. After each round of a protected side, the client
# retries each 100th payment. Fails if a response is not a 2xx, if a retry gets another body than the first
# request, or if the API doesn't run each payment exactly once.

set -euo pipefail
cd "$(dirname "$0")/.."

rounds=${ROUNDS:-6} duration=${DURATION:-4} in_flight=${IN_FLIGHT:-64} rate=${RATE:-50} warm=${WARM:-120}
sessions=${SESSIONS:-2}

. benches/load/rig.sh

(($# == 0)) || fail "it takes no arguments; see the first lines of $0"
for number in "$rounds" "$duration" "$in_flight" "$rate" "$warm" "$sessions"; do
  [[ $number =~ ^[1-9][0-9]{0,3}$ ]] || fail "ROUNDS, DURATION, IN_FLIGHT, RATE, WARM and SESSIONS must be from 1 to 9999"
done
[[ -z ${BEFORE:-} || -x $BEFORE ]] || fail "$BEFORE does not exist"

# The file of `init` would take its addresses from these.
unset LISTEN ADMIN

# A snapshot has the keys of all sides, but would slow down only the side that is running. So the servers take none.
export ONCEGATE_ZK_CONFIG=${ONCEGATE_ZK_CONFIG:-$'snapCount=100000000\nsnapSizeLimitInKb=100000000'}

declare -A port_of=([direct]=$upstream [curator]=$upstream) pid_of=()

# === The sides ===

# write_init_file PROGRAM FILE PORT
write_init_file() {
  local heap=${ONCEGATE_ZK_HEAP/g/GiB} root
  quietly "$1" init --production --config "$2" --recipe keys --path /v1/charges --caller X-Api-Key \
    --order /order_id --amount /amount --upstream "http://127.0.0.1:$upstream" --listen "$3" --admin $(($3 + 1)) \
    --ledger zookeeper --store "$servers" --heap "${heap/m/MiB}" </dev/null >/dev/null
  # The gateways share the servers, so each needs its own root.
  root=/$(basename "$2" .yaml)
  sed -i -E "s|^( *root:) [^ ]+|\1 $root|" "$2"
}

# start_side SIDE PROGRAM: starts a gateway with a ledger of its own. It runs until the end.
start_side() {
  local side=$1 port=$((first_port + 2 * ${#gateways[@]})) config
  if [[ $side == *init ]]; then
    # Its secrets go into the same folder.
    mkdir "$dir/$side"
    config=$dir/$side/$side.yaml
    write_init_file "$2" "$config" "$port"
  else
    first_port=$port use zookeeper "$side"
  fi
  quietly "$2" ledger init --config "$config" >/dev/null
  "$2" serve --config "$config" >"$dir/$side.log" 2>&1 &
  gateways+=($!)
  port_of[$side]=$port pid_of[$side]=$!
  curl -fso "$dir/answer" --retry 60 --retry-delay 1 --retry-connrefused "127.0.0.1:$((port + 1))/readyz" ||
    fail "the gateway of $side is not ready: $(cat "$dir/$side.log")"
}

start_java() {
  local class_path
  mkdir "$dir/classes"
  class_path=$(benches/curator/build.sh "$dir/classes")
  coproc java {
    exec java -Xms512m -Xmx512m -XX:+UseG1GC -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$class_path" \
      Client "$servers" "$sessions" benches/curator/payment.json "$in_flight" 2>"$dir/client.log"
  }
  client_pid=$!
  clients+=("$client_pid")
  # Bash closes its own descriptors as soon as the client ends.
  exec {from_client}<&"${java[0]}" {to_client}>&"${java[1]}"
}

# === Measuring ===

# ask_client COMMAND VARIABLE...: reads the client's numbers into the variables. See curator/Client.java.
ask_client() {
  # In a subshell, because a write to an ended client would end this script without a word.
  (echo "$1" >&"$to_client") && read -ru "$from_client" "${@:2}" && return
  fail "$side: the client failed: $(tail -n 60 "$dir/client.log" | grep -v $'^\t')"
}

# Prints the CPU time of the side's gateway, of the servers and of the client, in clock ticks.
cpu_ticks() { echo "$(ticks "${pid_of[$side]:-}") $(ticks_of_store) $(ticks "$client_pid")"; }

# check_runs PAYMENTS: retries some of the last payments, and checks that the API has run each payment once.
check_runs() {
  local expected=$((executions + $1)) retries=0 replays=0
  [[ $side == direct ]] || ask_client retry retries replays
  ask_api
  ((executions == expected && repeated == 0)) ||
    fail "$side: the API ran $(($1 + executions - expected)) times for $1 payments and $retries retries"
  ((replays == retries)) || fail "$side: only $replays of $retries retries got their first response"
  all_retries=$((all_retries + retries))
}

# measure PART SIDE RATE SECONDS: adds a round to the file `rounds`. See curator/report.awk.
measure() {
  local side=$2 sender=http before after payments elapsed p50 p99
  [[ $side != curator ]] || sender=curator
  before=$(cpu_ticks)
  ask_client "$sender ${port_of[$side]} $3 $4" payments elapsed p50 p99
  after=$(cpu_ticks)
  check_runs "$payments"
  echo "$1 $side $payments $elapsed $p50 $p99 $before $after" >>"$dir/rounds"
  echo "  $SECONDS s, $1, $side: $((payments * 1000000 / elapsed))/s, median $p50 µs" >&2
}

# warm_sides RATE SECONDS SIDE...: shares the seconds among the sides, in turns of at most DURATION.
warm_sides() {
  local sides=("${@:3}") end=$((SECONDS + $2)) seconds side
  seconds=$(($2 / ${#sides[@]}))
  seconds=$((seconds < 1 ? 1 : seconds > duration ? duration : seconds))
  while true; do
    for side in "${sides[@]}"; do measure warm-up "$side" "$1" "$seconds"; done
    ((SECONDS + seconds * ${#sides[@]} / 2 < end)) || break
  done
}

# alternate PART RATE SIDE...
alternate() {
  local sides=("${@:3}") round
  for ((round = 1; round <= rounds; round++)); do
    for side in "${sides[@]}"; do measure "$1" "$side" "$2" "$duration"; done
    mapfile -t sides < <(printf '%s\n' "${sides[@]}" | tac)
  done
}

# === The run ===

trap clean_up_rig EXIT
tests/tools/apt.sh curl
ONCEGATE_ZK_CLASSPATH=${ONCEGATE_ZK_CLASSPATH-$(tests/servers/zookeeper-3.9.sh)}
export ONCEGATE_ZK_CLASSPATH
build_gateway
start_api --body benches/curator/response.json
start_store zookeeper
servers=$(tests/servers/ensemble.sh servers)

start_side init "$program"
start_side plain "$program"
rate_sides=(curator init plain) latency_sides=(direct curator init)
if [[ -n ${BEFORE:-} ]]; then
  start_side old-init "$BEFORE"
  start_side old-plain "$BEFORE"
  rate_sides=(plain init curator old-init old-plain) latency_sides=(direct init curator old-init)
fi
start_java

executions=0 all_retries=0
warm_sides 0 "$warm" "${rate_sides[@]}"
alternate rate 0 "${rate_sides[@]}"
# Java compiles some code again for the lighter load.
warm_sides "$rate" $((warm / 8)) "${latency_sides[@]}"
alternate latency "$rate" "${latency_sides[@]}"
# A program that counts for packaging/build.sh writes its profile only at a clean stop.
stop_gateways

echo
echo "$("$program" --version); $(nproc) processors for everything; $rounds rounds of $duration s, after $warm s of warming"
echo "The API ran each of $executions payments once, and none of $all_retries retries."
awk -v in_flight="$in_flight" -v rate="$rate" -v tick_us=$((1000000 / tick)) \
  -f benches/compare/median.awk -f benches/curator/report.awk "$dir/rounds"
