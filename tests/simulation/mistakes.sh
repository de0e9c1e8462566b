#!/usr/bin/env bash
# Plants mistakes in a copy of the real code. The simulation must find each, and repeat it from the
# printed seed. Without the mistake, that seed must pass. Some mistakes are for the test in each_request instead.
#
# A build has all of them, and ONCEGATE_MISTAKE switches one on. The first build has the assertions, which must
# find some of the mistakes. In the second, the oracle must find the others by itself.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# With a target folder of its own, so that no other build can get a mistake.
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/mistakes")
export CARGO_TARGET_DIR=$work/target
rm -rf "$work/source"
mkdir -p "$work/source"
cp -R .cargo Cargo.* README.md benches config crates docs examples src tests/{simulation,support} "$work/source"
cd "$work/source"
mkdir tests && mv simulation support tests

mistakes=()

# plant PROTOCOLS NAME FILE OLD NEW: replaces the only OLD in FILE. In NEW, PLANTED is true for this mistake.
# The simulation of each of the PROTOCOLS must find it.
plant() {
  local protocol text switch="std::env::var(\"ONCEGATE_MISTAKE\").is_ok_and(|it| it == \"$2\")"
  text=$(<"$3")
  if [[ $text != *"$4"* || $text == *"$4"*"$4"* ]]; then
    echo "FAIL  $2: $3 must have this exactly once: $4" >&2
    exit 1
  fi
  printf '%s\n' "${text/"$4"/"${5//PLANTED/"$switch"}"}" >"$3"
  for protocol in ${1/,/ }; do
    mistakes+=("$protocol $2")
  done
}

plant shared roll-call-ignores-silent-gateways crates/databases/src/session/monitor.rs \
  '&& self.live.absent_from(&contact.server).is_none()' \
  '&& (PLANTED || self.live.absent_from(&contact.server).is_none())'
plant shared write-back-omits-a-key crates/databases/src/session/lost_keys.rs \
  'let changes = self.journal.changes(gap);' \
  'let mut changes = self.journal.changes(gap); if PLANTED { changes.pop_back(); }'
plant shared stop-ignores-the-standby crates/databases/src/session/end.rs \
  'let mut pause = PAUSES.0;' \
  'let mut pause = PAUSES.0; if PLANTED { return Ok(true); }'
plant shared accept-loss-drops-responses crates/databases/src/keys/held.rs \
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
plant shared lease-is-ten-times-too-long crates/databases/src/session/mod.rs \
  'session_timeout.saturating_sub(MARGIN));' \
  'session_timeout.saturating_sub(MARGIN) * if PLANTED { 10 } else { 1 });'
plant zookeeper lease-is-ten-times-too-long crates/zookeeper/src/session/lease.rs \
  'self.counted.sent.after(self.terms.length())' \
  'self.counted.sent.after(self.terms.length() * if PLANTED { 10 } else { 1 })'
plant shared send-comes-before-the-intent crates/databases/src/keys/begin.rs \
  'Reply::InDoubt => {' \
  'Reply::InDoubt if PLANTED => Ok(Written::Ours(hold(0))), Reply::InDoubt => {'
plant shared commit-needs-no-lock crates/databases/src/keys/held.rs \
  'let row = row.filter(|row| !value::is_marker(row));' \
  'if PLANTED && matches!(ending, Ending::Complete(_)) {
     (change.expect, self.epoch) = (Expect::of(row.as_ref()), epoch);
     continue;
   }
   let row = row.filter(|row| !value::is_marker(row));'
plant zookeeper commit-needs-no-lock crates/zookeeper/src/attempt/held.rs \
  '(Operation::MultiCommit, vec![lock, ' \
  '(Operation::MultiCommit, vec![if PLANTED { Op::Check { path: path.clone() } } else { lock }, '
plant zookeeper read-lacks-its-barrier crates/zookeeper/src/attempt/begin/read.rs \
  'if status.is_final() && !is_confirmed {' \
  'if status.is_final() && !is_confirmed && !PLANTED {'
plant zookeeper sweeper-deletes-a-live-key crates/zookeeper/src/sweep/expire.rs \
  'found.is_expired_for(grace(), core.time())' \
  'found.is_expired_for(grace(), core.time()) || PLANTED'
plant zookeeper leader-alone-decides-expiry crates/zookeeper/src/session/time.rs \
  'self.last_expiry() >= moment' \
  '(if PLANTED { self.now() } else { self.last_expiry() }) >= moment'
plant shared sweeper-deletes-a-live-key crates/databases/src/keys/sweep.rs \
  'core.time.last_expiry().before(GRACE)' \
  'core.time.last_expiry().before(GRACE).after(Duration::from_hours(if PLANTED { 25 } else { 0 }))'
# The rule for late responses would keep each response for longer than a seed lasts.
plant '' sweeper-deletes-a-live-key crates/databases/src/keys/sweep.rs \
  '&& core.time.has_seen_within(row.version, GRACE)' \
  '&& core.time.has_seen_within(row.version, GRACE) && !PLANTED'
plant shared,zookeeper window-counts-from-before-the-write crates/ledger/src/lifecycle/late.rs \
  '(!length.is_zero() && ' \
  '(!PLANTED && !length.is_zero() && '
# The rules for late writes would make up for this mistake, so it switches them off, too.
plant shared window-counts-from-the-call-start crates/databases/src/keys/held.rs \
  'let now = core.time.latest();' \
  'let now = if PLANTED { self.intent.begun_at } else { core.time.latest() };'
plant '' window-counts-from-the-call-start crates/ledger/src/lifecycle/late.rs \
  '.then_some(Self::new(start, length))' \
  '.then_some(Self::new(start, length)).filter(|_| !PLANTED)'

plant '' late-gateway-frees-a-key crates/databases/src/write_back/merge.rs \
  'return put(!own.is_expired(time));' \
  'return put(!own.is_expired(time) || PLANTED);'
plant '' journal-keeps-all-replays crates/databases/src/write_back/journal.rs \
  'while self.replays.pop_above(' \
  'while !PLANTED && self.replays.pop_above('

# The test that fails each request must find these. Releases had them all.
plant '' lost-release-stops-the-client crates/tower/src/arbiter/settle.rs \
  'if let Err(error) = &ended {' \
  'if let Err(error) = &ended && !PLANTED {'
plant '' release-overlooks-a-later-payment crates/ledger/src/lifecycle/end.rs \
  'if record.attempt == 1 =>' \
  'if record.attempt == 1 && !PLANTED =>'
plant '' refused-hint-is-given-up crates/zookeeper/src/hints/mod.rs \
  '"could not add a hint");' \
  '"could not add a hint"); if PLANTED { return error.server_error().is_some(); }'
plant '' refused-hint-is-given-up crates/zookeeper/src/sweep/survey.rs \
  'if !found.is_expired {' \
  'if !found.is_expired && !PLANTED {'
plant '' undo-leaves-the-queue crates/zookeeper/src/attempt/undo.rs \
  '// Our lock is gone.' \
  'Err(_) if PLANTED => break,'
plant '' waiter-forgets-its-intent crates/zookeeper/src/attempt/begin/contend.rs \
  'Ok(None) => return Next::Retry,' \
  'Ok(None) => return Next::Retry, Err(RequestError::Refused { .. }) if PLANTED => return Next::Retry,'
plant '' refusal-counts-as-a-lost-lock crates/zookeeper/src/attempt/reacquire.rs \
  'Err(RequestError::InDoubt(_)) => {' \
  'Err(RequestError::Refused { index: 0, .. }) if PLANTED => return Err(Failed::Retry), Err(RequestError::InDoubt(_)) => {'
plant '' failed-read-finds-no-response crates/zookeeper/src/attempt/elsewhere.rs \
  'Err(_) if session.lost.is_cancelled() ||' \
  'Err(_) if PLANTED => break None, Err(_) if session.lost.is_cancelled() ||'
plant '' failed-look-finds-no-response crates/zookeeper/src/records/optional.rs \
  'match records.look(session, (key, Duration::ZERO), until).await {' \
  'if PLANTED { return Ok(records.find(key).await.map(Stored::Completed)); }
   match records.look(session, (key, Duration::ZERO), until).await {'

build() {
  cargo test --locked --package oncegate-simulation --config tests/simulation/optimized.toml --no-run 2>&1 | tee "$work/build"
  program=$(sed -n 's/.*Executable .*(\(.*\))$/\1/p' "$work/build")
}

# failure PROTOCOL MISTAKE SEEDS: prints the violations of the first seed that fails, if there is one.
failure() {
  local first
  ONCEGATE_MISTAKE=$2 ONCEGATE_SEEDS=$3 ONCEGATE_FAILURES=1 "$program" \
    --exact "$1::seeds_keep_the_promises" --nocapture >"$work/log" 2>&1 && return
  first=$(grep -o -m 1 'seed [0-9]* fails ' "$work/log") || return 0
  grep -o "$first.*" "$work/log"
}

# must_find PROTOCOL MISTAKE [WORDS]: a seed must fail, and with these words.
must_find() {
  local found seed
  found=$(failure "$1" "$2" 0..5000)
  read -r _ seed _ <<<"$found"
  if [[ -z $found ]]; then
    echo "FAIL  $1 $2: no seed finds it" && code=1
  elif [[ $found != *"${3:-}"* ]]; then
    echo "FAIL  $1 $2: its assertion does not find it: $found" && code=1
  elif [[ $(failure "$1" "$2" "$seed") != "$found" ]]; then
    echo "FAIL  $1 $2: seed $seed does not repeat it" && code=1
  elif [[ -n $(failure "$1" none "$seed") ]]; then
    echo "FAIL  $1 $2: seed $seed also fails without it" && code=1
  else
    echo "ok    $1 $2: ${found%%$'\n'*}"
  fi
}

# must_break MISTAKE RULE: the test that fails each request must report this rule.
must_break() {
  local found
  ONCEGATE_MISTAKE=$1 "$program" each_request:: >"$work/log" 2>&1 || true
  if found=$(grep -m 1 "rule $2: .* runs)$" "$work/log"); then
    echo "ok    $1: $found"
  else
    echo "FAIL  $1: no run breaks rule $2" && code=1
  fi
}

build
must_break lost-release-stops-the-client 4
must_break release-overlooks-a-later-payment 7
must_break refused-hint-is-given-up 5
must_break undo-leaves-the-queue 7
must_break waiter-forgets-its-intent 7
must_break refusal-counts-as-a-lost-lock 7
must_break failed-read-finds-no-response 7
must_break failed-look-finds-no-response 7
must_find shared lease-is-ten-times-too-long 'a lease outlasts the timeout'
must_find zookeeper lease-is-ten-times-too-long 'a lease outlasts its session'
must_find shared late-gateway-frees-a-key 'a late gateway frees a key'
must_find shared journal-keeps-all-replays 'a journal takes more than'

sed -i 's/debug-assertions = true/debug-assertions = false/' tests/simulation/optimized.toml
build
for mistake in "${mistakes[@]}"; do
  read -r protocol name <<<"$mistake"
  must_find "$protocol" "$name"
done
exit "${code:-0}"
