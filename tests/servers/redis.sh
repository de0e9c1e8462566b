#!/usr/bin/env bash
# Runs a Redis primary and a replica on loopback, for tests. Both sync each write to the disk.
#
# It has the commands that common.sh lists, and these:
#
#   redis.sh cli N ARGUMENT...   runs redis-cli at server N
#   redis.sh replicated N        waits until server N has what the primary has now
#   redis.sh detach N            ends the replication to server N, which stays a replica
#   redis.sh follow N M          makes server N a replica of server M, and starts it if necessary
#   redis.sh password USER WORD  lets server 1 require this password of USER, and ends its connections
#   redis.sh cut N BYTES         cuts the end off the append-only file of server N, which must not run
#   redis.sh sentinel            lets a Sentinel fail over while the primary lives, and waits until it
#                                has made that a replica
#   redis.sh cluster             replaces the servers with an empty cluster of one shard
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE_REDIS_DIR       folder for data and logs                      (TMPDIR/oncegate-redis)
#   ONCEGATE_REDIS_PORT      server N has PORT+N, and PORT+6+N for TLS     (22280)
#                            The bus of a cluster has PORT+3+N, and Sentinel PORT+6.
#   ONCEGATE_REDIS_SERVERS   1 for a server without a replica              (2)
#   ONCEGATE_REDIS_PROGRAM   another server, like valkey-server            (redis-server)
set -euo pipefail

dir=${ONCEGATE_REDIS_DIR:-${TMPDIR:-/tmp}/oncegate-redis}
base=${ONCEGATE_REDIS_PORT:-22280}
size=${ONCEGATE_REDIS_SERVERS:-2}
pid_file=pid
stop_signal=TERM
# shellcheck source=tests/servers/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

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
  "$here/install.sh" redis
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

has_replica() { [[ $(cli 6 SENTINEL REPLICAS ledger 2>/dev/null) == *$'master-link-status\nok'* ]]; }

begins_failover() { cli 6 SENTINEL FAILOVER ledger >/dev/null 2>&1; }

# It runs only for this failover, so that it reacts to no other fault.
sentinel() {
  local old
  old=$(leader)
  mkdir -p "$dir/6"
  cat >"$dir/6/sentinel.conf" <<END
bind 127.0.0.1
port $((base + 6))
dir "$dir/6"
set-proc-title no
sentinel monitor ledger 127.0.0.1 $((base + old)) 1
END
  in_background 6 "${ONCEGATE_REDIS_PROGRAM:-redis-server}" "$dir/6/sentinel.conf" --sentinel
  until_true "a replica for Sentinel" has_replica
  until_true "the failover" begins_failover
  until_true "the demotion of server $old" reports "$old" master_link_status:up
  kill_servers 6
}

is_cluster_up() { [[ $(cli "$1" CLUSTER INFO) == *cluster_state:ok* ]]; }

replicates() { cli "$1" CLUSTER REPLICATE "$(cli 1 CLUSTER MYID)" >/dev/null 2>&1; }

cluster() {
  local server
  kill_servers "${all[@]}"
  for server in "${all[@]}"; do
    rm -rf -- "${dir:?}/$server"/{appendonlydir,dump.rdb}
    sed -i '/^replicaof /d' "$dir/$server/redis.conf"
    printf 'cluster-enabled yes\ncluster-port %d\n' $((base + 3 + server)) >>"$dir/$server/redis.conf"
  done
  start_servers "${all[@]}"
  cli 1 CLUSTER ADDSLOTSRANGE 0 16383 >/dev/null
  for server in "${all[@]:1}"; do
    cli "$server" CLUSTER MEET 127.0.0.1 $((base + 1)) $((base + 4)) >/dev/null
    until_true "the meeting of server $server" replicates "$server"
    until_true "the replication to server $server" reports "$server" master_link_status:up
  done
  for server in "${all[@]}"; do until_true "the cluster at server $server" is_cluster_up "$server"; done
}

case ${1:-} in
sentinel) sentinel ;;
cluster) cluster ;;
destroy)
  kill_servers 6
  common_command destroy
  ;;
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
