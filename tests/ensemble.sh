#!/usr/bin/env bash
# Runs three ZooKeeper servers on loopback, for the examples in the manual.
exec "$(dirname "${BASH_SOURCE[0]}")/servers/ensemble.sh" "$@"
