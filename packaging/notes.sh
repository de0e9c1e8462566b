#!/usr/bin/env bash
# Checks that a tag is the version in Cargo.toml, and prints that version's section of the changelog
# as the notes of a release.
#
#   TAG=v1.2.3 packaging/notes.sh
#
# Relative links don't work on the page of a release, so they become links to the tag's files in
# GITHUB_REPOSITORY. A workflow has that variable. Elsewhere, the links get a placeholder.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# GitHub refuses notes with more characters than this. A character has at least one byte.
MAX_BYTES=125000

fail() {
  echo "FAIL  $*" >&2
  exit 1
}

[[ -n ${TAG:-} ]] || fail "TAG is not set; run: TAG=v1.2.3 packaging/notes.sh"
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
[[ $TAG == "v$version" ]] ||
  fail "the tag is $TAG, but Cargo.toml has the version $version; delete the tag, and tag the release's commit with v and its version"

# The space keeps 1.2.3 apart from 1.2.30 and 1.2.3-rc.1.
section=$(awk -v heading="## $version " '
  /^## / {
    inside = index($0, heading) == 1
    found = found || inside
    next
  }
  inside { print }
  END { exit !found }' CHANGELOG.md) ||
  fail "CHANGELOG.md has no section for $version; add one with the heading: ## $version - YYYY-MM-DD"
grep -qvE '^(#|[[:space:]]*$)' <<<"$section" ||
  fail "the section for $version in CHANGELOG.md is empty; list the changes there"

export FILES_URL=${GITHUB_SERVER_URL:-https://github.com}/${GITHUB_REPOSITORY:-OWNER/NAME}/blob/$TAG
notes=$(perl -0777 -pe '
  sub absolute {
    my ($target) = @_;
    return $target if $target =~ /^[a-z]+:/;
    return "$ENV{FILES_URL}/CHANGELOG.md$target" if $target =~ /^#/;
    return "$ENV{FILES_URL}/$target";
  }
  s/\A\n+//;
  # Code between backticks can look like a link, and stays as it is.
  s{ (?<code> (?<ticks>`+) .*? \k<ticks> ) | \]\( (?<target> [^)\s]+ ) }
   { $+{code} // "](" . absolute($+{target}) }gsex;' <<<"$section")

bytes=$(wc -c <<<"$notes")
((bytes <= MAX_BYTES)) ||
  fail "the notes for $version have $bytes bytes, but GitHub accepts only $MAX_BYTES; shorten the section in CHANGELOG.md"
printf '%s\n' "$notes"
