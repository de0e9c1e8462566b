#!/usr/bin/env bash
# Tests `expect_continue` in front of Tomcat and Go, whose handlers also run without their body.
#
#   tests/lenient/run.sh [BINARY]      by default, it builds the gateway
set -euo pipefail
binary=${1:+$(realpath -e "$1")}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

jars=/usr/share/java/tomcat10
tests/tools/apt.sh python3 golang-go=go default-jdk-headless=javac \
  "libtomcat10-embed-java=$jars-embed-core.jar" "libtomcat10-java=$jars-annotations-api.jar"

if [[ -z $binary ]]; then
  # Tests also build the program, so after them this builds nothing.
  cargo test --locked --no-run --quiet --test config
  binary=$target/debug/oncegate
fi

export CLASSPATH=$work:$jars-embed-core.jar:$jars-annotations-api.jar
javac -d "$work" tests/lenient/Api.java
GOCACHE=$tools/go-cache GOPROXY=off go build -o "$work/api" tests/lenient/api.go
PYTHONPATH=tests/compatibility python3 -B tests/lenient/faults.py "$binary" "$work"
