#!/usr/bin/env bash
# Downloads ZooKeeper 3.9.4 or later from Debian 14, once, and prints its class path. Debian 12 has only
# 3.8.0, which the manual doesn't recommend.
#
#   ONCEGATE_ZK_CLASSPATH=$(tests/servers/zookeeper-3.9.sh [FOLDER]) tests/servers/ensemble.sh start
#
# It does not change the package lists of the machine. Debian 12's package `zookeeper` must be
# installed, because the other jars come from there.
set -euo pipefail

folder=$(realpath -m "${1:-${CARGO_TARGET_DIR:-$(dirname "${BASH_SOURCE[0]}")/../../target}/tools/zookeeper-3.9}")
java=/usr/share/java

if ! compgen -G "$folder/usr/share/java/zookeeper-3*.jar" >/dev/null; then
  scratch=$(mktemp -d)
  trap 'rm -rf -- "$scratch"' EXIT
  chmod 755 "$scratch"
  mkdir -p "$scratch/lists/partial" "$scratch/cache/archives/partial" "$folder"
  # shellcheck disable=SC2016 # apt expands it
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages' | grep -v security | sed -n 1p)
  keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  echo "deb [signed-by=$keyring] $mirror forky main" >"$scratch/sources.list"
  cat >"$scratch/apt.conf" <<END
Dir::Etc::sourcelist "$scratch/sources.list";
Dir::Etc::sourceparts "/nonexistent";
Dir::State::lists "$scratch/lists";
Dir::Cache "$scratch/cache";
APT::Sandbox::User "root";
END
  export APT_CONFIG=$scratch/apt.conf
  apt-get update -qq >&2
  (cd "$scratch" && apt-get download -qq libzookeeper-java >&2)
  dpkg -x "$scratch"/libzookeeper-java_*.deb "$folder"
fi

jars=("$folder"/usr/share/java/zookeeper-jute-3*.jar "$folder"/usr/share/java/zookeeper-3*.jar)
# Jute must come first. Otherwise the manifest of zookeeper.jar would load Debian 12's version.
echo "${jars[0]}:${jars[1]}:$java/slf4j-api.jar:$java/slf4j-simple.jar:$java/metrics-core.jar:$java/snappy-java.jar:$java/servlet-api.jar"
