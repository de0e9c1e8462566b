#!/usr/bin/env bash
# Runs all tests. Starts ZooKeeper, PostgreSQL, Redis and etcd on free ports before, and stops them
# afterwards. Without arguments for cargo, it then runs week.sh, which has its own servers.
#
#   tests/run.sh                                  all tests
#   tests/run.sh --test zookeeper lost_replies    some tests; the arguments go to `cargo test`
#   tests/run.sh --times [ARGUMENTS]              also prints the time of each test
#
# ensemble.sh, postgres.sh, redis.sh and etcd.sh list the settings of the servers. To use servers that
# are already running, set ONCEGATE_TEST_X to their addresses, and ONCEGATE_X_DIR and ONCEGATE_X_PORT as
# for their start. X is ZK, PG, REDIS or ETCD.
#
# Unless you set TMPDIR, all data is in /dev/shm, if that has 8 GiB free and may hold programs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/servers/ports.sh

# Most tests wait for servers, so two cores are enough for four at once.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-4}

[[ $# == 0 || $* == --times ]] && runs_all=yes || runs_all=

if [[ ${1:-} == --times ]]; then
  # The option is unstable. Only the test programs get RUSTC_BOOTSTRAP, so nothing is compiled again.
  # shellcheck disable=SC2016 # the inner shell expands its own arguments
  timed='RUSTC_BOOTSTRAP=1 exec "$0" -Zunstable-options --report-time "$@"'
  set -- --config "target.'cfg(unix)'.runner = ['sh', '-c', '$timed']" "${@:2}"
fi

# On a busy disk, each fsync can take seconds, so that elections outlast the leases. No test needs a
# disk: what a killed process has written stays in memory, too.
memory=
if [[ -z ${TMPDIR:-} && -w /dev/shm ]] && ! grep -q ' /dev/shm .*noexec' /proc/mounts &&
  (($(df -k --output=avail /dev/shm | tail -n 1) >= 8 << 20)); then
  memory=$(mktemp -d /dev/shm/oncegate.XXXXXX)
  # PostgreSQL can run as another user, who must reach its folder.
  chmod 1777 "$memory"
  export TMPDIR=$memory
fi

started=()
destroy() { for script in "${started[@]}"; do "$script" destroy; done; }
trap 'destroy; [[ -z $memory ]] || rm -rf -- "$memory"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# provide X SCRIPT PORT: starts the script's servers, unless ONCEGATE_TEST_X lists some.
provide() {
  local -n servers=ONCEGATE_TEST_$1 folder=ONCEGATE_$1_DIR port=ONCEGATE_$1_PORT
  [[ -z ${servers:-} ]] || return 0
  folder=$(mktemp -d "${TMPDIR:-/tmp}/oncegate-${1,,}.XXXXXX")
  port=${port:-$3}
  export "${!folder}" "${!port}"
  started+=("$2")
  "$2" start
  servers=$("$2" servers)
  export "${!servers}"
}

# A hundred ports are for ensembles and PostgreSQL, and a hundred for the other stores.
[[ -n ${ONCEGATE_ZK_PORT:-} ]] || reserve_ports ONCEGATE_ZK_PORT
[[ -n ${ONCEGATE_STORES_PORT:-} ]] || reserve_ports ONCEGATE_STORES_PORT
provide ZK tests/servers/ensemble.sh "$ONCEGATE_ZK_PORT"
provide PG tests/servers/postgres.sh $((ONCEGATE_ZK_PORT + 90))
provide REDIS tests/servers/redis.sh "$ONCEGATE_STORES_PORT"
provide ETCD tests/servers/etcd.sh $((ONCEGATE_STORES_PORT + 10))
tests/servers/install.sh

cargo test --locked "$@"

if [[ -n $runs_all ]]; then
  destroy
  started=()
  tests/week.sh
fi
