#!/usr/bin/env bash
# Counts the instructions that one request costs the gateway. Check on idle cores: on busy ones, the cases with a
# store wake their threads more often, which can add over 2 %.
#
#   benches/cost.sh [PROGRAM]           prints the counts
#   benches/cost.sh BEFORE AFTER        compares two programs, and fails if AFTER takes over 2 % more
#   benches/cost.sh --check [PROGRAM]   fails if a count is over 2 % above or below cost/budgets.json
#   UPDATE_EXPECTED=1 benches/cost.sh   writes the counts into that file
#
#   --case NAME     counts only this case, and can be repeated. `plain` is a POST without a key, and `replay`
#                   a retry. `memory`, `file`, `zookeeper` and `postgres` are a new key on that ledger.
#                   `stored` is a retry whose response comes from PostgreSQL, and not from the cache.
#                   `token` is `memory` with 500 bytes in `Authorization`, beside the API key.
#                   `breaker` is `memory` with a closed circuit breaker.
#                   `bytes` and `json` are `memory` with a body of 1 KB, without and with `body: json`.
#                   `shadow` is `memory` with `mode: watch`, and `keyless` the same without a key.
#                   `production` is a new key with the file of `init --production` for ZooKeeper, which has an
#                   access log, secrets and references, and connects to the API for each payment. Its payment
#                   and its response have 1 KB of JSON. Of two programs, both get the file of BEFORE.
#   --functions N   lists the N functions that cost most, or that changed most
#   --callers N     lists the N dearest calls of libc (such as memcpy) and of the allocator, with their callers
#
# Without PROGRAM, it takes ONCEGATE, or runs `cargo build --release`. The budgets are for that build, without
# PGO. Compare only builds of one profile and compiler. It exits with 2 if it can't measure, and with 77 if the
# budgets are for another compiler, or the machine lacks something.
#
# Except in `production`, the gateway has `keyed_connections: reuse`. Only that case and `breaker` have a circuit
# breaker. The defaults are `fresh` and a breaker.
#
# The gateway runs under QEMU, so the machine needs no hardware counters. It has one processor, and gets one
# request at a time.
#
# - The workers and the ledger's threads are counted. The main thread and those named `tokio...` work by the
#   clock, and are left out.
# - With ZooKeeper and PostgreSQL, the count is that of an ordinary key. It leaves out heartbeats, sweeps, and
#   work that only some keys cause.
# - QEMU may lack the processor's SHA instructions, so SHA-256 has a column of its own.
# - Reading the clock is a system call only under QEMU, so that has a column of its own, too.
# - The kernel's instructions, cache misses and waits for other cores are not counted.

set -euo pipefail
root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")

if [[ $(uname -sm) != "Linux x86_64" ]]; then
  echo "did not run: the counter and its budgets are for Linux on x86-64" >&2
  exit 77
fi
"$root/tests/tools/apt.sh" qemu-user=qemu-x86_64 gcc libc6-dev=/usr/include/stdlib.h binutils=readelf python3

# shellcheck source=tests/servers/memory.sh
. "$root/tests/servers/memory.sh"
# shellcheck source=tests/servers/ports.sh
. "$root/tests/servers/ports.sh"
reserve_ports ONCEGATE_COST_PORT
export ONCEGATE_ZK_PORT=$((ONCEGATE_COST_PORT + 10)) ONCEGATE_PG_PORT=$((ONCEGATE_COST_PORT + 50))

# The stores' scripts create and delete these folders.
stores=${TMPDIR:-/tmp}/oncegate-cost-$$
export ONCEGATE_ZK_DIR=$stores-zookeeper ONCEGATE_ZK_SERVERS=1 ONCEGATE_ZK_TICK=2000 ONCEGATE_ZK_CLASSPATH=''
export ONCEGATE_PG_DIR=$stores-postgres ONCEGATE_PG_SERVERS=1

exec python3 -B "$root/benches/cost/main.py" "$@"
