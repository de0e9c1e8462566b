#!/usr/bin/env bash
# A client hangs up. The request continues, and a retry gets its answer.
#
# BASE_URL=http://host:port API_KEY=… tests/smoke/hangup.sh   (all settings: lib.sh)

# shellcheck source-path=SCRIPTDIR source=lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

key=$(fresh_key)
count_from_here

# The demo takes three seconds. For other APIs, set HANG_UP_AFTER to less than they take.
if curl -s --max-time "${HANG_UP_AFTER:-1}" -o "$WORK/early.body" -X "$METHOD" "$URL" \
  -H "$SCOPE_HEADER: $API_KEY" -H 'Content-Type: application/json' \
  -H "Idempotency-Key: $key" -H "X-Demo: slow" -d "$BODY"; then
  ! is_demo || fail "the client got an answer before it hung up"
  printf 'note  the API answered before the client hung up: lower HANG_UP_AFTER\n'
else
  ok "the client hung up while the API was working"
fi

send retry -H "Idempotency-Key: $key" -d "$BODY"
expect_success retry
expect "retry: got the first answer" true "$(header retry Idempotent-Replayed)"

send again -H "Idempotency-Key: $key" -d "$BODY"
expect_replay again retry

expect_executions 1 "the API ran once for three requests"
