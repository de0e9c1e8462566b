#!/usr/bin/env bash
# Installs Debian packages if a program or a file of theirs is missing.
#
#   tests/packages.sh curl nginx-light=nginx python3-h2=/usr/lib/python3/dist-packages/h2
set -euo pipefail

# Tests run at once, but apt-get doesn't. Later ones then find the packages of the first.
exec 9<"$0"
flock 9

missing=()
for package in "$@"; do
  wanted=${package#*=}
  command -v "$wanted" >/dev/null || [[ $wanted == /* && -e $wanted ]] || missing+=("${package%%=*}")
done
((${#missing[@]} == 0)) && exit
((EUID == 0)) || {
  echo "install these packages first, or run this as root: ${missing[*]}" >&2
  exit 1
}
# Debian starts the service of a new package, unless this program forbids it.
policy=/usr/sbin/policy-rc.d
if [[ ! -e $policy ]]; then
  trap 'rm -f "$policy"' EXIT
  printf '#!/bin/sh\nexit 101\n' >"$policy"
  chmod +x "$policy"
fi
# Without the lock, which a service of a package would keep.
{
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}"
} >&2 9<&-
