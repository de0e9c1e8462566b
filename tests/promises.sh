#!/usr/bin/env bash
# Compares the tests that docs/promises.md links with those that have passed. Each LOG has the output of
# `cargo test`.
#
#   tests/promises.sh one LOG...    at least one test of each promise has passed
#   tests/promises.sh all LOG...    all of them have
set -euo pipefail

page=$(dirname "${BASH_SOURCE[0]}")/../docs/promises.md
awk -v wanted="$1" -v page="$page" '
  # The output of a server can fall between a name and its result. So a test counts if it has begun, is
  # not ignored, and its program passes. A test for several stores is a module, with one test for each.
  FILENAME != page {
    if (match($0, /test [A-Za-z0-9_:]+ \.\.\. /) && !/\.\.\. ignored/) begun = begun "::" substr($0, RSTART + 5, RLENGTH - 10)
    if (/test result: ok/) for (n = split(begun, parts, "::"); n; n--) passed[parts[n]] = 1
    if (/test result: /) begun = ""
    next
  }
  /^\*\*/ { promise = $0 }
  /^- \[`[a-z0-9_]+`\]\(.*\.rs\)/ {
    split($0, parts, "`")
    linked++
    held[promise] += (parts[2] in passed)
    if (parts[2] in passed) ran++
    else if (wanted != "one") { print "FAIL  this test has not passed: " parts[2]; failed = 1 }
  }
  END {
    for (promise in held) {
      promises++
      if (!held[promise]) { print "FAIL  no test has passed for " promise; failed = 1 }
    }
    printf "promises: %d of the %d tests of %d promises have passed\n", ran, linked, promises
    exit failed || !linked
  }' "${@:2}" "$page"
