#!/usr/bin/env bash
# Copies the manual into a folder, with the files that it tells its reader to use. The archive and the
# Debian package both ship this folder.
#
#   packaging/manual.sh FOLDER
set -euo pipefail
folder=$(realpath -m "${1:?name a new folder}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

shipped=(
  README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE-* docs config examples
  charts/oncegate middleware/*/README.md tests/promises.md tests/smoke/*.sh
  tests/ensemble.sh tests/servers/{ensemble,install}.sh tests/tools/apt.sh
)

umask 022
mkdir -p "$(dirname "$folder")"
mkdir "$folder"
# Somebody who has tried the examples may have secrets and ledgers beside them.
find "${shipped[@]}" \( -name .env -o -name private -o -name secrets -o -name '*.redb*' -o -name __pycache__ \
  -o -name node_modules \) -prune -o -type f -print0 | xargs -0 cp --parents --target-directory "$folder"
chmod -R u=rwX,go=rX "$folder"

# A link to a file that stays behind, such as Rust code, becomes text with the file's path.
export SOURCE=$PWD
cd "$folder"
find . -name '*.md' -exec perl -0777 -i -pe '
  s{\[([^\[\]]*)\]\(([^)#:\s]+)[^):\s]*\)}{
    my ($link, $label, $path) = ($&, $1, $2);
    $path = ($ARGV =~ s,^\./|[^/]*$,,gr) . $path;
    1 while $path =~ s,[^/]+/\.\./,,;
    -e $path || !-e "$ENV{SOURCE}/$path" ? $link
      : index($label, $path) >= 0 ? "$label (in the source)"
      : "$label (`$path` in the source)"
  }ge' {} +
