#!/usr/bin/env bash
# Sends the same requests to real applications with and without the gateway, through real proxies.
# Fails for each difference that docs/reference/changed-headers.md doesn't list.
#
#   tests/chains/run.sh [APPLICATION...]      for example: tests/chains/run.sh express django-waitress
#   tests/chains/run.sh --install             only installs what the tests need
#
# ONCEGATE names the gateway. By default, that is the debug build.
#
# Needs npm and Python. Installs nginx and HAProxy as root on Debian, and the applications' packages
# once, into cargo's build folder.
set -euo pipefail
binary=${ONCEGATE:+$(realpath -e "$ONCEGATE")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

tests/tools/apt.sh haproxy=/usr/sbin/haproxy nginx=/usr/sbin/nginx openssl
. tests/chains/install.sh

"$ONCEGATE_CHAINS_TOOLS/bin/python" tests/chains/compare.py "$@"
