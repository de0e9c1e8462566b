#!/usr/bin/env bash
# Checks that tests/promises.md lists tests for each promise of docs/guide/promises-and-failures.md, and compares them with
# those that have passed. Each LOG has the output of `cargo test`.
#
#   tests/promises.sh one LOG...    at least one test of each promise has passed
#   tests/promises.sh all LOG...    all of them have
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
page=$here/../docs/guide/promises-and-failures.md
list=$here/promises.md
awk -v wanted="$1" -v page="$page" -v list="$list" '
  function fail(text) { print "FAIL  " text; failed = 1 }

  # A promise is the bold beginning of a line in the section "Promises".
  FILENAME == page {
    if (/^## /) section = $0
    if (section == "## Promises" && /^\*\*/) {
      split($0, parts, /\*\*/)
      gsub(/\[|\]\([^)]*\)|\.$/, "", parts[2])
      promised[parts[2]] = 1
    }
    next
  }
  FILENAME == list {
    if (/^## /) {
      promise = substr($0, 4)
      held[promise] += 0
    } else if (/^- \[`[a-z0-9_]+`\]\(.*\.rs\)$/) {
      split($0, parts, "`")
      linked++
      held[promise] += (parts[2] in passed)
      if (parts[2] in passed) ran++
      else if (wanted != "one") fail("this test has not passed: " parts[2])
    } else if (/^ *[-*] /) fail("this line of tests/promises.md is not a link to a test: " $0)
    next
  }
  # The output of a server can fall between a name and its result. So a test counts if it has begun, is
  # not ignored, and its program passes. A test for several stores is a module, with one test for each.
  {
    if (match($0, /test [A-Za-z0-9_:]+ \.\.\. /) && !/\.\.\. ignored/) begun = begun "::" substr($0, RSTART + 5, RLENGTH - 10)
    if (/test result: ok/) for (n = split(begun, parts, "::"); n; n--) passed[parts[n]] = 1
    if (/test result: /) begun = ""
  }
  END {
    for (promise in promised) if (!(promise in held)) fail("tests/promises.md lacks this promise: " promise)
    for (promise in held) {
      promises++
      if (!(promise in promised)) fail("docs/guide/promises-and-failures.md lacks this promise: " promise)
      if (!held[promise]) fail("no test has passed for this promise: " promise)
    }
    printf "promises: %d of the %d tests of %d promises have passed\n", ran, linked, promises
    exit failed || !linked
  }' "${@:2}" "$page" "$list"
