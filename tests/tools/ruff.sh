#!/usr/bin/env bash
# Lints the Python files, and checks their formatting.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

tests/servers/install.sh python
fetch ruff-0.17.9 pip ruff==0.17.9
"$tools/ruff-0.17.9/bin/ruff" check --no-cache
"$tools/ruff-0.17.9/bin/ruff" format --no-cache --check
