#!/usr/bin/env bash
# Measures what `store_key: always`, `keys find` and `keys list` cost, with three encrypted references on each key.
#
#   benches/search.sh                  all five ledgers
#   benches/search.sh redis records    some of them. `records` is ZooKeeper with a record store.
#   ONLY=list benches/search.sh        only the table of `keys list`
#
# It prints a row for each ledger. Rates are the medians of ROUNDS rounds, and so are the last two columns.
#
# always/true    new keys per second with `store_key: always`, divided by those with `true`. The two take turns.
# search/export  the time of a search through all keys, divided by that of their export
# memory         how much the gateway's memory grows during a search
# beside/alone   new keys per second while searches run without a pause, divided by those without any
# recent/search  when an order appears that a hundredth of the keys has followed, divided by the time of that search
# now/before     the time of that search, divided by its time with BEFORE. The two take turns.
#
# A second table is about `keys list`. Its figures are medians, too, except for the memory.
#
# json, csv, table, 5xx  the time of a list of all keys, or of one with `--status 5xx`, divided by that of a search
# memory                 the highest peak of the command in any of these
# beside/alone           as above, while lists run without a pause. DURATION=0 leaves it out, with ONLY=list.
#
# An import fills the ledger with KEYS keys. The rounds of `beside/alone` add more.
#
# KEYS=100000 ROUNDS=3 DURATION=3 IN_FLIGHT=64 WARM=20
# ONCEGATE=FILE      the program; by default the script builds it
# BEFORE=FILE        an earlier build, for `now/before`
# FIRST_PORT=18080   the first of 140 ports on loopback
#
# As root on Debian it installs the programs that it needs. Fails if a request fails, if a search is
# incomplete or misses its key, or if a list lacks a key.

set -euo pipefail
cd "$(dirname "$0")/.."

rounds=${ROUNDS:-3} duration=${DURATION:-3} in_flight=${IN_FLIGHT:-64} keys=${KEYS:-100000}

# With a million keys, the serial collector pauses for longer than a client waits.
export ONCEGATE_ZK_GC=${ONCEGATE_ZK_GC:-G1}

. benches/stores.sh

names=("$@")
((${#names[@]})) || names=(embedded zookeeper postgres redis etcd)
for name in "${names[@]}"; do
  [[ $name =~ ^(embedded|zookeeper|records|postgres|redis|etcd)$ ]] || fail "unknown ledger $name"
done

only=${ONLY:-}
[[ $only =~ ^(list)?$ ]] || fail "ONLY can only be list"

top='\nkey_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c'
admin=http://127.0.0.1:$((first_port + 1))

# store_key VALUE: sets the rules of the next gateway.
store_key() { rules="store_key: $1\\n      references: { order: /to, amount: /amount, currency: /currency }"; }

# note CASE VALUE: adds a round of the present ledger.
note() { printf '%s %s\t%s\n' "$name" "$1" "$2" | tee -a "$dir/all" >&2; }

rate() { awk '{ print $2 * 1e6 / $3 }' "$dir/figures"; }
since() { awk -v from="$1" -v to="$EPOCHREALTIME" 'BEGIN { print to - from }'; }
kib() { awk -v field="$1:" '$1 == field { print $2 }' "/proc/${gateways[0]}/status"; }

# in_turns ROUND ONE OTHER: each comes first in every other round.
in_turns() { (($1 % 2)) && echo "$2 $3" || echo "$3 $2"; }

# with_records DATABASE: lets the next ledger have its record store there, if it needs one.
with_records() {
  [ "$name" = records ] || return 0
  tests/servers/postgres.sh sql 1 "$("$program" records schema)" "$1" >/dev/null
  more="records: { postgres: { hosts: [$(tests/servers/postgres.sh servers)], database: $1 }, overlap: 24s }, "
}

# Has a ledger of its own, so that all keys of the search have names.
measure_new_keys() {
  local round value nonce=warm
  [[ $name != postgres && $name != records ]] || sql "CREATE DATABASE rates"
  with_records rates
  use "$kind" rates
  quietly "$program" ledger init --config "$config" >/dev/null
  [ "$kind" != zookeeper ] || duration=${WARM:-20} through 1 "$in_flight" fresh
  for round in $(seq "$rounds"); do
    for value in $(in_turns "$round" true always); do
      nonce=$value-$round
      store_key "$value"
      through 1 "$in_flight" fresh
      note "$value" "$(rate)"
    done
  done
  store_key always
}

measure_payments() {
  local round case searches=''
  start_gateways 1
  load "$first_port" 1 "$in_flight" fresh warm >/dev/null
  for round in $(seq "$rounds"); do
    for case in $(in_turns "$round" alone beside); do
      if [ "$case" = beside ]; then
        # curl sends one request for each number.
        curl -fsN --json '{"text": "order-1234"}' "$admin/api/v1/keys/find?[1-10000]" >"$dir/searches" &
        searches=$!
      fi
      load "$first_port" "$duration" "$in_flight" fresh "$case-$round" >"$dir/figures"
      stop "$searches"
      searches=''
      awk '{ exit $4 > 0 }' "$dir/figures" || fail "requests failed: $(cat "$dir/log-0")"
      [ "$case" = alone ] || grep -q '"seen":[1-9]' "$dir/searches" || fail "no search advanced beside the payments"
      note "$case" "$(rate)"
    done
  done
  stop_gateways
}

measure_search() {
  local before began
  start_gateways 1
  before=$(kib VmRSS)
  # Resets the peak.
  echo 5 >"/proc/${gateways[0]}/clear_refs"
  began=$EPOCHREALTIME
  quietly "$program" keys find order-1234 --json --admin "$admin" >"$dir/found"
  note search "$(since "$began")"
  jq -e '.complete and .paid == 1' "$dir/found" >/dev/null || fail "wrong result: $(cat "$dir/found")"
  note memory $(($(kib VmHWM) - before))
  note keys "$(jq .seen "$dir/found")"
  stop_gateways
  began=$EPOCHREALTIME
  quietly "$program" ledger export --seal-for "$(cat /proc/sys/kernel/random/uuid)" --config "$config" >/dev/null
  note export "$(since "$began")"
}

# Pays an order, and then a hundredth of the keys.
pay_recent_order() {
  start_gateways 1
  awk -v last=$((keys / 100)) -v url="127.0.0.1:$first_port/v1/charges" 'BEGIN {
    for (key = 0; key <= last; key++) {
      if (key > 0) print "next"
      printf "url = %s\nheader = \"Idempotency-Key: recent-%d\"\nheader = \"X-Api-Key: bench\"\n", url, key
      printf "fail\njson = {\"to\":\"order-recent-%d\"}\n", key
    }
  }' | curl -s --fail-early --config - >/dev/null || fail "a recent payment failed: $(cat "$dir/log-0")"
  stop_gateways
}

# search_recent_order CASE
search_recent_order() {
  local began line matches=0
  start_gateways 1
  began=$EPOCHREALTIME
  while read -r line; do
    case $line in
    '{"match"'*) note "$1-found" "$(since "$began")" && matches=$((matches + 1)) ;;
    '{"end"'*) note "$1" "$(since "$began")" && echo "$line" >"$dir/end" ;;
    esac
  done < <(curl -fsN --json '{"text": "order-recent-0"}' "$admin/api/v1/keys/find")
  { ((matches == 1)) && jq -e .end.complete "$dir/end" >/dev/null; } || fail "wrong result: $(cat "$dir/end")"
  stop_gateways
}

measure_recent_order() {
  local round case
  pay_recent_order
  for round in $(seq "$rounds"); do
    for case in $(in_turns "$round" before now); do
      if [ "$case" = now ]; then
        search_recent_order now
      elif [ -n "${BEFORE:-}" ]; then
        program=$BEFORE search_recent_order before
      fi
    done
  done
}

# time_list CASE KEYS PATTERN OPTION...: the output must have one line with the pattern for each of the keys.
time_list() {
  local case=$1 wanted=$2 pattern=$3 began=$EPOCHREALTIME listed
  shift 3
  quietly /usr/bin/time -f %M -o "$dir/peak" "$program" keys list --limit "$list_limit" --admin "$admin" "$@" >"$dir/list"
  note "list-$case" "$(since "$began")"
  note list-memory "$(cat "$dir/peak")"
  listed=$(grep -c "$pattern" "$dir/list" || true)
  ((listed == wanted)) || fail "the list $case has $listed keys instead of $wanted"
  rm "$dir/list"
}

time_lists() {
  local began=$EPOCHREALTIME seen
  quietly "$program" keys find order-1234 --json --admin "$admin" >"$dir/found"
  note list-search "$(since "$began")"
  seen=$(jq -e 'select(.complete).seen' "$dir/found") || fail "wrong result: $(cat "$dir/found")"
  note list-keys "$seen"
  list_limit=$((seen + 1))
  time_list json "$seen" '"fencing_token"' --json
  time_list csv "$seen" ,completed, --csv
  time_list table "$seen" ^completed
  time_list 5xx 0 ^completed --status 5xx
}

# Runs until the file `enough` exists, and then finishes its list.
list_without_a_pause() {
  until [ -e "$dir/enough" ]; do
    quietly "$program" keys list --limit "$list_limit" --json --admin "$admin" >/dev/null
  done
}

measure_payments_beside_lists() {
  local round case lists
  load "$first_port" 1 "$in_flight" fresh list-warm >/dev/null
  for round in $(seq "$rounds"); do
    for case in $(in_turns "$round" alone beside); do
      rm -f "$dir/enough"
      if [ "$case" = beside ]; then
        list_without_a_pause &
        lists=$!
      fi
      load "$first_port" "$duration" "$in_flight" fresh "list-$case-$round" >"$dir/figures"
      touch "$dir/enough"
      [ "$case" = alone ] || wait "$lists"
      awk '{ exit $4 > 0 }' "$dir/figures" || fail "requests failed: $(cat "$dir/log-0")"
      note "list-$case" "$(rate)"
    done
  done
}

measure_lists() {
  local round
  start_gateways 1
  # Otherwise the first search would warm the servers for the lists, and make them look fast.
  quietly "$program" keys find order-1234 --admin "$admin" >/dev/null
  for round in $(seq "$rounds"); do time_lists; done
  ((duration == 0)) || measure_payments_beside_lists
  stop_gateways
}

tests/tools/apt.sh wrk curl jq nginx-light=nginx time=/usr/bin/time
build_gateway
start_upstream
store_key always
use embedded template
init_ledger
start_gateways 1
curl -fso "$dir/answer" -H 'Idempotency-Key: wanted' -H 'X-Api-Key: bench' --json '{"to": "order-1234"}' \
  "127.0.0.1:$first_port/v1/charges"
stop_gateways
stored=0
fill "$keys"

for name in "${names[@]}"; do
  kind=${name/records/zookeeper} more=''
  start_store "$kind"
  [ "$name" != records ] || start_store postgres
  [ -n "$only" ] || measure_new_keys
  with_records oncegate
  export_template "$kind"
  quietly "$program" ledger import --config "$config" <"$dir/export" >/dev/null
  measure_lists
  if [ -z "$only" ]; then
    measure_payments
    measure_recent_order
    measure_search
  fi
  destroy_servers
  rm -f "$dir/rates.redb"
done

echo
echo "$in_flight in flight, medians of $rounds rounds of $duration s; $(nproc) processors for everything; $("$program" --version)"
echo
table() {
  awk -F '\t' -v names="${names[*]}" -f benches/compare/median.awk -f benches/compare/by-ledger.awk \
    -f "benches/compare/$1.awk" "$dir/all"
}
if [ -z "$only" ]; then
  table search
  echo
fi
table list
