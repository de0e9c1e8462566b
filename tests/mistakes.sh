#!/usr/bin/env bash
# Plants mistakes in a copy of the real code. The simulation must find each, and repeat it from the
# printed seed. Without the mistake, that seed must pass.
#
# One build has all of them, and ONCEGATE_MISTAKE switches one on.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# With a target folder of its own, so that no other build can get a mistake.
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/mistakes")
export CARGO_TARGET_DIR=$work/target
rm -rf "$work/source"
mkdir -p "$work/source"
cp -R .cargo Cargo.* README.md benches config crates docs examples src tests/{simulation,support} "$work/source"
cd "$work/source"
mkdir tests && mv simulation support tests

mistakes=()

# plant PROTOCOL NAME FILE OLD NEW: replaces the only OLD in FILE. In NEW, PLANTED is true for this mistake.
plant() {
  local text switch="std::env::var(\"ONCEGATE_MISTAKE\").is_ok_and(|it| it == \"$2\")"
  text=$(<"$3")
  if [[ $text != *"$4"* || $text == *"$4"*"$4"* ]]; then
    echo "FAIL  $2: $3 must have this exactly once: $4" >&2
    exit 1
  fi
  printf '%s\n' "${text/"$4"/"${5//PLANTED/"$switch"}"}" >"$3"
  mistakes+=("$1 $2")
}

plant shared roll-call-ignores-silent-gateways crates/shared/src/patrol.rs \
  '&& self.roster.absent_from(&contact.server).is_none()' \
  '&& (PLANTED || self.roster.absent_from(&contact.server).is_none())'
plant shared write-back-omits-a-key crates/shared/src/session/restore.rs \
  'let changes = self.journal.changes(gap);' \
  'let mut changes = self.journal.changes(gap); if PLANTED { changes.pop_back(); }'
plant shared stop-ignores-the-standby crates/shared/src/session/end.rs \
  'let mut pause = PAUSES.0;' \
  'let mut pause = PAUSES.0; if PLANTED { return Ok(true); }'
plant shared accept-loss-drops-responses crates/shared/src/held.rs \
  'ending = ending.in_view_of(stored);' \
  'ending = ending.in_view_of(stored);
   if PLANTED && core.history.token_base() > self.view.contact.head.token_base { return Err(EndError::LockLost); }'
plant zookeeper session-is-given-up-with-its-lease crates/zookeeper/src/session/heartbeats.rs \
  'if is_stuck || session.is_overdue() {' \
  'if is_stuck || session.is_overdue() || is_paused && PLANTED {'
plant zookeeper restore-goes-unnoticed crates/zookeeper/src/session/witness.rs \
  'node.mzxid >= self.zxid && node.version.wrapping_sub(self.version) >= more' \
  'node.mzxid >= self.zxid && node.version.wrapping_sub(self.version) >= more || PLANTED'
plant zookeeper lost-begin-counts-as-not-applied crates/zookeeper/src/attempt/begin/new_key.rs \
  'Err(RequestError::InDoubt(_)) => Ok(' \
  'Err(RequestError::InDoubt(_)) if PLANTED => Ok(Step::Again), Err(RequestError::InDoubt(_)) => Ok('

cargo test --locked --package oncegate-simulation --no-run 2>&1 | tee "$work/build"
program=$(sed -n 's/.*Executable .*(\(.*\))$/\1/p' "$work/build")

# failure PROTOCOL MISTAKE SEEDS: prints the first broken promise, if there is one.
failure() {
  ONCEGATE_MISTAKE=$2 ONCEGATE_SEEDS=$3 "$program" --exact "$1::seeds_keep_the_promises" --nocapture >"$work/log" 2>&1 ||
    grep -o -m 1 'seed [0-9]* fails .*' "$work/log"
}

for mistake in "${mistakes[@]}"; do
  read -r protocol name <<<"$mistake"
  found=$(failure "$protocol" "$name" 0..1000)
  read -r _ seed _ <<<"$found"
  if [[ -z $found ]]; then
    echo "FAIL  $name: no seed finds it" && exit 1
  elif [[ $(failure "$protocol" "$name" "$seed") != "$found" ]]; then
    echo "FAIL  $name: seed $seed does not repeat it" && exit 1
  elif [[ -n $(failure "$protocol" none "$seed") ]]; then
    echo "FAIL  $name: seed $seed also fails without it" && exit 1
  fi
  echo "ok    $name: $found"
done
