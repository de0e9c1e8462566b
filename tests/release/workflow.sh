#!/usr/bin/env bash
# Tests the scripts of the release workflow, packaging/notes.sh and packaging/draft.sh, in a small made-up
# project. A stand-in for gh records its arguments, so nothing reaches GitHub.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT
tests/tools/apt.sh jq

# === The compiler ===

compiler=$(sed -n 's/^ *RUSTUP_TOOLCHAIN: //p' .github/workflows/release.yaml)
for file in .github/workflows/{ci,release}.yaml; do
  grep -qF "image: rust:$compiler-bookworm" "$file" || fail "$file must use the image rust:$compiler-bookworm"
done
grep -qF "BUILDER=rust:${compiler%.*}-" Dockerfile || fail "the Dockerfile can't use a profile of Rust $compiler"
ok "a release has the image of CI, and the compiler of the Dockerfile"

# === The project ===

mkdir "$work"/{packaging,bin,files}
cp packaging/{notes,draft}.sh "$work/packaging"
cd "$work"
printf '[workspace.package]\nversion = "1.2.3"\n' >Cargo.toml
export TAG=v1.2.3 GITHUB_SERVER_URL=https://example.com GITHUB_REPOSITORY=shop/gate

# refuses MESSAGE COMMAND...: the command fails with this message, prints nothing else, and creates no release.
refuses() {
  if "${@:2}" >output 2>errors; then fail "${*:2} succeeded, but should fail with: $1"; fi
  grep -qF -- "$1" errors || fail "${*:2} should fail with '$1', but wrote: $(cat errors)"
  [[ ! -s output ]] || fail "${*:2} failed, but printed: $(cat output)"
  [[ ! -e arguments ]] || fail "${*:2} failed, but created a release"
}

# === The notes ===

printf '## 1.2.30 - 2027-03-01\n\n- Later.\n\n## 1.2.3-rc.1 - 2027-01-01\n\n- Earlier.\n' >CHANGELOG.md
refuses "has no section for 1.2.3" packaging/notes.sh
printf '## Unreleased\n\n- New.\n\n## 1x2x3 - 2027-01-01\n\n- Other.\n' >CHANGELOG.md
refuses "has no section for 1.2.3" packaging/notes.sh
ok "a version without a section is refused, even if another version is similar"

printf '## 1.2.3 - 2027-02-01\n## 1.2.2 - 2027-01-01\n\n- Earlier.\n' >CHANGELOG.md
refuses "is empty" packaging/notes.sh
printf '## 1.2.3 - 2027-02-01\n\n### Added\n \n### Fixed\n' >CHANGELOG.md
refuses "is empty" packaging/notes.sh
ok "a section without changes is refused"

# The section fits, until its links become longer.
echo '## 1.2.3 - 2027-02-01' >CHANGELOG.md
seq --format '- [Change %.0f](README.md)' 3000 >>CHANGELOG.md
refuses "GitHub accepts only 125000" packaging/notes.sh
ok "notes that are too long for GitHub are refused"

cat >CHANGELOG.md <<'END'
# Changelog

## 1.2.30 - 2027-03-01

- Later.

## 1.2.3 - 2027-02-01

Read [the steps](steps.md#from-122) and [`a.yaml`](config/a.yaml).

### Fixed

- `handlers[0](request)` follows [the standard](https://example.org/standard), like [1.2.2](#122).

## 1.2.2 - 2027-01-01

- Earlier.
END
cat >expected-notes <<'END'
Read [the steps](https://example.com/shop/gate/blob/v1.2.3/steps.md#from-122) and [`a.yaml`](https://example.com/shop/gate/blob/v1.2.3/config/a.yaml).

### Fixed

- `handlers[0](request)` follows [the standard](https://example.org/standard), like [1.2.2](https://example.com/shop/gate/blob/v1.2.3/CHANGELOG.md#122).
END
packaging/notes.sh | diff expected-notes - || fail "the notes are wrong"
ok "the notes are the version's section, with links that work on the page of a release"

# shellcheck disable=SC2016 # the last tag must stay text
for tag in v1.2.2 v1.2.30 v1.2 v1.2.3-rc.1 1.2.3 'v*' 'v$(date)'; do
  TAG=$tag refuses "the tag is $tag, but Cargo.toml has the version 1.2.3" packaging/notes.sh
done
TAG='' refuses "TAG is not set" packaging/notes.sh
ok "a tag that is not the version is refused"

# === The draft ===

cat >bin/gh <<'END'
#!/usr/bin/env bash
set -euo pipefail
work=$(dirname "$0")/..
if [[ $1 == api ]]; then
  # The last argument is the filter.
  jq --raw-output "${!#}" "$work/releases.json"
else
  [[ -z ${UPLOAD_FAILS:-} ]] || exit 1
  printf '%s\n' "$@" >"$work/arguments"
  cat >"$work/notes"
fi
END
chmod +x bin/gh
PATH=$work/bin:$PATH
echo program >files/a.tar.gz
echo package >files/b.deb
(cd files && sha256sum a.tar.gz b.deb >SHA256SUMS)

refuses "could not list the releases" packaging/draft.sh files
ok "no draft is made if the list of releases can't be read"

echo '[{ "tag_name": "v1.2.3", "draft": true }]' >releases.json
refuses "already has a draft" packaging/draft.sh files
echo '[{ "tag_name": "v1.2.3", "draft": true }, { "tag_name": "v1.2.3", "draft": false }]' >releases.json
refuses "is already published" packaging/draft.sh files
ok "a second run changes neither a draft nor a published release"

echo '[{ "tag_name": "v1.2.30", "draft": true }, { "tag_name": "v1.2.2", "draft": false }]' >releases.json
TAG=v1.2.4 refuses "the tag is v1.2.4" packaging/draft.sh files
cp -r files damaged
echo other >damaged/b.deb
refuses "don't match SHA256SUMS" packaging/draft.sh damaged
ok "a wrong tag or a damaged file gets no draft"

UPLOAD_FAILS=1 refuses "could not complete the draft" packaging/draft.sh files
ok "a failed upload fails the job"

LC_ALL=C packaging/draft.sh files
printf '%s\n' release create v1.2.3 ./SHA256SUMS ./a.tar.gz ./b.deb --repo shop/gate --draft --verify-tag \
  --title "oncegate 1.2.3" --notes-file - | diff - arguments || fail "gh got other arguments"
diff expected-notes notes || fail "gh got other notes"
ok "the release is a draft, with each file and the notes"
