#!/usr/bin/env bash
# Runs the deterministic simulation for each protocol. tests/simulation/main.rs describes it.
#
#   tests/simulate.sh                      the fixed seeds of CI, in the debug build
#   tests/simulate.sh pairs                each failed request, also after each lost session, in an optimised build
#   tests/simulate.sh 0..10000             these seeds, in an optimised build
#   tests/simulate.sh 0..10000 shared      the same, for one protocol
#   tests/simulate.sh new                  2,000 seeds that no run has had before; of `shared`, only those that lose no writes
#   tests/simulate.sh lossy                reports on 1,000 new seeds of `shared` that lose writes
#   tests/simulate.sh lossy 0..10000       the same, for the lossy ones of these seeds
#
# A failure prints its seed, all its violations, and the command that repeats it with a trace.
# A report ends with 0 whatever its seeds do, unless they could not run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

RANGE='[0-9]+\.\.[0-9]+'
if [[ ! $* =~ ^(|pairs|new|lossy( $RANGE)?|$RANGE( shared| zookeeper)?)$ ]]; then
  echo "usage: tests/simulate.sh [FIRST..END [shared|zookeeper] | pairs | new | lossy [FIRST..END]]" >&2
  exit 2
fi

build=(--package oncegate-simulation --config tests/simulation/optimized.toml)
first=$(($(date +%s) * 1000))
new=$first..$((first + 2000))

# simulate SEEDS PROTOCOL...
simulate() {
  local tests=("${@:2}")
  echo "simulate: ${ONCEGATE_ONLY:-all} seeds of $1, for ${tests[*]}"
  ONCEGATE_SEEDS=$1 cargo test --locked "${build[@]}" --test simulation -- \
    --exact "${tests[@]/%/::seeds_keep_the_promises}" --nocapture
}

# report SEEDS
report() {
  local count
  log=$(mktemp)
  trap 'rm -f "$log"' EXIT
  # Cargo's own verdict would call a run without a failure a pass.
  ONCEGATE_ONLY=lossy simulate "$1" shared 2>&1 | grep --line-buffered -Ev '^test (result|.* ok$)' | tee "$log" || true
  if ! count=$(grep -Eo '[0-9]+ of [0-9]+ seeds fail' "$log"); then
    echo "simulate: the seeds did not run to their end" >&2
    return 1
  fi
  echo
  grep -o 'shared: seed [0-9]* fails .*' "$log" || true
  echo "simulate: this is a report on lossy seeds, and no check: $count"
}

case ${1:-} in
'')
  # `cargo test` has built this already, and has run the seeds before these.
  build=()
  simulate 4..32 shared zookeeper
  ;;
pairs) ONCEGATE_FAULTS=pairs cargo test --locked "${build[@]}" --test simulation -- each_request:: --nocapture ;;
new)
  simulate "$new" zookeeper
  ONCEGATE_ONLY=lossless simulate "$new" shared
  ;;
lossy) report "${2:-$new}" ;;
*) if (($# == 2)); then simulate "$1" "$2"; else simulate "$1" shared zookeeper; fi ;;
esac
