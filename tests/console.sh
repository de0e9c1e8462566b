#!/usr/bin/env bash
# Tests the console in a real browser, in front of a real gateway.
#
#   tests/console.sh [ARGUMENTS OF node --test]      for example: tests/console.sh --test-name-pattern=phone
#
# Needs npm and a Rust toolchain. Installs chromium as root on Debian, and two npm packages once, into
# cargo's build folder.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# shellcheck source-path=SCRIPTDIR source=tools.sh
source tests/tools.sh
trap 'rm -rf -- "$work"' EXIT

tests/packages.sh chromium

packages=$PWD/tests/console
install_packages() {
  cp "$packages"/package*.json . && npm ci --silent --ignore-scripts --no-audit --no-fund
}

name=console-$(sha256sum <"$packages/package-lock.json" | cut -c1-12)
fetch "$name" install_packages
# The same build as in the step `test` of .ci/run.
cargo test --locked --no-run --quiet --test config
export ONCEGATE=$target/debug/oncegate ONCEGATE_CONSOLE_TOOLS=$tools/$name
CHROMIUM=$(command -v chromium)
export CHROMIUM
node --test --test-timeout=600000 "$@" tests/console/console.test.mjs
