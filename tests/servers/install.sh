#!/usr/bin/env bash
# Installs the Debian packages that tests/run.sh needs, in one call. Without root, it lists those that
# are missing.
#
#   tests/servers/install.sh             all packages
#   tests/servers/install.sh redis etcd  those of some groups
#   tests/servers/install.sh --check     only lists the missing packages
set -euo pipefail

java=/usr/share/java python=/usr/lib/python3/dist-packages
declare -A groups=(
  [zookeeper]="zookeeper=$java/zookeeper.jar libslf4j-java=$java/slf4j-simple.jar"
  [kazoo]="python3-kazoo=$python/kazoo"
  [postgres]="postgresql=/usr/lib/postgresql/*/bin/initdb pgbouncer=/usr/sbin/pgbouncer procps=ps"
  [redis]="redis-server redis-tools=redis-cli procps=ps"
  [etcd]="etcd-server=etcd etcd-client=etcdctl procps=ps"
  [balancers]="caddy haproxy=/usr/sbin/haproxy nginx=/usr/sbin/nginx"
  [tools]="curl=/usr/bin/curl faketime jq nghttp2-client=/usr/bin/h2load openssl python3-h2=$python/h2"
  [python]="python3 python3-venv=/usr/lib/python3*/ensurepip"
)

arguments=()
if [[ ${1:-} == --check ]]; then
  arguments=(--check)
  shift
fi
for group in "${@:-${!groups[@]}}"; do
  read -ra packages <<<"${groups[$group]:?is no group; the groups are ${!groups[*]}}"
  arguments+=("${packages[@]}")
done
exec "$(dirname "${BASH_SOURCE[0]}")/../tools/apt.sh" "${arguments[@]}"
