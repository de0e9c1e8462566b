#!/usr/bin/env bash
# Builds the program as it is released, with Kerberos, and prints its path.
#
# The compiler arranges the program by a profile, which says how often each part runs under load. This makes
# it faster. If there is no oncegate.profdata, the script first builds a program that counts, and runs the
# benchmarks with it. A profile is only useful for the compiler that made it, and for similar code.
#
# Needs libkrb5-dev and libclang-dev, which the script installs as root on Debian, and rustup's llvm-tools,
# which it adds.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
profile=$PWD/oncegate.profdata
counting=$target/counting

tests/tools/apt.sh libkrb5-dev=krb5-config libclang-dev=/usr/share/doc/libclang-dev pkgconf=pkg-config

# Writes the counts of the benchmarks to $counting/profile.
measure() {
  RUSTFLAGS=-Cprofile-generate=$counting/profile \
    cargo build --release --locked --features kerberos --target-dir "$counting"
  # Macros and build scripts have counted, too.
  rm -rf "$counting/profile"
  unset PROFILE CONNECTIONS THREADS KEYS IN_FLIGHT WARM DATA
  export ONCEGATE=$counting/release/oncegate ROUNDS=1 DURATION=4
  benches/compare.sh plain plain-post plain-tls plain-h2 replay replays fresh durable
  # The access log is on by default, and the recipes use these settings.
  DURATION=2 benches/compare.sh fresh-logged fresh-path fresh-content durable-sealed fresh-receipts fresh-references
  # The servers need no warm-up.
  BARE=$(type -P true) benches/ensemble.sh gateway gateway-hot gateway-records
  # This has the file that `init --production` writes.
  WARM=8 benches/curator.sh
  # The compiler optimizes code that never ran for size, so each ledger must run.
  benches/ledgers.sh rate postgres redis etcd
}

if [[ ! -e $profile ]]; then
  # An older LLVM, such as Debian's, can't read the counts.
  merge=$(rustc --print sysroot)/lib/rustlib/$(rustc --print host-tuple)/bin/llvm-profdata
  [[ -x $merge ]] || rustup component add llvm-tools >&2
  measure >&2
  "$merge" merge --sparse --output "$profile" "$counting/profile"
fi
RUSTFLAGS=-Cprofile-use=$profile cargo build --release --locked --features kerberos >&2
echo "$target/release/oncegate"
