#!/usr/bin/env bash
# Runs a Redis primary and a replica on loopback, for tests. Both sync each write to the disk.
#
# It has the commands that servers.sh lists, and these:
#
#   redis.sh cli N ARGUMENT...   runs redis-cli at server N
#   redis.sh replicated N        waits until server N has what the primary has now
#   redis.sh detach N            ends the replication to server N, which stays a replica
#   redis.sh follow N M          makes server N a replica of server M, and starts it if necessary
#   redis.sh password USER WORD  lets server 1 require this password of USER, and ends its connections
#   redis.sh cut N BYTES         cuts the end off the append-only file of server N, which must not run
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE_REDIS_DIR       folder for data and logs                      (TMPDIR/oncegate-redis)
#   ONCEGATE_REDIS_PORT      server N has PORT+N, and PORT+6+N for TLS     (22280)
#   ONCEGATE_REDIS_SERVERS   1 for a server without a replica              (2)
#   ONCEGATE_REDIS_PROGRAM   another server, like valkey-server            (redis-server)
set -euo pipefail

dir=${ONCEGATE_REDIS_DIR:-${TMPDIR:-/tmp}/oncegate-redis}
base=${ONCEGATE_REDIS_PORT:-22280}
size=${ONCEGATE_REDIS_SERVERS:-2}
pid_file=pid
stop_signal=TERM
# shellcheck source=tests/servers.sh
. "$(dirname "${BASH_SOURCE[0]}")/servers.sh"

cli() { timeout "$patience" redis-cli -e -h 127.0.0.1 -p $((base + $1)) "${@:2}"; }

# reports N LINE: whether INFO has a line that starts like this.
reports() { [[ $(timeout 2 redis-cli -p $((base + $1)) INFO 2>/dev/null) == *$'\n'"$2"* ]]; }

serves() { reports "$1" loading:0; }

leads() { reports "$1" role:master; }

launch() { in_background "$1" "${ONCEGATE_REDIS_PROGRAM:-redis-server}" "$dir/$1/redis.conf"; }

# change N COMMAND...: runs a command whose effect survives a restart.
change() {
  cli "$@" >/dev/null
  cli "$1" CONFIG REWRITE >/dev/null
}

follow() {
  # A former primary must take no write before it hears the command.
  is_running "$1" || echo "replicaof 127.0.0.1 $((base + $2))" >>"$dir/$1/redis.conf"
  start_servers "$1"
  change "$1" REPLICAOF 127.0.0.1 $((base + $2))
  until_true "the replication to server $1" reports "$1" master_link_status:up
}

offset() { cli "$1" INFO replication | sed -n 's/^master_repl_offset:\([0-9]*\).*/\1/p'; }

has_reached() { reports "$1" master_link_status:up && (($(offset "$1") >= $2)); }

create() {
  "$here/packages.sh" redis-server redis-tools=redis-cli
  local server
  for server in "${all[@]}"; do
    mkdir "$dir/$server"
    cat >"$dir/$server/redis.conf" <<END
bind 127.0.0.1
port $((base + server))
dir "$dir/$server"
appendonly yes
appendfsync always
save ""
repl-diskless-sync-delay 0
set-proc-title no
END
  done
  start_servers 1
  for server in "${all[@]:1}"; do follow "$server" 1; done
}

# Copies the files of the primary, which is paused meanwhile.
backup() {
  local primary
  primary=$(leader)
  rm -rf -- "${dir:?}/backup"
  signal STOP "$primary"
  cp -r "$dir/$primary/appendonlydir" "$dir/backup"
  signal CONT "$primary"
}

restore() {
  local server
  kill_servers "${all[@]}"
  for server in "${all[@]}"; do
    rm -rf -- "${dir:?}/$server/appendonlydir"
    cp -r "$dir/backup" "$dir/$server/appendonlydir"
  done
  start_servers "${all[@]}"
}

case ${1:-} in
cli) cli "${@:2}" ;;
promote) change "$2" REPLICAOF NO ONE ;;
# No server has the first port.
detach) change "$2" REPLICAOF 127.0.0.1 "$base" ;;
replicated) until_true "the replication to server $2" has_reached "$2" "$(offset "$(leader)")" ;;
follow) follow "$2" "$3" ;;
tls)
  for server in "${all[@]}"; do
    change "$server" CONFIG SET tls-cert-file "$2" tls-key-file "$3" tls-auth-clients no \
      tls-port $((base + 6 + server))
  done
  ;;
password)
  cli 1 ACL SETUSER "$2" on resetpass ">$3" '~*' +@all >/dev/null
  cli 1 CLIENT KILL USER "$2" >/dev/null
  ;;
backup) backup ;;
restore) restore ;;
cut) truncate --size "-$3" "$dir/$2"/appendonlydir/*.incr.aof ;;
*) common_command "$@" ;;
esac
