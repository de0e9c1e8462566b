#!/usr/bin/env bash
# Tests the console, `cors_origins` and forms in a real browser, in front of real gateways.
#
#   tests/console/run.sh [ARGUMENTS OF node --test]      for example: tests/console/run.sh --test-name-pattern=phone
#   tests/console/run.sh sample                          only the tests of payments in a browser, and of decisions
#   tests/console/run.sh --install                       only installs what the tests need
#
# ONCEGATE names the gateway. By default, that is the debug build.
#
# Needs npm, Python and a Rust toolchain. Installs chromium, HAProxy, nginx and ZooKeeper as root on Debian, and
# Django and npm packages once, into cargo's build folder.
set -euo pipefail
binary=${ONCEGATE:+$(realpath -e "$ONCEGATE")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

tests/tools/apt.sh chromium haproxy=/usr/sbin/haproxy nginx=/usr/sbin/nginx openssl
tests/servers/install.sh zookeeper
. tests/tools/languages.sh

packages=$PWD/tests/console
install_packages() {
  cp "$packages"/package*.json . && npm ci --silent --ignore-scripts --no-audit --no-fund
}

name=console-$(sha256sum <"$packages/package-lock.json" | cut -c1-12)
fetch "$name" install_packages
# The scripts of tests/callers are checked against the types of their packages.
tests/callers/run.sh
# For forms.test.mjs and nginx.test.mjs.
shop=shop-$(sha256sum <"$packages/shop/requirements.txt" | cut -c1-12)
fetch "$shop" pip --requirement "$packages/shop/requirements.txt"
[[ $* != --install ]] || exit 0

# Lints and checks the types of each file that has the line `// @ts-check`. The flag `--checkJs`
# would also check the untyped files that they import.
mapfile -t typed < <(grep -rlx '// @ts-check' examples/orders src/admin/console tests/callers/*.mjs tests/chains tests/console tests/journeys tests/sdk)
modules=$tools/$name/node_modules
cp "$packages/eslint.config.mjs" "$tools/$name"
"$modules/.bin/eslint" --config "$tools/$name/eslint.config.mjs" "${typed[@]}" tests/sdk/recipes/*.mjs
"$modules/.bin/tsc" --allowJs --noEmit --strict --skipLibCheck --target esnext --module preserve \
  --typeRoots "$modules/@types" --types node "${typed[@]}"
ok "eslint and tsc: ${#typed[@]} files"

# The same build as in the step `test` of .ci/run.
[[ -n $binary ]] || cargo test --locked --no-run --quiet --test config
export ONCEGATE=${binary:-$target/debug/oncegate} ONCEGATE_CONSOLE_TOOLS=$tools/$name
CHROMIUM=$(command -v chromium)
export CHROMIUM

export ONCEGATE_SHOP_PYTHON=$tools/$shop/bin/python ONCEGATE_SHOP_DATABASE=$work/shop.sqlite
# shellcheck source=tests/servers/ports.sh
. tests/servers/ports.sh
reserve_ports ONCEGATE_ZK_PORT
export ONCEGATE_ZK_DIR=$work/zookeeper ONCEGATE_ZK_SERVERS=1 ONCEGATE_ZK_TICK=2000
trap 'tests/servers/ensemble.sh destroy; rm -rf -- "$work"' EXIT
tests/servers/ensemble.sh start
ONCEGATE_TEST_ZK=$(tests/servers/ensemble.sh servers)
export ONCEGATE_TEST_ZK

files=(tests/console/*.test.mjs)
if [[ $* == sample ]]; then
  # Here, a fault can cause a second charge, or let the wrong person decide.
  files=(tests/console/{cors,forms,headers,nginx,renewal,decisions,findings,replies,roles}.test.mjs)
  shift
fi
node --test --test-timeout=600000 "$@" "${files[@]}"
