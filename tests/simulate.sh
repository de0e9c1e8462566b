#!/usr/bin/env bash
# Runs the deterministic simulation for each protocol. docs/protocol.md describes it.
#
#   tests/simulate.sh                      a minute in all, with seeds from the commit's hash
#   tests/simulate.sh 0..10000             these seeds, in an optimised build
#   tests/simulate.sh 0..10000 shared      the same, for one protocol
#
# A failure prints its seed, and the command that repeats it with a trace.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Each protocol has a folder beside the engine.
protocols=()
for folder in tests/simulation/*/; do
  name=$(basename "$folder")
  [[ $name == engine || $name != "${2:-$name}" ]] || protocols+=("$name")
done
if (($# > 2 || ${#protocols[@]} == 0)) || [[ ! ${1:-0..1} =~ ^[0-9]+\.\.[0-9]+$ ]]; then
  echo "usage: tests/simulate.sh [FIRST..END [shared|zookeeper]]" >&2
  exit 2
fi

if (($# == 0)); then
  first=$((16#$(git rev-parse HEAD | cut -c 1-8)))
  export ONCEGATE_SEEDS=$first..$((first + 1000000)) ONCEGATE_SECONDS=$((60 / ${#protocols[@]}))
  # `cargo test` has built this already.
  build=()
else
  export ONCEGATE_SEEDS=$1
  build=(--package oncegate-simulation --config tests/simulation/optimized.toml)
fi

echo "simulate: seeds from ${ONCEGATE_SEEDS%..*}"
for name in "${protocols[@]}"; do
  cargo test --locked "${build[@]}" --test simulation -- --exact "$name::seeds_keep_the_promises" --nocapture
done
