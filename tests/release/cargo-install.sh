#!/usr/bin/env bash
# Installs the last commit from a git URL and from its packages, and runs the demo with each binary.
# To be faster, it builds without optimisation, and keeps the dependencies in cargo's build folder.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
. tests/servers/ports.sh
trap 'rm -rf -- "$work"' EXIT
reserve_ports port
export CARGO_TARGET_DIR=$target/install CARGO_INCREMENTAL=0
quickly=(--locked --debug)

# replays ROOT: the binary below ROOT runs the demo, which replays a charge.
replays() {
  "$1/bin/oncegate" demo --listen "127.0.0.1:$port" --admin "127.0.0.1:$((port + 1))" \
    --api "127.0.0.1:$((port + 2))" >"$work/demo.log" 2>&1 &
  local demo=$! replayed=0
  for _ in first retry; do
    curl -si --retry 30 --retry-delay 1 --retry-connrefused "http://127.0.0.1:$port/v1/charges" -H 'X-Api-Key: shop' \
      -H 'Idempotency-Key: order' -d '{"amount": 1, "currency": "eur"}' >"$work/response" || break
  done
  grep -q '^idempotent-replayed: true' "$work/response" &&
    [[ $(curl -s "http://127.0.0.1:$((port + 2))/executions") == 1 ]] || replayed=1
  kill "$demo"
  wait "$demo" || true
  ((replayed == 0)) || cat "$work/demo.log" "$work/response"
  return "$replayed"
}

cargo install "${quickly[@]}" --root "$work/git" --git "file://$PWD" oncegate
replays "$work/git"

git clone --quiet . "$work/clone"
# It may hold the packages of another version.
rm -rf -- "$CARGO_TARGET_DIR/package"
(cd "$work/clone" && cargo package --workspace --exclude oncegate-testing --exclude oncegate-simulation --locked --no-verify)
mkdir "$work/crates"
patches=()
for package in "$CARGO_TARGET_DIR"/package/*.crate; do
  name=$(basename "$package" | sed 's/-[0-9].*//')
  mkdir "$work/crates/$name"
  tar -xzf "$package" -C "$work/crates/$name" --strip-components=1
  for file in LICENSE-APACHE LICENSE-MIT; do
    cmp "$file" "$work/crates/$name/$file" || fail "the package $name lacks $file"
  done
  # No registry has these versions yet.
  [[ $name == oncegate ]] || patches+=(--config "patch.crates-io.$name.path='$work/crates/$name'")
done
grep -qx 'readme = "README.md"' "$work/crates/oncegate-tower/Cargo.toml" || fail "oncegate-tower has no README"
cargo install "${quickly[@]}" --root "$work/packaged" --path "$work/crates/oncegate" "${patches[@]}"
replays "$work/packaged"
echo "install: ok"
