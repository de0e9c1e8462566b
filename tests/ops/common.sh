# Starts ZooKeeper, two gateways and the sample API, for the scripts in this folder.
# ONCEGATE_PROGRAM names a binary to use instead of building one.
# shellcheck shell=bash disable=SC2034 # Those scripts use the variables.

# shellcheck source=tests/servers/ports.sh
. tests/servers/ports.sh

rules=$PWD/charts/oncegate/rules/oncegate.yaml
patience=60 # seconds, of every wait

pids=()
work=$(mktemp -d "${TMPDIR:-/tmp}/oncegate-ops.XXXXXX")

finish() {
  ((${#pids[@]} == 0)) || kill "${pids[@]}" 2>/dev/null || true
  wait
  [[ -z ${ONCEGATE_ZK_DIR:-} ]] || tests/servers/ensemble.sh destroy
  [[ -z ${third:-} ]] || tests/servers/postgres.sh destroy
  rm -rf "$work"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

fail() {
  echo "ops: $*" >&2
  exit 1
}

# until_true WHAT COMMAND...: repeats the command until it succeeds, for up to `patience` seconds.
until_true() {
  local what=$1 end=$((SECONDS + patience))
  shift
  until "$@"; do
    ((SECONDS < end)) || fail "$what: not within $patience s"
    sleep 0.2
  done
}

# background NAME COMMAND...: starts the command. Its output goes to NAME.log.
background() {
  local name=$1
  shift
  "$@" >"$work/$name.log" 2>&1 &
  pids+=($!)
}

answers() { curl -sf -o /dev/null --max-time 2 "$1"; }

# post PORT KEY [HEADER [ROUTE]]: sends a charge and prints the status. Retries must name the same host.
post() {
  curl -s -o /dev/null -w '%{http_code}\n' --max-time 20 "http://127.0.0.1:$1/v1/${4:-charges}" \
    -H 'Host: api.test' -H 'X-Api-Key: shop-1' -H "Idempotency-Key: $2" -H "${3:-X-Demo: none}" \
    -d '{"amount": 5, "currency": "eur"}'
}

# hasten FACTOR FILE: prints the alert rules with all their minutes and seconds divided by the factor.
hasten() {
  FACTOR=$1 perl -pe 's{(\[|offset |for: )(\d+)([ms])\b}{$1 . int($2 * ($3 eq "m" ? 60 : 1) / $ENV{FACTOR}) . "s"}ge' "$2"
}

# Chooses all ports, starts the servers, and writes gateway.yaml.
start_zookeeper() {
  reserve_ports ONCEGATE_ZK_PORT
  base=$ONCEGATE_ZK_PORT
  ONCEGATE_ZK_DIR=$(mktemp -d "$work/zookeeper.XXXXXX")
  export ONCEGATE_ZK_DIR ONCEGATE_ZK_PORT
  first=$((base + 80)) second=$((base + 81)) prometheus=$((base + 90))
  api=$((base + 82))
  program=${ONCEGATE_PROGRAM:-}
  if [[ -z $program ]]; then
    program=$(cargo metadata --format-version 1 --no-deps --locked | jq -r .target_directory)/debug/oncegate
    # The same build as in the step `test` of .ci/run.
    cargo test --locked --no-run --quiet --test config
  fi
  tests/servers/ensemble.sh start
  sed "s/22181/$((base + 1))/; s/22182/$((base + 2))/; s/22183/$((base + 3))/" \
    config/local-ensemble.yaml >"$work/gateway.yaml"
}

start_gateways() {
  # Only the sample API is used, not the demo's own gateway.
  background api "$program" demo --api "127.0.0.1:$api" --listen "127.0.0.1:$((base + 83))" \
    --admin "127.0.0.1:$((base + 84))"
  until_true "the sample API" answers "http://127.0.0.1:$api/executions"
  "$program" ledger init --config "$work/gateway.yaml" &>"$work/init.log" || fail "ledger init: $(<"$work/init.log")"
  local port
  for port in "$first" "$second"; do
    LISTEN=127.0.0.1:$port ADMIN=127.0.0.1:$((port + 5)) UPSTREAM=http://127.0.0.1:$api \
      background "gateway-$port" "$program" serve --config "$work/gateway.yaml"
  done
  for port in "$first" "$second"; do
    until_true "a gateway" answers "http://127.0.0.1:$((port + 5))/readyz"
  done
}
