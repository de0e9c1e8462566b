#!/usr/bin/env bash
# Upgrades three gateways one by one under load, and rolls them back. Run it before a release, with the binary of the
# previous one. It takes the steps of docs/operations/rollout-and-upgrades.md and of the changelog, with a file whose
# scopes need statements, and with resends by receipts across both changes. If the changelog gets a new step, add it to `steps` in upgrade.py.
#
# Then it sends requests that have an alias to both releases, in turn and at once. An embedded ledger has only one
# gateway, so it gets them only in turn.
# With PostgreSQL and Redis, it finally fails over to a standby that lacks keys, while both releases serve.
#
#   tests/release/upgrade.sh OLD NEW [zookeeper] [postgres] [redis] [etcd] [embedded]      by default, with all
#
# It prints counts for each ledger. After a failure, it keeps the gateways' logs.
#
# ONCEGATE_UPGRADE_PORT is the first of a hundred ports on loopback. By default, it finds free ones.
set -euo pipefail

if (($# < 2)); then
  sed -n '2,/^set -/{/^#/s/^# \{0,1\}//p}' "$0" >&2
  exit 2
fi
old=$(realpath -e "$1")
new=$(realpath -e "$2")
shift 2
(($#)) || set -- zookeeper postgres redis etcd embedded
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/servers/ports.sh
. tests/servers/ports.sh
[[ -n ${ONCEGATE_UPGRADE_PORT:-} ]] || reserve_ports ONCEGATE_UPGRADE_PORT
port=$ONCEGATE_UPGRADE_PORT
work=$(mktemp -d)
export ONCEGATE_ZK_DIR=$work/zookeeper ONCEGATE_ZK_PORT=$((port + 30))
export ONCEGATE_PG_DIR=$work/postgres ONCEGATE_PG_PORT=$((port + 90))
export ONCEGATE_REDIS_DIR=$work/redis ONCEGATE_REDIS_PORT=$((port + 20)) ONCEGATE_REDIS_SERVERS=2
export ONCEGATE_ETCD_DIR=$work/etcd ONCEGATE_ETCD_PORT=$((port + 20)) ONCEGATE_ETCD_SERVERS=1
export ONCEGATE_ZK_SERVERS=3 ONCEGATE_ZK_TICK=2000 ONCEGATE_PG_SERVERS=2
export PYTHONPATH=tests/compatibility PYTHONDONTWRITEBYTECODE=1
# PostgreSQL can run as another user, who must reach its folder.
chmod go+x "$work"

clean_up() {
  local status=$?
  tests/servers/ensemble.sh destroy
  tests/servers/postgres.sh destroy
  tests/servers/redis.sh destroy
  tests/servers/etcd.sh destroy
  if ((status != 0)) && compgen -G "$work/*/gateway.log" >/dev/null; then
    echo "FAIL  tests/release/upgrade.sh: the logs are in $work" >&2
  else
    rm -rf -- "$work"
  fi
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# start_store KIND: starts empty servers, and sets `servers` to their script and `settings` to the ledger's.
start_store() {
  case $1 in
  zookeeper)
    servers=tests/servers/ensemble.sh
    $servers start
    settings="servers: [$($servers servers)]"
    ;;
  postgres)
    servers=tests/servers/postgres.sh
    $servers start
    $servers sql 1 'CREATE ROLE oncegate LOGIN; CREATE DATABASE oncegate OWNER oncegate'
    settings="hosts: [$($servers servers)]"
    ;;
  redis | etcd)
    servers=tests/servers/$1.sh
    $servers start
    settings="hosts: [$($servers servers)]"
    ;;
  *)
    echo "upgrade: the kinds are zookeeper, postgres, redis, etcd and embedded, not $1" >&2
    exit 2
    ;;
  esac
}

for kind in "$@"; do
  if [[ $kind == embedded ]]; then
    python3 tests/release/upgrade.py "$old" "$new" "$kind" "path: '$work/ledger'" "$port" "$work"
    python3 tests/release/upgrade_spellings.py "$old" "$new" "$kind" "path: '$work/ledger'" "$port" "$work"
    continue
  fi
  start_store "$kind"
  python3 tests/release/upgrade.py "$old" "$new" "$kind" "$settings" "$port" "$work"
  python3 tests/release/upgrade_spellings.py "$old" "$new" "$kind" "$settings" "$port" "$work"
  $servers destroy
  if [[ $kind == postgres || $kind == redis ]]; then
    # In the same store, the roll call would wait for the gateways that the earlier scripts have killed.
    start_store "$kind"
    python3 tests/release/failover.py "$old" "$new" "$kind" "$settings" "$port" "$work"
    $servers destroy
  fi
done
