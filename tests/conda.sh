#!/usr/bin/env bash
# Prints the folder of a program that Debian doesn't have. If it isn't on the PATH, micromamba installs it
# from conda-forge into cargo's build folder. Without micromamba, this exits with 77.
#
#   PATH+=:$(tests/conda.sh traefik)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

declare -A versions=([traefik]=3.7 ["cargo-deny"]=0.19)

if found=$(command -v "$1"); then
  dirname "$found"
  exit
fi
. tests/tools.sh
trap 'rm -rf -- "$work"' EXIT
command -v micromamba >/dev/null || cannot_run "put $1 or micromamba on the PATH"
name=$1-${versions[$1]}
fetch "$name" micromamba create --quiet --yes --prefix ./root --override-channels --channel conda-forge \
  "$1=${versions[$1]}"
echo "$tools/$name/root/bin"
