# shellcheck shell=bash
# Provides Python, and Node.js 26 or later with npm. For other scripts, in the root of the repository.

tests/servers/install.sh python

# Debian 12 has only Node.js 18.
if ! { command -v npm && node --eval 'process.exit(+(parseInt(process.versions.node) < 26))'; } &>/dev/null; then
  PATH=$(tests/tools/conda.sh --node):$PATH
fi
