#!/usr/bin/env bash
# Runs three ZooKeeper servers on loopback, for the examples in the manual.
set -euo pipefail
script=$(dirname "${BASH_SOURCE[0]}")/servers/ensemble.sh
"$script" "$@"
[[ $1 != start ]] || echo "ZooKeeper is running at $("$script" servers)"
