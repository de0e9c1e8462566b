#!/usr/bin/env bash
# Makes the files of a release in a new folder, and prints its path. It publishes nothing.
#
#   packaging/release.sh [FOLDER]      by default target/dist/VERSION
#
#   oncegate-VERSION-ARCH-linux.tar.gz    a static binary, with the manual, the examples and the systemd units
#   oncegate_VERSION_ARCH.deb             the Debian package, with the binary of build.sh
#   oncegate-chart-VERSION.tgz            the Helm chart
#   oncegate_receipts-VERSION-*.whl       the middleware for Python
#   oncegate-receipts-VERSION.tgz         the middleware for Node.js
#   SHA256SUMS
#
# It builds three optimised binaries, which takes about an hour on two processors. ONCEGATE names a binary for
# the Debian package, and spares two of them. `tests/release/files.sh FOLDER` tries each file.
#
# Needs rustup, and helm or micromamba. As root on Debian, the script installs the rest.
set -euo pipefail
if (($# > 1)) || [[ ${1:-} == -* ]]; then
  sed -n '2,/^set -/{/^#/s/^# \{0,1\}//p}' "$0" >&2
  exit 2
fi
folder=${1:+$(realpath -m "$1")}
program=${ONCEGATE:+$(realpath -e "$ONCEGATE")}
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
folder=${folder:-$target/dist/$version}
[[ ! -e $folder ]] || fail "$folder exists; delete it, or name a new folder"
[[ -z $(git status --porcelain) ]] || fail "a release is made of a commit; commit or remove what git status lists"

has_line() { grep -qxF -- "$2" "$1" || fail "$1 lacks the version of Cargo.toml; write: $2"; }
has_line charts/oncegate/Chart.yaml "version: $version"
has_line charts/oncegate/Chart.yaml "appVersion: $version"
has_line middleware/node/package.json "  \"version\": \"$version\","
has_line middleware/python/pyproject.toml "version = \"$version\""
grep -q "^## $version " CHANGELOG.md || fail "CHANGELOG.md has no section for $version"

# Everything that can be missing comes before the long builds.
machine=$(uname -m)
musl=$machine-unknown-linux-musl
[[ -d $(rustc --print target-libdir --target "$musl") ]] || rustup target add "$musl" >&2 ||
  cannot_run "it needs Rust's target $musl"
tests/tools/apt.sh musl-tools=musl-gcc binutils=objdump
. tests/tools/languages.sh
PATH+=:$(tests/tools/conda.sh helm)

# From the commit, so that no ignored file gets into a package.
source=$work/source out=$work/out
mkdir "$source" "$out"
git archive HEAD | tar -x -C "$source"

helm package "$source/charts/oncegate" --destination "$work" >&2
mv "$work/oncegate-$version.tgz" "$out/oncegate-chart-$version.tgz"
python3 -m venv "$work/python"
"$work/python/bin/python" -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$out" \
  "$source/middleware/python" >&2
(cd "$out" && npm pack --loglevel=error --ignore-scripts --no-update-notifier "$source/middleware/node" >&2)

# With musl, because a static glibc still loads the machine's libraries to look up names.
RUSTFLAGS='' cargo build --release --locked --bin oncegate --target "$musl" >&2
name=oncegate-$version-$machine-linux
"$source/packaging/manual.sh" "$work/$name"
install "$target/$musl/release/oncegate" "$work/$name/oncegate"
tar -czf "$out/$name.tar.gz" -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mode=go-w \
  --mtime="@$(git log -1 --format=%ct)" "$name"

[[ -n $program ]] || program=$(packaging/build.sh)
[[ $("$program" --version) == "oncegate $version"* ]] || fail "$program is not version $version"
VERSION=$version packaging/deb.sh "$program" "$out" >&2

(cd "$out" && sha256sum -- * >"$work/SHA256SUMS" && mv "$work/SHA256SUMS" .)
# Last, so that a failure leaves no half of a release.
mkdir -p "$(dirname "$folder")"
mv "$out" "$folder"
echo "$folder"
