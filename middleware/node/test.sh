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
. middleware/install.sh
[[ $# == 0 || $* == bench ]] || fail "the only argument is: bench"

package=$packages/node
cp -r "$package" "$work/package"
mkdir "$work/app"
cp "$package"/test/*.mjs examples/receipts/{*.sql,receipts.mjs} "$work/app"
install_node "$work/app"
ok "installed from the archive"

if (($# == 0)); then
  (cd "$work/package" && ../node_modules/.bin/eslint . && ../node_modules/.bin/tsc)
  ok "eslint and tsc"
  find_gateway
  tests/tools/apt.sh curl
fi

start_postgres
if (($# > 0)); then
  node "$work/app/bench.mjs"
  exit
fi

test_verify() { node "$work/app/verify.mjs"; }
side_by_side test_verify node "$work/app/tests.mjs"
