# The cases of load.sh that meet the gateway's limits. Each round has a new gateway.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # used and set by rig.sh and load.sh

# The default of both `limits.max_in_flight` and `listen.max_connections`.
default_limit=10000
# Payments per second that fill the gateway.
fill_rate=2500

# effective SETTING: prints that limit of the gateway, which lowers it if it may open too few files.
effective() {
  local lowered
  lowered=$(grep -F "$1" "$dir/log-$build-0" | sed -En 's/.*effective[^0-9]+([0-9]+).*/\1/p')
  [[ -z $lowered ]] ||
    remark "This machine's limit of $(ulimit -Hn) open files lowers \`$1\` to $lowered for the $build build."
  echo "${lowered:-$default_limit}"
}

resident_kib() { awk '$1 == "VmRSS:" { print $2 }' "/proc/${pids[$build]}/status"; }

# Waits until the API has got no payment for a second.
await_plateau() {
  local before=-1
  ask_api
  while ((executions != before)); do
    before=$executions
    sleep 1
    ask_api
  done
}

# flight CALLERS NAME: the API holds all payments, so those that reach it are in flight together.
flight() {
  local empty limit
  open_ledger 1
  empty=$(resident_kib) limit=$(effective limits.max_in_flight)
  start_client callers="$1" hold=1 rate=$fill_rate total="$limit" seconds=20
  await_plateau
  ((running > 0)) || fail "no payment ran: $(tail -n 5 "$dir/refusals")"
  figure "payments in flight, $2" "$running"
  figure "KiB for each, $2" "$(awk "BEGIN { print ($(resident_kib) - $empty) / $running }")"
  ((running < limit || limit == default_limit)) ||
    remark "With $2, the $build build was stopped by the limit of open files, and not by one of its own."
  ask_api release
  collect
  ((got[failed] + got[hung] == 0)) || miss "$((got[failed] + got[hung])) payments in flight got neither 200 nor 503"
  close_ledgers
}

case_flight() {
  take_turns 1 flight 1 "one caller"
  take_turns 1 flight 100 "100 callers"
}

# flood CALLERS NAME: the API holds the flood's payments, so that they take all the room that they can get.
flood() {
  local seconds=$((default_limit / fill_rate + duration))
  open_ledger 1
  start_client callers="$1" hold=1 rate=$fill_rate seconds="$seconds" patience=15
  start_client callers=1 first_caller="$1" rate=100 seconds="$seconds"
  collect "$client_count"
  figure "flood of $2, % of another caller's payments that pass" $((100 * got[passed] / got[sent]))
  ((got[lost] == 0)) || miss "during a flood of $2, another caller lost ${got[lost]} payments"
  ask_api release
  collect
  figure "flood of $2, its payments in flight" "${got[passed]}"
  figure "flood of $2, its 503s" "${got[refused]}"
  ((got[refused] > 0)) || miss "a flood of $2 got no 503"
  ((got[failed] + got[hung] == 0)) || miss "$((got[failed] + got[hung])) payments of a flood got neither 200 nor 503"
  close_ledgers
}

case_flood() {
  take_turns 1 flood 1 "one caller"
  take_turns 1 flood 3 "three callers"
}

# Each idle connection has carried one payment. The new clients give up before `listen.header_timeout`
# can make room for them.
connections() {
  local idle
  open_ledger 1
  start_client reuse=0 total="$(effective listen.max_connections)" rate=$((4 * fill_rate)) in_flight=500 \
    min_ms=0 max_ms=0 seconds=20 stay=60
  idle=$client_count
  while [[ ! -s $dir/report-$idle ]] && kill -0 "${clients[idle]}"; do sleep 0.1; done
  figure "idle connections" "$(metric oncegate_connections)"
  start_client reuse=0 total=200 rate=400 seconds=5 min_ms=300 max_ms=300 patience=2
  collect "$client_count"
  figure "of 200 new clients, those with a response in 2 s" $((got[passed] + got[refused]))
  ((got[lost] == 0)) || miss "${got[lost]} new clients could not pay beside idle connections"
  kill "${clients[idle]}"
  collect
  close_ledgers
}

case_connections() { take_turns 1 connections; }
