#!/usr/bin/env bash
# Builds the package, installs its archive, checks its types, and tests it with PostgreSQL.
#
#   middleware/python/test.sh [-k PATTERN]   the arguments go to unittest
#   middleware/python/test.sh bench          measures the latency instead
#
# ONCEGATE_BIN names the gateway. The default is the debug build.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# The benchmark's commits go to a real disk.
[[ ${1:-} == bench ]] || . tests/servers/memory.sh
. tests/tools.sh
. tests/servers/ports.sh
trap 'rm -rf -- "$work"' EXIT

package=$PWD/middleware/python
tests/servers/install.sh languages
name=python-receipts-$(sha256sum <"$package/tests/requirements.txt" | cut -c1-12)
fetch "$name" pip --requirement "$package/tests/requirements.txt"
python=$tools/$name/bin/python
export PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 PIP_DISABLE_PIP_VERSION_CHECK=1

"$python" -m pip wheel --quiet --no-index --no-build-isolation --wheel-dir "$work" "$package"
"$python" -m pip install --quiet --no-index --target "$work/site" "$work"/*.whl
[[ -f $work/site/oncegate_receipts/py.typed ]] || fail "the archive lacks py.typed"

reserve_ports ONCEGATE_PG_PORT
export ONCEGATE_PG_DIR=$work/postgres ONCEGATE_PG_SERVERS=1
# PostgreSQL can run as another user, who must reach its folder.
chmod go+x "$work"
trap 'tests/servers/postgres.sh destroy; rm -rf -- "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
tests/servers/postgres.sh start

if [[ ${1:-} == bench ]]; then
  PYTHONPATH=$work/site "$python" "$package/tests/bench.py"
  exit
fi

"$python" -m mypy --strict --cache-dir "$tools/$name/mypy-cache" "$package/src"
if [[ -z ${ONCEGATE_BIN:-} ]]; then
  # With an example, cargo chooses the same features as for tests, and can reuse their build.
  cargo build --locked --quiet --bin oncegate --example receipts
fi
export ONCEGATE_BIN=${ONCEGATE_BIN:-$target/debug/oncegate}
PYTHONPATH=$work/site "$python" -m unittest discover --start-directory "$package/tests" "$@"
