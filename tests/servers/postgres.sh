#!/usr/bin/env bash
# Runs a PostgreSQL primary and a standby on loopback, for tests.
#
# It has the commands that common.sh lists, and these:
#
#   postgres.sh sql N SQL [NAME]   runs SQL at server N as its owner, in the database NAME
#   postgres.sh replicated N       waits until server N has what the primary has now
#   postgres.sh detach N           ends the replication to server N
#   postgres.sh stall N            lets server N answer, but receive nothing until `resume N`
#   postgres.sh follow N M         replaces server N with a new standby of server M
#   postgres.sh fill NAME          lets no table of the database NAME grow over 1 MiB, for connections
#                                  that are open; `free NAME` ends that
#   postgres.sh password ROLE WORD lets server 1 require this password of ROLE, and ends its connections
#   postgres.sh pooler PORT        runs PgBouncer in transaction mode in front of server 1, until its
#                                  input ends
#
# `backup NAME` and `restore NAME` take a dump of the database NAME of server 1.
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE_PG_DIR       folder for data, logs and sockets    (TMPDIR/oncegate-postgres)
#   ONCEGATE_PG_PORT      server N has the port PORT+N         (22270)
#   ONCEGATE_PG_SERVERS   1 for a server without a standby     (2)
#   ONCEGATE_PG_SEGMENT   size of a log segment in MiB         (1)
#   ONCEGATE_PG_PROGRAMS  folder of initdb and postgres        (Debian's newest)
#   ONCEGATE_PG_CONFIG    additional lines for each postgresql.conf
set -euo pipefail

dir=${ONCEGATE_PG_DIR:-${TMPDIR:-/tmp}/oncegate-postgres}
base=${ONCEGATE_PG_PORT:-22270}
size=${ONCEGATE_PG_SERVERS:-2}
pid_file=postmaster.pid
stop_signal=INT
# shellcheck source=tests/servers/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

programs() {
  [[ -z ${ONCEGATE_PG_PROGRAMS:-} ]] || { echo "$ONCEGATE_PG_PROGRAMS" && return; }
  local newest
  newest=$(find /usr/lib/postgresql -path '*/bin/postgres' 2>/dev/null | sort -V | tail -n 1)
  dirname "${newest:-/}"
}

# PostgreSQL refuses to run as root.
as_owner() {
  if ((EUID == 0)); then (cd / && runuser -u postgres -- "$@"); else "$@"; fi
}

sql() { as_owner "$bin/psql" -X -q -A -t -v ON_ERROR_STOP=1 -h "$dir" -p $((base + $1)) -U postgres -d "$2"; }

launch() {
  # A killed server leaves these, and its pid can still belong to a zombie.
  rm -f "$dir/$1/$pid_file" "$dir/.s.PGSQL.$((base + $1)).lock"
  as_owner "$bin/pg_ctl" -D "$dir/$1" -l "$dir/$1.log" -w -t "$patience" start >/dev/null </dev/null ||
    fail "server $1 does not start; see $dir/$1.log"
}

serves() { "$bin/pg_isready" -q -h "$dir" -p $((base + $1)) -U postgres; }

leads() { [[ $(PGCONNECT_TIMEOUT=2 sql "$1" postgres <<<"SELECT pg_is_in_recovery()" 2>/dev/null) == f ]]; }

settings() {
  cat <<END
listen_addresses = '127.0.0.1'
unix_socket_directories = '$dir'
port = $((base + $1))
fsync = on
shared_buffers = 16MB
# A killed server leaves its segments behind, and a container's /dev/shm has only 64 MB.
dynamic_shared_memory_type = mmap
max_connections = 200
wal_level = logical
hot_standby = on
wal_receiver_status_interval = 1s
wal_retrieve_retry_interval = 200ms
wal_keep_size = 64MB
${ONCEGATE_PG_CONFIG:-}
END
}

follow() {
  kill_servers "$1"
  rm -rf -- "${dir:?}/$1"
  as_owner "$bin/pg_basebackup" -D "$dir/$1" -R -X stream -c fast --no-sync \
    -h "$dir" -p $((base + $2)) -U postgres
  settings "$1" >>"$dir/$1/postgresql.conf"
  start_servers "$1"
}

create() {
  "$here/install.sh" postgres
  bin=$(programs)
  ((EUID != 0)) || chown postgres "$dir"
  # With small segments of the log, `fill` can limit the size of all files.
  as_owner "$bin/initdb" -D "$dir/1" -A trust -U postgres --no-sync --locale=C -E UTF8 \
    --wal-segsize="${ONCEGATE_PG_SEGMENT:-1}" >/dev/null
  settings 1 >>"$dir/1/postgresql.conf"
  start_servers 1
  local server
  for server in "${all[@]:1}"; do follow "$server" 1; done
}

answers_true() { [[ $(sql "$1" postgres <<<"$2") == t ]]; }

# configure N SETTING CHECK: changes a setting, and waits until the query CHECK returns true.
configure() {
  sql "$1" postgres <<<"ALTER SYSTEM SET $2" >/dev/null
  sql "$1" postgres <<<"SELECT pg_reload_conf()" >/dev/null
  until_true "$2 at server $1" answers_true "$1" "$3"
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

needs_password() { ! "$bin/psql" -X -w -h 127.0.0.1 -p $((base + 1)) -U "$1" -d postgres -c '' 2>/dev/null; }

# password ROLE WORD
password() {
  as_owner sed -i "1i host all $1 127.0.0.1/32 scram-sha-256" "$dir/1/pg_hba.conf"
  sql 1 postgres <<<"ALTER ROLE $1 PASSWORD '$2'; SELECT pg_reload_conf()" >/dev/null
  until_true "the rule for $1" needs_password "$1"
  sql 1 postgres <<<"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '$1'" >/dev/null
}

# pooler PORT
pooler() {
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
  until is_used "$1"; do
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
sql) sql "$2" "${4:-postgres}" <<<"$3" ;;
detach) configure "$2" "primary_conninfo = ''" "SELECT count(*) = 0 FROM pg_stat_wal_receiver" ;;
stall) kill -STOP "$(sql "$2" postgres <<<"SELECT pid FROM pg_stat_wal_receiver")" ;;
replicated)
  end=$(sql "$(leader)" postgres <<<"SELECT pg_current_wal_flush_lsn()")
  until_true "the replication to server $2" answers_true "$2" "SELECT pg_last_wal_replay_lsn() >= '$end'"
  ;;
follow) follow "$2" "$3" ;;
tls) for server in "${all[@]}"; do accept_tls "$server" "$2" "$3"; done ;;
backup) as_owner "$bin/pg_dump" -h "$dir" -p $((base + 1)) -U postgres "$2" >"$dir/$2.sql" ;;
restore)
  sql 1 postgres <<<"DROP DATABASE $2 WITH (FORCE)"
  sql 1 postgres <<<"CREATE DATABASE $2"
  sql 1 "$2" <"$dir/$2.sql" >/dev/null
  rm "$dir/$2.sql"
  ;;
fill) limit_files "$2" $((1024 * 1024)) ;;
free) limit_files "$2" unlimited ;;
password) password "$2" "$3" ;;
pooler) pooler "$2" ;;
promote) as_owner "$bin/pg_ctl" -D "$dir/$2" -w promote >/dev/null ;;
destroy)
  # Unlike a kill, this frees the shared memory.
  stop_signal=QUIT
  for server in "${all[@]}"; do stop_server "$server"; done
  rm -f -- "$dir"/.s.PGSQL.*
  common_command destroy
  ;;
*) common_command "$@" ;;
esac
