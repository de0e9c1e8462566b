# Runs numbered servers on loopback. For postgres.sh, redis.sh and etcd.sh, which all have these
# commands:
#
#   start           starts all servers and waits until they work
#   destroy         stops them and deletes their data
#   servers         prints their addresses; server 1 is the first primary
#   leader          prints the number of the first server that leads
#   kill N          kills server N with SIGKILL, and waits for its end
#   stop N          stops server N cleanly; a primary first sends its last writes to the others
#   pause N         pauses server N; `resume N` continues it
#   restart N       starts server N, after a clean stop if it runs
#   heal            resumes and starts all servers
#   promote N       lets server N lead
#   tls CERT KEY    lets all servers accept TLS, with this certificate and its key
#   backup          saves the data; `restore` puts it back
#
# N is a number. `kill`, `stop`, `pause`, `resume` and `restart` also take `leader` and `all`.
#
# A script sets `dir`, `base`, `size` and `pid_file`. It defines `create`, `launch N`, `serves N`,
# `leads N` and `stop_signal`.
# shellcheck shell=bash disable=SC2154 # set by those who source it

here=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=tests/servers/ports.sh
. "$here/ports.sh"

patience=60 # seconds, of every wait

fail() {
  echo "$(basename "$0" .sh): $*" >&2
  exit 1
}

# until_true WHAT COMMAND...: repeats the command until it succeeds.
until_true() {
  local end=$((SECONDS + patience))
  until "${@:2}"; do
    ((SECONDS < end)) || fail "$1: not within $patience s; see $dir/*.log"
    sleep 0.05
  done
}

address() { echo "127.0.0.1:$((base + $1))"; }

pid_of() { head -n 1 "$dir/$1/$pid_file" 2>/dev/null || true; }

# Checks the command line too, because another process can get the same pid. A zombie has none.
is_running() {
  local pid
  pid=$(pid_of "$1")
  [[ -n $pid ]] && grep -qsaF "$dir/$1" "/proc/$pid/cmdline"
}

has_ended() { ! is_running "$1" && ! is_used $((base + $1)); }

# signal SIGNAL N: signals the server and its children. It is paused first, so that it starts no more.
signal() {
  is_running "$2" || return 0
  local pid
  pid=$(pid_of "$2")
  kill -STOP "$pid"
  # shellcheck disable=SC2046 # each word is a pid
  kill "-$1" $(ps -o pid= --ppid "$pid") "$pid" 2>/dev/null || true
}

kill_servers() {
  local server killed=()
  for server in "$@"; do
    if is_running "$server"; then killed+=("$server"); fi
    signal KILL "$server"
  done
  for server in "${killed[@]}"; do until_true "the end of server $server" has_ended "$server"; done
}

stop_server() {
  is_running "$1" || return 0
  signal CONT "$1"
  kill "-$stop_signal" "$(pid_of "$1")"
  until_true "the end of server $1" has_ended "$1"
}

# Starts those that don't run, and waits until all of them work.
start_servers() {
  local server
  for server in "$@"; do
    is_running "$server" && continue
    ! is_used $((base + server)) || fail "port $((base + server)) is in use"
    launch "$server"
  done
  for server in "$@"; do until_true "the start of server $server" serves "$server"; done
}

# in_background N COMMAND...: runs the command as server N.
in_background() {
  nohup "${@:2}" >>"$dir/$1.log" 2>&1 </dev/null &
  echo $! >"$dir/$1/$pid_file"
}

leader() {
  local server
  for server in "${all[@]}"; do
    if is_running "$server" && leads "$server"; then
      echo "$server"
      return
    fi
  done
  return 1
}

# Runs one of the commands that are the same for all scripts.
common_command() {
  local server chosen=("${2:-}")
  case ${2:-} in
  all) chosen=("${all[@]}") ;;
  leader) chosen=("$(until_true "a leader" leader)") ;;
  esac
  case ${1:-} in
  kill | stop | pause | resume | restart)
    [[ ${chosen[0]} =~ ^[1-9]$ && -d $dir/${chosen[0]} ]] || fail "no server '${2:-}'"
    ;;&
  start)
    [[ ! -e $dir/1 ]] || fail "$dir has servers already; destroy them first"
    mkdir -p "$dir"
    create
    ;;
  destroy)
    kill_servers "${all[@]}"
    # Deletes only what the script created, because the folder can contain other files.
    rm -rf -- "${dir:?}"/{[1-9],[1-9].log,backup,tls}
    rmdir -- "$dir" 2>/dev/null || true
    ;;
  servers) for server in "${all[@]}"; do address "$server"; done | paste -sd , ;;
  leader) until_true "a leader" leader ;;
  kill) kill_servers "${chosen[@]}" ;;
  stop) for server in "${chosen[@]}"; do stop_server "$server"; done ;;
  pause) for server in "${chosen[@]}"; do signal STOP "$server"; done ;;
  resume) for server in "${chosen[@]}"; do signal CONT "$server"; done ;;
  restart)
    for server in "${chosen[@]}"; do stop_server "$server"; done
    start_servers "${chosen[@]}"
    ;;
  heal)
    for server in "${all[@]}"; do signal CONT "$server"; done
    start_servers "${all[@]}"
    ;;
  *) fail "unknown command; see the first lines of $0" ;;
  esac
}

mapfile -t all < <(seq "$size")
