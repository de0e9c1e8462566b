# The cases of load.sh that measure time. The gateways of both builds keep running through all rounds.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # used and set by rig.sh and load.sh

# Lets Java compile ZooKeeper's code, once for all cases.
warm_up() {
  [[ $kind == zookeeper || $kind == records ]] && [[ $warm_kind != "$kind" ]] || return 0
  local build=new distance=0
  warm_kind=$kind
  open_ledger 1
  saturate "${WARM:-20}"
  close_ledgers
}
warm_kind=''

# compare GATEWAYS COMMAND...
compare() {
  warm_up
  ROUNDS=1 take_turns 1 open_ledger "$1"
  take_turns 4 "${@:2}"
  close_ledgers
}

# expect_all NAME: notes the payments of the last clients that didn't pass.
expect_all() {
  ((got[lost] > 0)) || return 0
  remark "$kind, $1: ${got[lost]} of ${got[sent]} payments didn't pass in a round of the $build build."
  miss "$1: payments didn't pass"
}

highest_rate() {
  saturate "$duration"
  figure "keys a second from $distance ms away" "$per_second"
  figure "% of the CPU in use at that rate" "$busy_percent"
  expect_all distance
}

case_distance() {
  local distance=${DISTANCE:-30}
  compare 1 highest_rate
}

# cpu_time GATEWAYS
cpu_time() {
  local number rate=${RATE:-1500}
  for ((number = 0; number < $1; number++)); do
    start_client port=$((${ports[$build]} + 2 * number)) rate=$((rate / $1)) seconds=$((duration + 3))
  done
  # After the API's longest delay, as many payments end as begin.
  watch_load 2.2 "$duration"
  collect
  [[ $kind == embedded ]] || figure "store's CPU µs for a key, $1 × $((rate / $1)) a second" "$store_us"
  figure "gateways' CPU µs for a key, $1 × $((rate / $1)) a second" "$gateway_us"
  ((per_second * 10 >= rate * 9)) || remark "$kind, store-cpu: the $build build ran only $per_second keys a second in a round."
  expect_all store-cpu
}

case_store-cpu() {
  local count=1
  [[ $kind != postgres ]] || count=3
  compare "${GATEWAYS:-$count}" cpu_time "${GATEWAYS:-$count}"
}

added_latency() {
  local percentile rate=${RATE:-200}
  start_client rate="$rate" seconds="$duration"
  collect
  for percentile in p50 p99; do
    figure "added ms at $rate a second, $percentile" "$(awk "BEGIN { print ${got[$percentile]} / 1000 }")"
  done
  expect_all latency
}

case_latency() { compare 1 added_latency; }
