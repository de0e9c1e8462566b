#!/usr/bin/env bash
# Lints the Python files, and checks their formatting.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. tests/tools.sh
trap 'rm -rf -- "$work"' EXIT

python3 -c 'import ensurepip' 2>/dev/null || tests/packages.sh python3-venv
fetch ruff-0.14.0 pip ruff==0.14.0
"$tools/ruff-0.14.0/bin/ruff" check --no-cache
"$tools/ruff-0.14.0/bin/ruff" format --no-cache --check
