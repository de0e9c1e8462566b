#!/usr/bin/env bash
# Checks that the program's Rust code compiles for macOS. It links nothing and runs nothing.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

mac=aarch64-apple-darwin
[[ -d $(rustc --print target-libdir --target $mac) ]] || rustup target add $mac ||
  cannot_run "it needs Rust's target $mac"

# The two C libraries need Apple's SDK, so this replaces their build scripts. In .cargo/config.toml, it would
# break real Macs. The name of the first one has its version.
version=$(cargo pkgid --locked aws-lc-sys)
version=${version##*@}
cat >"$work/config.toml" <<EOF
[target.$mac.aws_lc_${version//./_}]
rustc-cfg = ["universal", "aws_lc_has_native_private_seed"]
include = "none"

[target.$mac.mimalloc]
include_dir = "none"
EOF
cargo check --locked --bin oncegate --target $mac --config "$work/config.toml"
ok "the program compiles for $mac"
