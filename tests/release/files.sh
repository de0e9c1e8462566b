#!/usr/bin/env bash
# Runs or installs each file of a release, outside the checkout. Needs root on Debian.
#
#   tests/release/files.sh FOLDER    a release that packaging/release.sh has made
#   tests/release/files.sh           makes one first, without optimisation
set -euo pipefail
release=${1:+$(realpath -e "$1")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
. tests/servers/ports.sh
demo=
clean_up() {
  [[ -z $demo ]] || { kill "$demo" && wait "$demo"; } || true
  rm -rf --one-file-system -- "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

((EUID == 0)) || cannot_run "it needs root on Debian"
tests/tools/apt.sh mmdebstrap curl
. tests/tools/languages.sh
PATH+=:$(tests/tools/conda.sh helm)
reserve_ports port
checkout=$PWD

if [[ -z $release ]]; then
  [[ -z $(git status --porcelain) ]] || cannot_run "a release is made of a commit, so commit your changes first"
  # Tests also build the program, so after the step `test` this builds nothing.
  cargo test --locked --no-run --quiet --test config
  release=$(ONCEGATE=$target/debug/oncegate CARGO_TARGET_DIR=$target/unoptimised COMPRESSION=gzip \
    CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
    packaging/release.sh "$work/release")
fi

cd "$release"
sha256sum --check --quiet SHA256SUMS
files=(*)
((${#files[@]} == 6 && $(wc -l <SHA256SUMS) == 5)) || fail "SHA256SUMS doesn't list five files beside it: ${files[*]}"
ok "the checksums fit"
cd "$work"

# replays ROOT PROGRAM MANUAL: the program runs the demo inside ROOT, and passes the smoke test in MANUAL.
replays() {
  chroot "$1" "$2" demo --listen "127.0.0.1:$port" --admin "127.0.0.1:$((port + 1))" \
    --api "127.0.0.1:$((port + 2))" >demo.log 2>&1 &
  demo=$!
  curl -sf --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "http://127.0.0.1:$((port + 1))/readyz" ||
    fail "$2 does not start: $(cat demo.log)"
  BASE_URL=http://127.0.0.1:$port "$3/tests/smoke/replay.sh" >smoke.log 2>&1 || fail "$(cat smoke.log demo.log)"
  [[ $(curl -s "http://127.0.0.1:$((port + 2))/executions") == 2 ]] || fail "the API did not run once for each caller"
  kill "$demo"
  wait "$demo" || fail "$2 does not stop well: $(cat demo.log)"
  demo=
}

mkdir -p empty/{tmp,dev}
mknod empty/dev/urandom c 1 9
tar -xzf "$release"/oncegate-*-linux.tar.gz -C empty --strip-components=1
"$checkout/tests/release/manual.sh" empty empty/oncegate
replays empty /oncegate empty
install -D -m 600 <(echo the-admin-token-of-the-test) empty/config/private/admin-token
chroot empty /oncegate check --config /config/oncegate.yaml >/dev/null
[[ -s empty/LICENSE-MIT && -s empty/docs/README.md ]] || fail "the archive lacks a licence or the manual"
ok "the archive's binary replays a charge, on a system without any library"
static=$(COMPRESSION=none "$checkout/packaging/deb.sh" empty/oncegate . 2>deb.log) || fail "$(cat deb.log)"
[[ $(dpkg-deb --field "$static" Depends) == passwd ]] || fail "a package of the static binary needs a library"

# shellcheck disable=SC2016 # apt expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | head -n 1)
needs=$(dpkg-deb --field "$release"/oncegate_*.deb Depends | sed 's/ *([^)]*)//g; s/ *|[^,]*//g; s/ //g')
mmdebstrap --quiet --variant=apt --include="$needs" "$(. /etc/os-release && echo "$VERSION_CODENAME")" debian "$mirror"
cp "$release"/oncegate_*.deb debian/oncegate.deb
chroot debian dpkg --install oncegate.deb >dpkg.log 2>&1 || fail "$(cat dpkg.log)"
"$checkout/tests/release/manual.sh" debian/usr/share/doc/oncegate debian/usr/bin/oncegate
replays debian oncegate debian/usr/share/doc/oncegate
ok "the Debian package installs on a small Debian, and replays a charge"

export HELM_CACHE_HOME=$work/helm HELM_CONFIG_HOME=$work/helm HELM_DATA_HOME=$work/helm
helm template api "$release"/oncegate-chart-*.tgz >manifests.yaml
version=$(empty/oncegate --version | cut -d ' ' -f 2)
grep -q "image: oncegate:$version$" manifests.yaml || fail "the chart doesn't run version $version"
ok "the chart renders, with the image of this version"

python3 -m venv python
python/bin/python -m pip install --quiet --disable-pip-version-check "$release"/*.whl django 'sqlalchemy<2.2'
python/bin/python -c 'import oncegate_receipts.asgi, oncegate_receipts.django'
ok "the Python package installs, and its middlewares load"

mkdir node && cd node
echo '{}' >package.json
npm install --loglevel=error --ignore-scripts --no-audit --no-fund --no-update-notifier \
  "$release"/oncegate-receipts-*.tgz >/dev/null
node --eval 'require("oncegate-receipts"); import("oncegate-receipts")'
ok "the Node.js package installs, and loads"
