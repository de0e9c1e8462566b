#!/usr/bin/env bash
# Records what a release stores and offers, with servers of its own on free ports.
#
#   tests/compatibility/record.sh BINARY [FOLDER]
#
# It replaces the baselines of the interface. Some of their names come from this source, so BINARY must be
# its build.
#
# FOLDER has a folder with an oncegate.yaml for each ledger to record. An earlier recording in it is replaced.
# A failover is recorded only if the folder postgres/stopped exists, and an idle old primary only if
# postgres/idle does. A ledger with the folders short-lived, other-headers, successes, provisional or findings
# gets only those recordings.
set -euo pipefail

if (($# != 1 && $# != 2)); then
  echo "usage: $0 BINARY [FOLDER]" >&2
  exit 2
fi
binary=$(realpath -e "$1")
folder=
if (($# == 2)); then folder=$(realpath -e "$2"); fi
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tests/servers/install.sh kazoo
. tests/servers/ports.sh

started=()
destroy() { for script in "${started[@]}"; do "$script" destroy; done; }
trap destroy EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# start X SCRIPT PORT SERVERS: X is the name in the script's variables.
start() {
  local data servers
  data=$(mktemp -d "${TMPDIR:-/tmp}/oncegate-${1,,}.XXXXXX")
  export "ONCEGATE_$1_DIR=$data" "ONCEGATE_$1_PORT=$3" "ONCEGATE_$1_SERVERS=$4"
  started+=("$2")
  "$2" start
  servers=$("$2" servers)
  export "ONCEGATE_TEST_$1=$servers"
}

# record SCRIPT PARENT LEDGER...: records four ledgers at once, because each mostly waits.
record() {
  echo "$1: ${*:3}"
  # Needs Debian's Python, because kazoo is a package of Debian.
  printf '%s\0' "${@:3}" |
    xargs -0 -P 4 -I {} /usr/bin/python3 -B "tests/compatibility/$1" record "$binary" "$2/{}"
}

reserve_ports ONCEGATE_ZK_PORT
start ZK tests/servers/ensemble.sh "$ONCEGATE_ZK_PORT" 1
start PG tests/servers/postgres.sh $((ONCEGATE_ZK_PORT + 40)) 2
start REDIS tests/servers/redis.sh $((ONCEGATE_ZK_PORT + 50)) 1
start ETCD tests/servers/etcd.sh $((ONCEGATE_ZK_PORT + 60)) 1

record interface.py tests/compatibility/baseline embedded postgres zookeeper-records
[[ -n $folder ]] || exit 0

ledgers=("$folder"/*/oncegate.yaml)
ledgers=("${ledgers[@]%/*}")
declare -A is_recorded=()
for kind in short-lived other-headers successes provisional findings; do
  chosen=()
  for ledger in "${ledgers[@]##*/}"; do
    if [[ -d $folder/$ledger/$kind ]]; then chosen+=("$ledger") is_recorded[$ledger]=yes; fi
  done
  ((${#chosen[@]} == 0)) || record "${kind//-/_}.py" "$folder" "${chosen[@]}"
done
lasting=()
for ledger in "${ledgers[@]##*/}"; do
  [[ -v is_recorded[$ledger] ]] || lasting+=("$ledger")
done
((${#lasting[@]} == 0)) || record recording.py "$folder" "${lasting[@]}"
# A move takes long to check, and the ledgers store it as they did in e9ff9d30.
rm -rf -- "$folder"/*/{sealed,importing}
# This kills servers, so it comes last. Redis stores the same rows.
if [[ -d $folder/postgres/stopped ]]; then record failovers.py "$folder" postgres; fi
if [[ -d $folder/postgres/idle ]]; then
  /usr/bin/python3 -B tests/compatibility/failovers.py record-idle "$binary" "$folder/postgres"
fi
