#!/usr/bin/env bash
# Runs a PostgreSQL primary and a standby on loopback, for tests.
#
#   postgres.sh start          starts both and waits until they work
#   postgres.sh destroy        stops them and deletes their data
#   postgres.sh servers        prints their addresses, the primary's first
#   postgres.sh sql N SQL      runs SQL at server N as its owner
#   postgres.sh kill N         kills server N with SIGKILL
#   postgres.sh pause N        pauses server N; `resume N` continues it
#   postgres.sh restart N      restarts server N
#   postgres.sh detach N       ends the replication to server N
#   postgres.sh promote N      makes server N a primary
#   postgres.sh tls CERT KEY   lets both servers accept TLS, with this certificate and its key
#   postgres.sh backup NAME    saves the database NAME of server 1; `restore NAME` puts it back
#   postgres.sh fill NAME      lets no table of the database NAME grow over 1 MiB, for connections that are
#                              open; `free NAME` ends that
#   postgres.sh pooler PORT    runs PgBouncer in transaction mode in front of server 1, until its input ends
#
# Server 1 is the primary, and server 2 the standby.
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE_PG_DIR    folder for data, logs and sockets  (TMPDIR/oncegate-postgres)
#   ONCEGATE_PG_PORT   server N has the port PORT+N        (22270)
set -euo pipefail

dir=${ONCEGATE_PG_DIR:-${TMPDIR:-/tmp}/oncegate-postgres}
base=${ONCEGATE_PG_PORT:-22270}

fail() {
  echo "postgres: $*" >&2
  exit 1
}

programs() {
  local newest
  newest=$(find /usr/lib/postgresql -path '*/bin/postgres' 2>/dev/null | sort -V | tail -n 1)
  dirname "${newest:-/}"
}

install_packages() {
  [[ -x $(programs)/initdb ]] && return
  ((EUID == 0)) || fail "install postgresql first, or run as root"
  {
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends postgresql-common
    # Otherwise the next package starts a server of its own.
    sed -i 's/^#\?create_main_cluster.*/create_main_cluster = false/' \
      /etc/postgresql-common/createcluster.conf
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends postgresql
  } >&2
}

# PostgreSQL refuses to run as root.
as_owner() {
  if ((EUID == 0)); then runuser -u postgres -- "$@"; else "$@"; fi
}

sql() { as_owner "$bin/psql" -X -q -A -t -v ON_ERROR_STOP=1 -h "$dir" -p $((base + $1)) -U postgres -d "$2"; }

pid_of() { head -n 1 "$dir/$1/postmaster.pid" 2>/dev/null || true; }

start_server() {
  as_owner "$bin/pg_ctl" -D "$dir/$1" -l "$dir/$1.log" -w -t 60 start >/dev/null </dev/null ||
    fail "server $1 does not start; see $dir/$1.log"
}

# stop_server N MODE
stop_server() {
  local pid
  pid=$(pid_of "$1")
  [[ -n $pid ]] || return 0
  kill -CONT "$pid" 2>/dev/null || return 0
  as_owner "$bin/pg_ctl" -D "$dir/$1" -m "$2" -w -t 60 stop >/dev/null || fail "server $1 does not stop"
}

# The server and its children.
signal_server() {
  local pid
  pid=$(pid_of "$1")
  [[ -n $pid ]] || fail "server $1 does not run"
  # shellcheck disable=SC2046 # each word is a pid
  kill "-$2" "$pid" $(ps -o pid= --ppid "$pid")
}

settings() {
  cat <<END
listen_addresses = '127.0.0.1'
unix_socket_directories = '$dir'
port = $((base + $1))
fsync = off
shared_buffers = 16MB
max_connections = 200
wal_level = logical
hot_standby = on
wal_receiver_status_interval = 1s
END
}

start() {
  mkdir -p "$dir"
  ((EUID != 0)) || chown postgres "$dir"
  # With small segments of the log, `fill` can limit the size of all files.
  as_owner "$bin/initdb" -D "$dir/1" -A trust -U postgres --no-sync --locale=C -E UTF8 \
    --wal-segsize=1 >/dev/null
  settings 1 >>"$dir/1/postgresql.conf"
  start_server 1
  as_owner "$bin/pg_basebackup" -D "$dir/2" -R -X stream -c fast --no-sync \
    -h "$dir" -p $((base + 1)) -U postgres
  settings 2 >>"$dir/2/postgresql.conf"
  start_server 2
}

# configure N SETTING CHECK: changes a setting, and waits until the query CHECK returns true.
configure() {
  local end=$((SECONDS + 30))
  sql "$1" postgres <<<"ALTER SYSTEM SET $2" >/dev/null
  sql "$1" postgres <<<"SELECT pg_reload_conf()" >/dev/null
  until [[ $(sql "$1" postgres <<<"$3") == t ]]; do
    ((SECONDS < end)) || fail "server $1 does not apply $2"
    sleep 0.05
  done
}

# accept_tls N CERT KEY
accept_tls() {
  # PostgreSQL refuses a key that others can read.
  install -m 600 "$2" "$dir/$1/server.crt"
  install -m 600 "$3" "$dir/$1/server.key"
  ((EUID != 0)) || chown postgres "$dir/$1/server.crt" "$dir/$1/server.key"
  configure "$1" "ssl = on" "SELECT current_setting('ssl') = 'on'"
}

# limit_files NAME BYTES: limits the files that connections to the database NAME can write.
limit_files() {
  local pid
  for pid in $(sql 1 postgres <<<"SELECT pid FROM pg_stat_activity WHERE datname = '$1'"); do
    as_owner prlimit --pid "$pid" --fsize="$2:"
  done
}

# pooler PORT
pooler() {
  "$(dirname "${BASH_SOURCE[0]}")/packages.sh" pgbouncer=/usr/sbin/pgbouncer </dev/null
  local file=$dir/pooler-$1.ini user=()
  ((EUID != 0)) || user=(-u postgres)
  cat >"$file" <<END
[databases]
* = host=127.0.0.1 port=$((base + 1)) user=oncegate
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $1
unix_socket_dir =
auth_type = any
pool_mode = transaction
; Each transaction gets a new server connection.
server_lifetime = 0
END
  /usr/sbin/pgbouncer -q "${user[@]}" "$file" >/dev/null &
  until (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; do
    kill -0 $! || fail "PgBouncer does not start"
    sleep 0.05
  done
  rm "$file"
  echo ready
  cat >/dev/null
  kill $!
  wait
}

bin=$(programs)
case ${1:-} in
start)
  install_packages
  bin=$(programs)
  start
  ;;
destroy)
  for server in 2 1; do stop_server "$server" immediate; done
  # Deletes only what `start` created, because the folder can contain other files.
  rm -rf -- "${dir:?}/1" "${dir:?}/2" "${dir:?}/1.log" "${dir:?}/2.log"
  rmdir -- "$dir" 2>/dev/null || true
  ;;
servers) echo "127.0.0.1:$((base + 1)),127.0.0.1:$((base + 2))" ;;
sql) sql "$2" "${4:-postgres}" <<<"$3" ;;
kill) signal_server "$2" KILL ;;
pause) signal_server "$2" STOP ;;
resume) signal_server "$2" CONT ;;
restart)
  stop_server "$2" fast
  start_server "$2"
  ;;
detach) configure "$2" "primary_conninfo = ''" "SELECT count(*) = 0 FROM pg_stat_wal_receiver" ;;
tls) for server in 1 2; do accept_tls "$server" "$2" "$3"; done ;;
backup) as_owner "$bin/pg_dump" -h "$dir" -p $((base + 1)) -U postgres "$2" >"$dir/$2.sql" ;;
restore)
  sql 1 postgres <<<"DROP DATABASE $2 WITH (FORCE)"
  sql 1 postgres <<<"CREATE DATABASE $2"
  sql 1 "$2" <"$dir/$2.sql" >/dev/null
  rm "$dir/$2.sql"
  ;;
fill) limit_files "$2" $((1024 * 1024)) ;;
free) limit_files "$2" unlimited ;;
pooler) pooler "$2" ;;
promote) as_owner "$bin/pg_ctl" -D "$dir/$2" -w promote >/dev/null ;;
*) fail "unknown command; see the first lines of $0" ;;
esac
