#!/usr/bin/env bash
# Checks the manual of an unpacked archive or an installed package.
#
#   tests/release/manual.sh FOLDER PROGRAM
set -euo pipefail
folder=$(realpath -e "$1") program=$(realpath -e "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT

find docs -name '*.md' >"$work/wanted"
cd "$folder"
{
  LC_ALL=C grep -aoP 'docs/[\w/-]+\.md' "$program" || fail "$program names no page"
  grep -rhoP 'docs/[\w/-]+\.md' config charts examples
  # The scripts that the guide tells its reader to run.
  grep -rhoP '\b(tests|examples)/[\w/-]+\.(sh|py)' docs/guide
  find . -name '*.md' -exec perl -0777 -ne '
    s/^ *```.*?^ *```//gms;
    my $folder = $ARGV =~ s,[^/]*$,,r;
    print "$folder$_\n" for /\]\(([^)#:\s]+)[)#]/g' {} +
} >>"$work/wanted"
missing=$(sort -u "$work/wanted" | while read -r path; do [[ -e $path ]] || echo "$path"; done)
[[ -z $missing ]] || fail "$folder lacks: $missing"

tests/ensemble.sh servers >/dev/null || fail "tests/ensemble.sh does not run in $folder"
ok "the manual has each page that the program names, and each link leads to a file"
