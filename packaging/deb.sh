#!/usr/bin/env bash
# Packs a program that is already built into a Debian package, and prints the package's name.
#
#   packaging/deb.sh target/release/oncegate [FOLDER]
#
# VERSION replaces the version in Cargo.toml, and COMPRESSION is xz by default. Needs dpkg and binutils.
set -euo pipefail
program=$(realpath "$1")
folder=$(realpath "${2:-.}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=${VERSION:-$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)}
architecture=$(dpkg --print-architecture)
root=$(mktemp -d)
trap 'rm -rf -- "$root"' EXIT
chmod 755 "$root"

# put MODE FILE TARGET: copies a file. Without FILE, it comes from standard input.
put() { install -D -m "$1" "$2" "$root/$3"; }

put 755 "$program" usr/bin/oncegate
put 644 config/oncegate.service usr/lib/systemd/system/oncegate.service
put 644 config/oncegate.socket usr/lib/systemd/system/oncegate.socket
put 644 config/oncegate.yaml etc/oncegate/oncegate.yaml
"$program" man | gzip -9n | put 644 /dev/stdin usr/share/man/man1/oncegate.1.gz
"$program" completions bash | put 644 /dev/stdin usr/share/bash-completion/completions/oncegate
"$program" completions zsh | put 644 /dev/stdin usr/share/zsh/vendor-completions/_oncegate
"$program" completions fish | put 644 /dev/stdin usr/share/fish/vendor_completions.d/oncegate.fish
packaging/manual.sh "$root/usr/share/doc/oncegate"
{
  echo "License: Apache-2.0 OR MIT"
  cat LICENSE-MIT LICENSE-APACHE
} | put 644 /dev/stdin usr/share/doc/oncegate/copyright

# The newest version of the C library that the program needs.
# A static one needs none.
glibc=$(objdump -T "$program" | sed -n 's/.*GLIBC_\([0-9][0-9.]*\).*/\1/p' | sort -uV | tail -n 1)
libraries=${glibc:+libc6 (>= $glibc), libgcc-s1, }
if [[ $(objdump -p "$program") == *libgssapi_krb5* ]]; then
  libraries+="libgssapi-krb5-2, "
fi
size=$(du -sk "$root" | cut -f 1)
mkdir -m 755 "$root/DEBIAN"
sed -e "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/" \
  -e "s/@LIBRARIES@/$libraries/" packaging/debian/control >"$root/DEBIAN/control"
echo /etc/oncegate/oncegate.yaml >"$root/DEBIAN/conffiles"
for script in postinst prerm postrm; do
  put 755 "packaging/debian/$script" "DEBIAN/$script"
done
dpkg-deb --root-owner-group -Z"${COMPRESSION:-xz}" --build "$root" "$folder/oncegate_${version}_$architecture.deb" >&2
echo "$folder/oncegate_${version}_$architecture.deb"
