# shellcheck shell=bash
# Functions for the scripts in this folder. These environment variables set what they test:
#
#   BASE_URL      the gateway                            http://127.0.0.1:8080
#   METHOD        the method of the requests             POST
#   CHARGES_PATH  a path where that method needs a key   /v1/charges
#   SCOPE_HEADER  the header that identifies the caller  X-Api-Key
#   API_KEY       the value of this header               smoke
#   BODY          the request body                       {"amount": 1999, "currency": "eur"}
#   OTHER_BODY    the body of a different request        {"amount": 1, "currency": "eur"}
#
# With `oncegate demo` the scripts also count how often the API ran. With any other gateway they
# create real charges: use a test account.

set -euo pipefail

BASE_URL=${BASE_URL:-http://127.0.0.1:8080}
METHOD=${METHOD:-POST}
CHARGES_PATH=${CHARGES_PATH:-/v1/charges}
SCOPE_HEADER=${SCOPE_HEADER:-X-Api-Key}
API_KEY=${API_KEY:-smoke}
[[ -n ${BODY:-} ]] || BODY='{"amount": 1999, "currency": "eur"}'
[[ -n ${OTHER_BODY:-} ]] || OTHER_BODY='{"amount": 1, "currency": "eur"}'
URL=${BASE_URL%/}$CHARGES_PATH

WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT

fail() {
  printf 'FAIL  %s\n' "$*" >&2
  exit 1
}

ok() { printf 'ok    %s\n' "$*"; }

command -v curl >/dev/null || fail "curl is not installed"

# Each run uses new keys, so that you can repeat it.
fresh_key() { printf 'smoke-%s-%s-%s\n' "$(date +%s)" "$$" "$RANDOM$RANDOM"; }

# send NAME [curl arguments]: sends a request and saves the answer as NAME.
send() {
  local name=$1
  shift
  send_anonymous "$name" -H "$SCOPE_HEADER: $API_KEY" "$@"
}

# send_anonymous NAME [curl arguments]: the same, without the header that identifies the caller.
send_anonymous() {
  local name=$1
  shift
  curl -sS --max-time 30 -X "$METHOD" "$URL" -H 'Content-Type: application/json' \
    -D "$WORK/$name.head" -o "$WORK/$name.body" "$@" ||
    fail "no answer from $URL (curl said $?)"
}

status() { awk 'NR == 1 { print $2 }' "$WORK/$1.head"; }

# header NAME FIELD: prints the value of a header, or nothing if it is missing.
header() {
  tr -d '\r' <"$WORK/$1.head" |
    awk -v field="$2" -F': ' 'tolower($1) == tolower(field) { print $2; exit }'
}

body() { cat "$WORK/$1.body"; }

show() { printf '%s %s' "$(status "$1")" "$(body "$1")"; }

# expect WHAT WANTED FOUND
expect() {
  [[ $2 == "$3" ]] || fail "$1: expected '$2', got '$3'"
  ok "$1"
}

# expect_success NAME: the API answered, and the answer is stored.
expect_success() {
  [[ $(status "$1") == 2?? ]] || fail "$1: expected success, got $(show "$1")"
  [[ -n $(header "$1" Idempotency-Expires) ]] || fail "$1: the answer is not marked as stored"
  ok "$1: $(status "$1"), stored until $(header "$1" Idempotency-Expires)"
}

# expect_replay NAME FIRST: the answer is a replay of FIRST.
expect_replay() {
  [[ $(header "$1" Idempotent-Replayed) == true ]] || fail "$1: expected a replay, got $(show "$1")"
  [[ $(status "$1") == "$(status "$2")" ]] || fail "$1: the status differs: $(show "$1")"
  cmp -s "$WORK/$1.body" "$WORK/$2.body" || fail "$1: the body differs: $(show "$1")"
  ok "$1: the same answer, replayed"
}

# expect_problem NAME STATUS CODE NEW_KEY_SAFE: the gateway answered with this error.
expect_problem() {
  [[ $(status "$1") == "$2" ]] || fail "$1: expected $2 $3, got $(show "$1")"
  [[ $(body "$1") == *"\"code\":\"$3\""* ]] || fail "$1: expected $3, got $(show "$1")"
  [[ $(body "$1") == *"\"new_key_safe\":$4"* ]] || fail "$1: new_key_safe is not $4: $(body "$1")"
  [[ $(header "$1" Content-Type) == application/problem+json ]] || fail "$1: not problem+json"
  [[ $(header "$1" Idempotency-Error-Source) == gateway ]] || fail "$1: no error source"
  ok "$1: $2 $3"
}

# Prints how often the demo's API has run a charge, or nothing if this is not the demo.
executions() {
  local count
  count=$(curl -sf --max-time 5 "${BASE_URL%/}/executions" || true)
  if [[ $count =~ ^[0-9]+$ ]]; then printf '%s\n' "$count"; fi
}

is_demo() { [[ -n $(executions) ]]; }

need_demo() { is_demo || fail "this script needs the API of 'oncegate demo' behind $BASE_URL"; }

# expect_executions WANTED WHAT: the API ran this often since count_from_here. Checked only with the
# demo.
count_from_here() { COUNTED=$(executions); }

expect_executions() {
  if [[ -n $COUNTED ]]; then expect "$2" "$1" "$(($(executions) - COUNTED))"; fi
}
