#!/usr/bin/env bash
# Tests the gateway with real client libraries, two of Stripe's, Square's and one by Stainless, and
# with a payment API in Python.
#
#   tests/sdk/run.sh [ARGUMENTS OF cargo test]      for example: tests/sdk/run.sh stripe_for_node
#
# The libraries are downloaded once, from npm and PyPI, into cargo's build folder. The lock files in
# tests/sdk name their versions. You need npm, python3 and a Rust toolchain.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/tools/common.sh
source tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

locks=$PWD/tests/sdk

install_sdks() {
  mkdir node python &&
    cp "$locks"/package*.json node &&
    (cd node && npm ci --silent --ignore-scripts --no-audit --no-fund) &&
    (cd python && pip --require-hashes --requirement "$locks/requirements.txt")
}

name=sdks-$(cat "$locks/package-lock.json" "$locks/requirements.txt" | sha256sum | cut -c1-12)
fetch "$name" install_sdks
ONCEGATE_SDKS=$tools/$name cargo test --locked --test sdk "$@"
