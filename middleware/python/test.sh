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
. middleware/install.sh

package=$packages/python
install_python
[[ -f $work/site/oncegate_receipts/py.typed ]] || fail "the archive lacks py.typed"
start_postgres

if [[ ${1:-} == bench ]]; then
  "$python" "$package/tests/bench.py"
  exit
fi

PYTHONPATH='' "$python" -m mypy --strict --cache-dir "$venv/mypy-cache" "$package/src"
find_gateway
"$python" -m unittest discover --start-directory "$package/tests" "$@"
