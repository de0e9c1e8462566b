# shellcheck shell=bash
# shellcheck disable=SC2034 # used by those who source it
# Installs the packages of tests/week once, into cargo's build folder. For week.sh and lint.sh.

# shellcheck source=tests/tools.sh
. tests/tools.sh
trap 'rm -rf -- "$work"' EXIT

locks=$PWD/tests/week

install_packages() {
  mkdir node python &&
    cp "$locks"/package*.json node &&
    (cd node && npm ci --silent --ignore-scripts --no-audit --no-fund) &&
    (cd python && pip --require-hashes --requirement "$locks/requirements.txt")
}

tests/servers/install.sh languages
name=week-$(cat "$locks/package-lock.json" "$locks/requirements.txt" | sha256sum | cut -c1-12)
fetch "$name" install_packages
python=$tools/$name/python/bin/python

# Node.js looks for packages in the folders above a file, so the applications run from a copy.
cp -r --parents examples/receipts tests/week/apps "$work"
ln -s "$tools/$name/node/node_modules" "$work"
