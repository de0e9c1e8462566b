#!/usr/bin/env bash
# Runs the deterministic simulation for each protocol. docs/internals/testing.md describes it.
#
#   tests/simulate.sh                      the fixed seeds of CI, in the debug build
#   tests/simulate.sh 0..10000             these seeds, in an optimised build
#   tests/simulate.sh 0..10000 shared      the same, for one protocol
#   tests/simulate.sh new                  2,000 seeds that no run has had before
#
# A failure prints its seed, and the command that repeats it with a trace.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Each protocol has a folder beside the engine.
tests=()
for folder in tests/simulation/*/; do
  name=$(basename "$folder")
  [[ $name == engine || $name != "${2:-$name}" ]] || tests+=("$name::seeds_keep_the_promises")
done
if (($# > 2 || ${#tests[@]} == 0)) || [[ ! ${1:-new} =~ ^([0-9]+\.\.[0-9]+|new)$ ]]; then
  echo "usage: tests/simulate.sh [FIRST..END|new [shared|zookeeper]]" >&2
  exit 2
fi

build=(--package oncegate-simulation --config tests/simulation/optimized.toml)
case ${1:-} in
# `cargo test` has built this already, and has run the seeds before these.
'') seeds=4..60 build=() ;;
new) first=$(($(date +%s) * 1000)) && seeds=$first..$((first + 2000)) ;;
*) seeds=$1 ;;
esac

echo "simulate: seeds $seeds"
ONCEGATE_SEEDS=$seeds cargo test --locked "${build[@]}" --test simulation -- --exact "${tests[@]}" --nocapture
