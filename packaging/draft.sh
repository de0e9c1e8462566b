#!/usr/bin/env bash
# Creates a draft release on GitHub, with the files of release.sh and the notes of notes.sh. It prints the
# draft's address, and publishes nothing.
#
#   TAG=v1.2.3 GITHUB_REPOSITORY=OWNER/NAME packaging/draft.sh FOLDER
#
# It never changes a release that exists. Users may have the files of a published one, and a maintainer may
# have edited a draft.
#
# Needs gh, with a token that may write to the repository. Other tokens don't see drafts.
set -euo pipefail
if (($# != 1)) || [[ $1 == -* || -z ${GITHUB_REPOSITORY:-} ]]; then
  sed -n '2,/^set -/{/^#/s/^# \{0,1\}//p}' "$0" >&2
  exit 2
fi

fail() {
  echo "FAIL  $*" >&2
  exit 1
}

# This also checks the tag.
notes=$("$(dirname "${BASH_SOURCE[0]}")/notes.sh")

cd "$1"
sha256sum --check --quiet SHA256SUMS >&2 || fail "the files in $1 don't match SHA256SUMS; make them again"

# GitHub accepts several drafts for one tag, and its lookup by tag finds none of them. So this reads the list.
existing=$(gh api --paginate "repos/$GITHUB_REPOSITORY/releases" \
  --jq '.[] | select(.tag_name == env.TAG) | if .draft then "draft" else "published" end') ||
  fail "could not list the releases of $GITHUB_REPOSITORY; run this job again"
case $existing in
*published*) fail "$TAG is already published, so its files stay as they are; release a new version" ;;
*draft*) fail "$TAG already has a draft; to replace it, delete the draft but not the tag, and run this job again" ;;
esac

# Without --verify-tag, publishing the draft would create a missing tag on the default branch.
gh release create "$TAG" ./* --repo "$GITHUB_REPOSITORY" --draft --verify-tag \
  --title "oncegate ${TAG#v}" --notes-file - <<<"$notes" ||
  fail "could not complete the draft for $TAG; delete it if it exists, and run this job again"
