#!/usr/bin/env bash
# Tests the middlewares in examples/receipts, and runs "a week in production": three gateways on
# ZooKeeper run in front of real applications, while one thing after another fails.
#
#   tests/week.sh                               all, with each kind of fault once for each row
#   tests/week.sh --faults 100                  the long week, with 100 faults for each row
#   tests/week.sh --seed 7 --rows probe         another week, for some rows
#   tests/week.sh middlewares [-k PATTERN]      only the middlewares; the arguments go to unittest
#   tests/week.sh sample                        the same, without the tests that are marked `not_in_sample`
#
# The rows defaults, expect_continue, probe and receipts run Django and Express. The row packages runs
# four stacks side by side, which use the packages in middleware/ and charge a mock provider. The rows
# DRF, FastAPI, Knex and Sequelize have two servers of one stack, and run only if --rows names them.
#
# The seed decides the faults and their order, but not the timing. After a failure, the logs stay in
# week-logs in cargo's build folder.
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE_BIN           the gateway                           (the debug build)
#   ONCEGATE_EXAMPLE_BIN   the payment application in axum       (the debug build of `receipts`)
#
# The week shows how much work each setting for lost responses leaves to people. Each setting is a *row*. The
# applications share a PostgreSQL database, whose table shows what was paid, and clients retry as the errors say.
# The faults are SIGTERM or `kill -9` of the application, `kill -9` of a gateway, a database restart, and a handler
# that exceeds `request_timeout`.
#
# No row may pay twice, and with `expect_continue` no key may need a person after a SIGTERM. With `receipts`, or a
# probe with `release_after` and `"500": unknown`, each payment must be made exactly once and without a person. The
# stacks that use the packages also get `kill -9` right after a charge, and lost responses of the provider. There,
# each payment must have one row and one charge.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/servers/memory.sh
# shellcheck source=tests/week/install.sh
. tests/week/install.sh
# shellcheck source=tests/servers/ports.sh
. tests/servers/ports.sh

export ONCEGATE_WEEK_SAMPLE=
if [[ $* == sample ]]; then
  ONCEGATE_WEEK_SAMPLE=yes
  set -- middlewares
fi

# Only the tests of the middlewares need the example.
[[ $# != 0 && $1 != middlewares ]] && needs_example= || needs_example=yes
if [[ -z ${ONCEGATE_BIN:-} || (-n $needs_example && -z ${ONCEGATE_EXAMPLE_BIN:-}) ]]; then
  # With an example, cargo chooses the same features as for tests, and can reuse their build.
  cargo build --locked --quiet --bin oncegate --example receipts
fi
export ONCEGATE_BIN=${ONCEGATE_BIN:-$target/debug/oncegate}
export ONCEGATE_EXAMPLE_BIN=${ONCEGATE_EXAMPLE_BIN:-$target/debug/examples/receipts}

reserve_ports ONCEGATE_WEEK_PORT
export ONCEGATE_ZK_PORT=$((ONCEGATE_WEEK_PORT + 30)) ONCEGATE_PG_PORT=$((ONCEGATE_WEEK_PORT + 90))
export ONCEGATE_WEEK_DIR=$work ONCEGATE_ZK_DIR=$work/zookeeper ONCEGATE_PG_DIR=$work/postgres
export ONCEGATE_ZK_SERVERS=3 ONCEGATE_ZK_TICK=500 ONCEGATE_PG_SERVERS=1
# PostgreSQL can run as another user, who must reach its folder.
chmod go+x "$work"

clean_up() {
  if (($? != 0)) && compgen -G "$work/*.log" >/dev/null; then
    rm -rf -- "$target/week-logs"
    mkdir "$target/week-logs"
    cp "$work"/*.log "$target/week-logs"
    echo "FAIL  tests/week.sh: the logs are in $target/week-logs" >&2
  fi
  tests/servers/ensemble.sh destroy
  tests/servers/postgres.sh destroy
  rm -rf -- "$work"
}
trap clean_up EXIT

tests/servers/postgres.sh start
if [[ -n $needs_example ]]; then
  "$python" tests/week/middlewares.py "${@:2}"
fi
if [[ ${1:-} != middlewares ]]; then
  tests/servers/ensemble.sh start
  ONCEGATE_TEST_ZK=$(tests/servers/ensemble.sh servers) "$python" tests/week/week.py "$@"
fi
