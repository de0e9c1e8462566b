# Starts, configures and fills each kind of ledger. For ledgers.sh, load.sh and search.sh.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # used and set by those who source it

# The servers of the tests are too small for a million keys.
export ONCEGATE_ZK_HEAP=${ONCEGATE_ZK_HEAP:-4g}
export ONCEGATE_PG_SERVERS=${ONCEGATE_PG_SERVERS:-1} ONCEGATE_PG_SEGMENT=16
export ONCEGATE_PG_CONFIG=${ONCEGATE_PG_CONFIG:-$'shared_buffers = 1GB\nmax_wal_size = 4GB'}
export ONCEGATE_REDIS_SERVERS=${ONCEGATE_REDIS_SERVERS:-1}
export ONCEGATE_ETCD_FLAGS=${ONCEGATE_ETCD_FLAGS:---quota-backend-bytes $((8 << 30)) --auto-compaction-retention 5m}

. benches/gateways.sh

start_store() {
  case $1 in
  embedded) rm -f "$dir/oncegate.redb" ;;
  zookeeper) tests/servers/ensemble.sh start ;;
  *) "tests/servers/$1.sh" start ;;
  esac
  [ "$1" != postgres ] || tests/servers/postgres.sh sql 1 "CREATE DATABASE oncegate"
}

# use KIND [NAME]: sets `ledger` to its section, and `config` to a file with it.
use() {
  local fields name=${2:-oncegate}
  store=${1/zookeeper/ensemble}
  case $1 in
  embedded) fields="path: $dir/$name.redb" ;;
  zookeeper) fields="servers: [$(tests/servers/ensemble.sh servers)], root: /$name" ;;
  postgres) fields="hosts: [$(tests/servers/postgres.sh servers)], database: $name, user: postgres" ;;
  redis) fields="hosts: [$(tests/servers/redis.sh servers)], prefix: $name" ;;
  etcd) fields="hosts: [$(tests/servers/etcd.sh servers)], prefix: /$name, quota: 8GiB" ;;
  esac
  ledger="{ ${more:-}kind: $1, $1: { $fields } }${top:-}"
  config=$dir/${2:-$1}.yaml
  mv "$(filled "$first_port" oncegate.yaml)" "$config"
}

# fill KEYS: lets the ledger `template` grow to this size, or a little more. An embedded ledger is the
# quickest to fill, and can be copied.
fill() {
  use embedded template
  init_ledger
  start_gateways 1
  local before
  before=$(($(executed) - stored))
  while ((stored < $1)); do
    load "$first_port" 1 "$in_flight" fresh "fill-$stored" >/dev/null
    # Each count is a request, too.
    before=$((before + 1))
    stored=$(($(executed) - before))
  done
  stop_gateways
}

# export_template KIND: creates a ledger that waits for an import, uses it, and writes the file `export` for it.
export_template() {
  local id
  use "$1"
  id=$(quietly "$program" ledger init --importing --config "$config" | grep -Eom 1 '[0-9a-f-]{36}')
  # An export seals its source.
  cp "$dir/template.redb" "$dir/source.redb"
  more='' use embedded source
  quietly "$program" ledger export --seal-for "$id" --config "$config" >"$dir/export"
  use "$1"
}
