#!/usr/bin/env bash
# Downloads ZooKeeper 3.9 from Debian 13 and prints its class path. Debian 12 has only 3.8.0, which
# can block a single write for seconds (ZOOKEEPER-4537).
#
#   ONCEGATE_ZK_CLASSPATH=$(tests/servers/zookeeper-3.9.sh [FOLDER]) tests/run.sh --test zookeeper
#
# It does not change the package lists of the machine. Debian 12's package `zookeeper` must be
# installed, because the other jars come from there.
set -euo pipefail

folder=${1:-${TMPDIR:-/tmp}/oncegate-zookeeper-3.9}
java=/usr/share/java

if ! compgen -G "$folder/usr/share/java/zookeeper-3*.jar" >/dev/null; then
  scratch=$(mktemp -d)
  trap 'rm -rf -- "$scratch"' EXIT
  chmod 755 "$scratch"
  mkdir -p "$scratch/lists/partial" "$scratch/cache/archives/partial" "$folder"
  # shellcheck disable=SC2016 # apt expands it
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | head -n 1)
  keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  echo "deb [signed-by=$keyring] $mirror trixie main" >"$scratch/sources.list"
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
