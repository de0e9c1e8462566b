#!/usr/bin/env bash
# Packs the Node package, installs it from its archive, lints it, and tests it with PostgreSQL on loopback.
#
#   middleware/node/test.sh         all checks
#   middleware/node/test.sh bench   measures the latency with and without the package instead
#
# Environment variables (all optional) and their defaults:
#   ONCEGATE_BIN   the program for `receipts verify`   (the debug build)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# The benchmark commits to a real disk.
[[ $* == bench ]] || . tests/servers/memory.sh
# shellcheck source=tests/tools.sh
. tests/tools.sh
# shellcheck source=tests/servers/ports.sh
. tests/servers/ports.sh
trap 'rm -rf -- "$work"' EXIT
[[ $# == 0 || $* == bench ]] || fail "the only argument is: bench"

package=$PWD/middleware/node
quietly=(--loglevel=error --ignore-scripts --no-audit --no-fund --no-update-notifier)
install_packages() { cp "$package"/test/package*.json . && npm ci "${quietly[@]}"; }

tests/servers/install.sh languages
name=node-$(sha256sum <"$package/test/package-lock.json" | cut -c1-12)
fetch "$name" install_packages

# Node.js looks for packages in the folders above a file, so everything runs from a copy.
ln -s "$tools/$name/node_modules" "$work"
cp -r "$package" "$work/package"
mkdir "$work/app"
cp "$package"/test/*.mjs examples/receipts/{*.sql,receipts.mjs} "$work/app"
(
  cd "$work/app"
  echo '{}' >package.json
  npm pack "${quietly[@]}" ../package >/dev/null
  npm install "${quietly[@]}" --offline --legacy-peer-deps ./oncegate-receipts-*.tgz >/dev/null
)
ok "installed from the archive"

if (($# == 0)); then
  (cd "$work/package" && ../node_modules/.bin/eslint . && ../node_modules/.bin/tsc)
  ok "eslint and tsc"
  # With an example, cargo chooses the same features as for tests, and can reuse their build.
  [[ -n ${ONCEGATE_BIN:-} ]] || cargo build --locked --quiet --bin oncegate --example receipts
  export ONCEGATE_BIN=${ONCEGATE_BIN:-$target/debug/oncegate}
fi

reserve_ports ONCEGATE_PG_PORT
export ONCEGATE_PG_DIR=$work/postgres ONCEGATE_PG_SERVERS=1
# PostgreSQL can run as another user, who must reach its folder.
chmod go+x "$work"
trap 'tests/servers/postgres.sh destroy; rm -rf -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
tests/servers/postgres.sh start
node "$work/app/${1:-tests}.mjs"
