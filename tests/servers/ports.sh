# Reserves free ports on loopback. For other scripts.
# shellcheck shell=bash

is_used() { (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

are_free() {
  local port
  for ((port = $1; port < $1 + 100; port++)); do
    is_used "$port" && return 1
  done
  return 0
}

# reserve_ports VARIABLE: exports the first of a hundred free ports in a row. A lock keeps other scripts
# away from them until this shell and its children have ended.
reserve_ports() {
  local base lock
  for base in {22180..30080..100}; do
    # Not in TMPDIR, which can differ between two runs. Every user can lock a readable folder.
    mkdir -p "/tmp/oncegate-ports.$base"
    exec {lock}<"/tmp/oncegate-ports.$base" || continue
    if flock --nonblock "$lock" && are_free "$base"; then
      export "$1=$base"
      return
    fi
    exec {lock}<&-
  done
  echo "no free ports between 22180 and 30180" >&2
  return 1
}
