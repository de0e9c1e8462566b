#!/usr/bin/env bash
# Runs all tests. Starts three ZooKeeper servers and two of PostgreSQL on free ports before, and stops
# them afterwards.
#
#   tests/run.sh                                  all tests
#   tests/run.sh --test zookeeper lost_replies    some tests; the arguments go to `cargo test`
#   tests/run.sh --times [ARGUMENTS]              also prints the time of each test
#
# ensemble.sh and postgres.sh list the settings of the servers. To use servers that are already
# running, set ONCEGATE_TEST_ZK or ONCEGATE_TEST_PG to their addresses, and ONCEGATE_ZK_DIR and
# ONCEGATE_ZK_PORT, or ONCEGATE_PG_DIR and ONCEGATE_PG_PORT, as for their start.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/ports.sh

# Most tests wait for servers, so two cores are enough for four at once.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-4}

if [[ ${1:-} == --times ]]; then
  # The option is unstable. Only the test programs get RUSTC_BOOTSTRAP, so nothing is compiled again.
  # shellcheck disable=SC2016 # the inner shell expands its own arguments
  timed='RUSTC_BOOTSTRAP=1 exec "$0" -Zunstable-options --report-time "$@"'
  set -- --config "target.'cfg(unix)'.runner = ['sh', '-c', '$timed']" "${@:2}"
fi

started=()
destroy() { for script in "${started[@]}"; do "$script" destroy; done; }
trap destroy EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

if [[ -z ${ONCEGATE_TEST_ZK:-} ]]; then
  ONCEGATE_ZK_DIR=$(mktemp -d "${TMPDIR:-/tmp}/oncegate-zookeeper.XXXXXX")
  [[ -n ${ONCEGATE_ZK_PORT:-} ]] || reserve_ports
  export ONCEGATE_ZK_DIR ONCEGATE_ZK_PORT
  started+=(tests/ensemble.sh)
  tests/ensemble.sh start
  ONCEGATE_TEST_ZK=$(tests/ensemble.sh servers)
  export ONCEGATE_TEST_ZK
fi

if [[ -z ${ONCEGATE_TEST_PG:-} ]]; then
  ONCEGATE_PG_DIR=$(mktemp -d "${TMPDIR:-/tmp}/oncegate-postgres.XXXXXX")
  # Above the ports of the ensembles.
  ONCEGATE_PG_PORT=${ONCEGATE_PG_PORT:-$((${ONCEGATE_ZK_PORT:-22180} + 90))}
  export ONCEGATE_PG_DIR ONCEGATE_PG_PORT
  started+=(tests/postgres.sh)
  tests/postgres.sh start
  ONCEGATE_TEST_PG=$(tests/postgres.sh servers)
  export ONCEGATE_TEST_PG
fi

cargo test --locked "$@"
