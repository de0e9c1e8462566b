#!/usr/bin/env bash
# Records what a release stores and offers, with servers of its own on free ports.
#
#   tests/compatibility/record.sh BINARY FOLDER
#
# FOLDER has a folder with an oncegate.yaml for each ledger. An earlier recording in it is replaced.
# A failover is recorded only if the folder postgres/stopped exists, and an idle old primary only if
# postgres/idle does. A ledger with the folders short-lived, other-headers, successes or provisional gets only
# those recordings. One whose oncegate.yaml has the line `# interface only` gets only interface.txt.
# The example configurations and some log targets come from this source, so BINARY must be its build.
set -euo pipefail

if (($# != 2)); then
  echo "usage: $0 BINARY FOLDER" >&2
  exit 2
fi
binary=$(realpath -e "$1")
folder=$(realpath -e "$2")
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

# record SCRIPT LEDGER...: records four ledgers at once, because each mostly waits.
record() {
  echo "$1: ${*:2}"
  # Needs Debian's Python, because kazoo is a package of Debian.
  printf '%s\0' "${@:2}" |
    xargs -0 -P 4 -I {} /usr/bin/python3 -B "tests/compatibility/$1" record "$binary" "$folder/{}"
}

reserve_ports ONCEGATE_ZK_PORT
start ZK tests/servers/ensemble.sh "$ONCEGATE_ZK_PORT" 1
start PG tests/servers/postgres.sh $((ONCEGATE_ZK_PORT + 40)) 2
start REDIS tests/servers/redis.sh $((ONCEGATE_ZK_PORT + 50)) 1
start ETCD tests/servers/etcd.sh $((ONCEGATE_ZK_PORT + 60)) 1

# This folder can have an oncegate.yaml, but is no ledger.
rm -rf -- "$folder/config"
ledgers=("$folder"/*/oncegate.yaml)
ledgers=("${ledgers[@]%/*}")
declare -A is_recorded=()
for kind in short-lived other-headers successes provisional; do
  chosen=()
  for ledger in "${ledgers[@]##*/}"; do
    if [[ -d $folder/$ledger/$kind ]]; then chosen+=("$ledger") is_recorded[$ledger]=yes; fi
  done
  ((${#chosen[@]} == 0)) || record "${kind//-/_}.py" "${chosen[@]}"
done
lasting=()
for ledger in "${ledgers[@]##*/}"; do
  if grep -qx '# interface only' "$folder/$ledger/oncegate.yaml"; then continue; fi
  [[ -v is_recorded[$ledger] ]] || lasting+=("$ledger")
done
((${#lasting[@]} == 0)) || record recording.py "${lasting[@]}"
# A move takes long to check, and the ledgers store it as they did in e9ff9d30.
rm -rf -- "$folder"/*/{sealed,importing}
mapfile -t offering < <(printf '%s\n' "${ledgers[@]##*/}" | grep -xE 'embedded|zookeeper-records|postgres')
record interface.py "${offering[@]}"
# This kills servers, so it comes last. Redis stores the same rows.
if [[ -d $folder/postgres/stopped ]]; then record failovers.py postgres; fi
if [[ -d $folder/postgres/idle ]]; then
  /usr/bin/python3 -B tests/compatibility/failovers.py record-idle "$binary" "$folder/postgres"
fi

for file in config/*.yaml; do
  text=$(grep -vE '^ *(#|$)' "$file")
  for recorded in "$folder"/../*/config/*.yaml; do
    if cmp -s - "$recorded" <<<"$text"; then continue 2; fi
  done
  mkdir -p "$folder/config"
  printf '%s\n' "$text" >"$folder/$file"
done
