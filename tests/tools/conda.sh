#!/usr/bin/env bash
# Prints the folder of a program that Debian doesn't have. If it isn't on the PATH, micromamba installs it
# from conda-forge into cargo's build folder. Without micromamba, this exits with 77.
#
#   PATH+=:$(tests/tools/conda.sh traefik)
#
# With --node, it installs Node.js and npm, whatever is on the PATH. So do --postgres, --redis and --valkey for
# those servers.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

declare -A packages=(
  [actionlint]=actionlint=1.7
  [traefik]=traefik=3.7
  ["cargo-deny"]=cargo-deny=0.19
  ["kube-apiserver"]=kubernetes-server=1.34
  [kubelet]=kubernetes-node=1.34
  [kubectl]=kubernetes-client=1.34
  [helm]=kubernetes-helm=4.2
  ["--node"]=nodejs=26
  ["--postgres"]=postgresql=18
  ["--redis"]=redis-server=8.8
  ["--valkey"]=valkey-server=9.1
)

if found=$(command -v -- "$1"); then
  dirname "$found"
  exit
fi
. tests/tools/common.sh
trap 'rm -rf -- "$work"' EXIT
command -v micromamba >/dev/null || cannot_run "put ${1/--node/Node.js 26 or later with npm,} or micromamba on the PATH"
name=${packages[$1]/=/-}
# Programs contain the path of their folder, which `fetch` renames.
create() {
  micromamba create --quiet --yes --prefix ./root --relocate-prefix "$tools/$name/root" \
    --override-channels --channel conda-forge "$1"
}
if [[ $1 == --node ]]; then
  # This folder comes first on the PATH, so it must not have the package's other programs, such as openssl.
  create_node() { create "$1" && mkdir bin && ln -s ../root/bin/{node,npm} bin; }
  fetch "$name" create_node "${packages[$1]}"
  echo "$tools/$name/bin"
else
  fetch "$name" create "${packages[$1]}"
  echo "$tools/$name/root/bin"
fi
