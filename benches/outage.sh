#!/usr/bin/env bash
# Measures what happens to payments while the API fails, with and without two gateways on ZooKeeper.
#
# The gateways share one ZooKeeper server. Fifty callers retry as docs/use-cases/write-a-client.md recommends, and a mock API
# counts the charges. Afterwards, the script lists the stored 5xx, and the unknown keys that await no retry.
# In an outage, a failed call has charged only if it was running when the outage began. Every second steady error
# follows a charge. For `--resend-500`, the API keeps keys, and rolls back after a 500.
#
# A run takes about 25 minutes, and needs two idle cores.
#
#   benches/outage.sh [BINARY]                                  by default, it runs `cargo build --release`
#   benches/outage.sh --check                                   also fails if a result misses its target
#   benches/outage.sh BINARY --incidents 500 --setups init      only some rows; see --help
#
# After a failure, the logs stay in outage-logs in cargo's build folder.
set -euo pipefail
binary=
if [[ ${1:--} != -* ]]; then
  binary=$(realpath -e "$1")
  shift
fi
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/servers/memory.sh
. tests/servers/ports.sh
. tests/tools/common.sh

# The file of `init` expects ZooKeeper's default tick.
export ONCEGATE_ZK_DIR=$work/zookeeper ONCEGATE_ZK_SERVERS=1 ONCEGATE_ZK_TICK=2000 ONCEGATE_ZK_HEAP=512m
export ONCEGATE_WEEK_DIR=$work ONCEGATE_BIN=${binary:-$target/release/oncegate}

clean_up() {
  if (($? != 0)) && compgen -G "$work/*.log" >/dev/null; then
    rm -rf -- "$target/outage-logs"
    mkdir "$target/outage-logs"
    cp "$work"/*.log "$target/outage-logs"
    echo "FAIL  benches/outage.sh: the logs are in $target/outage-logs" >&2
  fi
  tests/servers/ensemble.sh destroy
  rm -rf -- "$work"
}
trap clean_up EXIT

tests/servers/install.sh zookeeper balancers python
# On two slow cores, debug builds can't keep up with the retries of three rows.
[[ -n $binary ]] || cargo build --release --locked
ONCEGATE_ZK_CLASSPATH=${ONCEGATE_ZK_CLASSPATH-$(tests/servers/zookeeper-3.9.sh)}
export ONCEGATE_ZK_CLASSPATH

# A slow API keeps thousands of connections open.
ulimit -n hard
reserve_ports ONCEGATE_WEEK_PORT
reserve_ports ONCEGATE_ZK_PORT
tests/servers/ensemble.sh start
ONCEGATE_TEST_ZK=$(tests/servers/ensemble.sh servers) python3 -B tests/week/outage.py "$@"
