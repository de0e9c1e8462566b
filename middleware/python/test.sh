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

PYTHONPATH='' "$python" -m mypy --strict --cache-dir "$venv/mypy-cache" --follow-imports=silent \
  "$package/src" "$package"/tests/{app_orders,test_setup,test_verify}.py
find_gateway
tests/tools/apt.sh curl redis-server

run_tests() { "$python" -m unittest discover --start-directory "$package/tests" "$@"; }
test_verify() { run_tests --pattern test_verify.py; }
if (($# > 0)); then
  run_tests "$@"
else
  side_by_side test_verify run_tests --pattern 'test_[!v]*.py'
fi
