# Sets TMPDIR to /dev/shm, if it is unset, and that has 8 GiB free and may hold programs.
# shellcheck shell=bash

# On a busy disk, each fsync can take seconds, so that elections outlast the leases. No test needs a
# disk: what a killed process has written stays in memory, too.
if [[ -z ${TMPDIR:-} && -w /dev/shm ]] && ! grep -q ' /dev/shm .*noexec' /proc/mounts &&
  (($(df -k --output=avail /dev/shm | tail -n 1) >= 8 << 20)); then
  export TMPDIR=/dev/shm
fi
