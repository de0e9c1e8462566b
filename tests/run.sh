#!/usr/bin/env bash
# Runs all tests, also those that plain `cargo test` leaves out. Starts ZooKeeper, PostgreSQL, Redis and
# etcd on free ports before, and stops them afterwards. Without arguments for cargo, it then runs week.sh.
#
#   tests/run.sh                                  all tests
#   tests/run.sh --test zookeeper lost_replies    some tests; the arguments go to `cargo test`
#   tests/run.sh --remaining                      only cargo's tests that plain `cargo test` leaves out,
#                                                 without `mutations::` and those of --long
#   tests/run.sh --long                           the tests that long.txt lists
#   tests/run.sh --install                        only installs what the tests need
#   tests/run.sh --times [ARGUMENTS]              also prints the time of each test
#
# As root on Debian, it installs the packages of servers/install.sh. The tests of Traefik need `traefik`
# or `micromamba` on the PATH; otherwise the last line says that they did not run. Node.js 26 or later
# must be on the PATH, or comes through micromamba.
#
# The scripts in tests/servers list the settings of the servers. To use servers that
# are already running, set ONCEGATE_TEST_X to their addresses, and ONCEGATE_X_DIR and ONCEGATE_X_PORT as
# for their start. X is ZK, PG, REDIS or ETCD.
#
# ZooKeeper is the one that servers/zookeeper-3.9.sh downloads. If that fails, or ONCEGATE_ZK_CLASSPATH is
# set to nothing, it is the installed one, and the script says that the tests of elections did not run.
#
# Unless you set TMPDIR, all data is in /dev/shm, if that has 8 GiB free and may hold programs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/servers/ports.sh

# Most tests wait for servers, so two cores are enough for six at once.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-6}

tests/servers/install.sh
. tests/tools/languages.sh
tests/callers/run.sh
ONCEGATE_ZK_CLASSPATH=${ONCEGATE_ZK_CLASSPATH-$(tests/servers/zookeeper-3.9.sh || true)}
export ONCEGATE_ZK_CLASSPATH
export ONCEGATE_TEST_INSTALLED=yes

# The tests `program::record` write the recording of a release.
options=(--locked --no-fail-fast) skipped=(--skip program::record)
traefik=$(tests/tools/conda.sh traefik) || (($? == 77))
if [[ -n $traefik ]]; then PATH+=:$traefik; else skipped+=(--skip traefik); fi
[[ $* != --install ]] || exit 0

if [[ ${1:-} == --times ]]; then
  # The option is unstable. Only the test programs get RUSTC_BOOTSTRAP, so nothing is compiled again.
  # shellcheck disable=SC2016 # the inner shell expands its own arguments
  timed='RUSTC_BOOTSTRAP=1 exec "$0" -Zunstable-options --report-time "$@"'
  options+=(--config "target.'cfg(unix)'.runner = ['sh', '-c', '$timed']")
  shift
fi

. tests/servers/memory.sh
data=$(mktemp -d "${TMPDIR:-/tmp}/oncegate.XXXXXX")
# PostgreSQL can run as another user, who must reach its folder.
chmod 1777 "$data"
export TMPDIR=$data

started=()
destroy() { for script in "${started[@]}"; do "$script" destroy; done; }

# A test that was killed leaves its own servers behind. The command line of each names its folder.
clean_up() {
  local file pid
  destroy || true
  for file in "$data"/{*,.tmp*}/[1-9]/{pid,postmaster.pid}; do
    pid=$(head -n 1 "$file" 2>/dev/null) || continue
    if grep -qsaF "${file%/*}" "/proc/$pid/cmdline"; then kill -KILL "$pid" || true; fi
  done
  rm -rf -- "$data"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# provide X SCRIPT PORT: starts the script's servers, unless ONCEGATE_TEST_X lists some.
provide() {
  local -n servers=ONCEGATE_TEST_$1 folder=ONCEGATE_$1_DIR port=ONCEGATE_$1_PORT
  [[ -z ${servers:-} ]] || return 0
  folder=$(mktemp -d "$data/oncegate-${1,,}.XXXXXX")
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
# By default, ZooKeeper limits a session to 20 ticks, which a busy machine can outlast.
ONCEGATE_ZK_CONFIG="maxSessionTimeout=60000"$'\n'${ONCEGATE_ZK_CONFIG:-} provide ZK tests/servers/ensemble.sh "$ONCEGATE_ZK_PORT"
provide PG tests/servers/postgres.sh $((ONCEGATE_ZK_PORT + 90))
provide REDIS tests/servers/redis.sh "$ONCEGATE_STORES_PORT"
provide ETCD tests/servers/etcd.sh $((ONCEGATE_STORES_PORT + 10))

code=0
# run ARGUMENTS: they must contain `--`. A failure doesn't hide the later tests.
run() { cargo test "${options[@]}" "$@" "${skipped[@]}" || code=1; }

# These programs have `test = false`.
programs=(--test compatibility --test stores --test zookeeper)
# Elections must end within the default session, so no other tests take the processors from them.
run_programs() {
  run "${programs[@]}" -- --skip elections::
  if [[ -n $ONCEGATE_ZK_CLASSPATH ]]; then
    run --test zookeeper -- elections:: --test-threads=2
  else
    echo "did not run: the tests of elections, which need ZooKeeper 3.9.4 or later" >&2
    ((code != 0)) || code=77
  fi
}
mapfile -t long < <(grep '^[a-z]' tests/long.txt)
case $* in
'')
  run -- --include-ignored
  run_programs
  destroy
  started=()
  tests/week.sh || code=1
  ;;
--remaining)
  # The mutations need no server, and are a step of .ci/run.
  for name in mutations:: "${long[@]}"; do skipped+=(--skip "$name"); done
  run --tests -- --ignored
  run_programs
  ;;
--long)
  run --tests -- --ignored "${long[@]}"
  run "${programs[@]}" -- "${long[@]}"
  ;;
*)
  [[ " $* " == *' -- '* ]] || set -- "$@" --
  run "$@" --include-ignored
  [[ " $* " =~ \ (--test|--lib|--doc|--package|-p)[\ =] ]] || run "${programs[@]}" "$@"
  ;;
esac

if [[ -z $traefik ]]; then
  echo "did not run: the tests of Traefik" >&2
  if [[ $code == 0 && ($* == --remaining || $* == *traefik*) ]]; then code=77; fi
fi
((code == 0)) || exit "$code"
