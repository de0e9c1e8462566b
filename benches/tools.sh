# shellcheck shell=bash
# shellcheck disable=SC2034 # used by those who source it
# Functions that the benchmarks share.

# A folder for logs. The scripts make it and delete it.
dir=''
upstream=18090

fail() {
  echo "$(basename "$0"): $*" >&2
  exit 1
}

# quietly COMMAND...: shows the errors of the command only if it fails.
quietly() {
  local errors
  errors=$(mktemp "$dir/errors.XXXXXX")
  "$@" 2>"$errors" || fail "$*: $(cat "$errors")"
}

# stop [PID]: ends a process that the script has started.
stop() {
  [ -n "$1" ] || return 0
  kill "$1" 2>/dev/null || true
  wait "$1" 2>/dev/null || true
}

# await PID PORT [SCHEME]: waits until the process answers.
await() {
  for _ in $(seq 200); do
    kill -0 "$1" 2>/dev/null || break
    curl -kso "$dir/answer" --max-time 1 "${3:-http}://127.0.0.1:$2/" && return 0
    sleep 0.05
  done
  cat "$dir"/log* >&2
  fail "no answer at port $2"
}

# Prints how many requests the upstream has answered, including this one.
executed() { curl -s "127.0.0.1:$upstream/requests" | awk 'NR == 3 { print $3 }'; }

# Sets `program` to ONCEGATE, or builds it.
build_gateway() {
  program=${ONCEGATE:-}
  if [ -z "$program" ]; then
    program=$(packaging/build.sh)
  fi
  [ -x "$program" ] || fail "$program does not exist"
}

tick=$(getconf CLK_TCK)

# ticks PID: prints the processor time of a process and its children, in clock ticks.
ticks() {
  [ -n "$1" ] || {
    echo 0
    return
  }
  local pid sum=0 stat
  for pid in "$1" $(cat "/proc/$1/task/$1/children"); do
    stat=$(cat "/proc/$pid/stat" 2>/dev/null) || continue
    # Fields 14 to 17, with the children that have ended. Starts after the name, because the name can contain spaces.
    read -ra stat <<<"${stat##*) }"
    sum=$((sum + stat[11] + stat[12] + stat[13] + stat[14]))
  done
  echo "$sum"
}
