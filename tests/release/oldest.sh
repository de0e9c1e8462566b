#!/usr/bin/env bash
# Checks that the layer compiles with the oldest version that Cargo.toml allows of each direct dependency. A service
# that already has such a version would otherwise get a compile error inside our crates.
#
# If a dependency doesn't resolve or compile, raise its version in Cargo.toml, at most to that in Cargo.lock.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# In a copy, because Cargo.lock must not change.
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR
source=$CARGO_TARGET_DIR/oldest
rm -rf "$source"
mkdir -p "$source/tests"
cp -Rp .cargo Cargo.* README.md benches crates src "$source"
cp -Rp tests/{simulation,support} "$source/tests"
cd "$source"

RUSTC_BOOTSTRAP=1 cargo update --quiet -Z direct-minimal-versions
cargo check --locked --keep-going --package oncegate-tower --features embedded,etcd,postgres,redis,zookeeper
