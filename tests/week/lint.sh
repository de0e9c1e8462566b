#!/usr/bin/env bash
# Checks the types in benches, examples, tests/image, tests/ops and tests/week, and lints their JavaScript.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# shellcheck source=tests/week/install.sh
. tests/week/install.sh

"$python" -m mypy --strict --cache-dir "$venv/mypy-cache" \
  benches/{compare,cost,reconcile}/*.py tests/chart/{images,shop}.py examples/orders/*/*.py examples/receipts/*.py tests/image/*.py tests/ops/*.py tests/week/*.py tests/week/apps/*.py
# The helpers that it imports have no types.
MYPYPATH=tests/compatibility "$python" -m mypy --strict --cache-dir "$venv/mypy-cache" \
  --follow-imports silent --allow-untyped-calls tests/release/upgrade_spellings.py

cp tests/console/eslint.config.mjs "$work"
cd "$work"
scripts=(examples/receipts/*.mjs tests/week/apps/*.mjs)
node_modules/.bin/eslint "${scripts[@]}" tests/week/stacks/*.mjs
node_modules/.bin/tsc --allowJs --noEmit --strict --skipLibCheck --target es2023 --module preserve \
  --types node "${scripts[@]}"
ok "eslint and tsc: ${#scripts[@]} files"
