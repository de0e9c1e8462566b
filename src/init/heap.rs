//! Asks for the heap of ZooKeeper's servers, and says how many payments fit into it and what disk they need.

use std::time::Duration;

use oncegate_core::settings::Measure;
use oncegate_tower::common::LedgerKind;
use oncegate_zookeeper::{USUAL_RECORD_BYTES, keys_that_fit};

use super::{
    draft::Draft,
    error::InitError,
    ledger,
    question::{Ask, NONE, Question},
    recipe::{FirstStore, literal},
};
use crate::config::Setup;

const HEAP: Question<'_> = Question {
    text: "\
ZooKeeper keeps each key in memory. If the gateway knows the heap, it refuses new keys before that is full.
How large is the smallest server's heap, less what its other users need?
Write a size, like 512MiB for -Xmx512m, or none.",
    flag: "--heap",
    example: NONE,
    ..Question::EXTRA
};

const NEEDS_HEAP: &str = "needs ZooKeeper's heap, or the keys can fill it; add the smallest server's \
                          heap, less what its other users need, like `--heap 512MiB` for -Xmx512m";

/// With more, ZooKeeper's elections become too long.
const RECOMMENDED_HEAP: u64 = 4 << 30;

/// What a key with an encrypted response of 3 KB takes in a snapshot.
const SNAPSHOT_BYTES: u64 = 3800;

/// The three that `autopurge` keeps, and the one that is being written.
const KEPT_SNAPSHOTS: u64 = 4;

/// By default, a server writes a snapshot after about 75,000 transactions, and a key takes four.
const KEYS_PER_SNAPSHOT: u64 = 75_000 / 4;

/// What it adds to the transaction log.
const LOGGED_BYTES: u64 = 6000;

/// The log since the oldest kept snapshot, even with `snapCount=1000000`.
const KEPT_LOG_BYTES: u64 = 8 * GIGABYTE;

const GIGABYTE: u64 = 1_000_000_000;

/// What Kafka gives ZooKeeper.
const USUAL_HEAP: u64 = 512 << 20;

/// How often `autopurge` runs.
const HOUR: Duration = Duration::from_hours(1);

const DAY: Duration = Duration::from_hours(24);

/// Checks the flag before any question, so that no answer is lost.
pub(super) fn check(given: Option<&str>, ask: Ask<'_>) -> Result<(), InitError> {
    given.map_or(Ok(()), |_| HEAP.answer(given, ask, mistake).map(drop))
}

/// Sets `heap` in the `text` of a new file. Without a dialogue, only the flag sets it.
pub(super) fn offer(
    given: Option<&str>,
    is_required: bool,
    ask: Ask<'_>,
    text: String,
) -> Result<String, InitError> {
    if !text.contains(FirstStore::NO_HEAP) {
        return Ok(text);
    }
    let heap = match given {
        Some(_) => HEAP.answer(given, ask, mistake)?,
        None if !ask.has_asked() => NONE.to_owned(),
        None if is_required => required(ask)?,
        None => HEAP.answer_or(NONE, None, ask, mistake)?,
    };
    if heap != NONE {
        return Ok(text.replace(FirstStore::NO_HEAP, &format!("    heap: {heap}\n")));
    }
    if is_required {
        return Err(InitError::Mistake { flag: "--production", mistake: NEEDS_HEAP.to_owned() });
    }
    Ok(text)
}

/// Asks until the answer is a size. Returns `none` at the end of the input.
fn required(ask: Ask<'_>) -> Result<String, InitError> {
    let text = &HEAP.text.replace(", or none.", ".");
    Question { text, example: "", ..HEAP }.answer_or(NONE, None, ask, |heap| {
        if heap.is_empty() || heap == NONE {
            return Some("production needs a size".to_owned());
        }
        mistake(heap)
    })
}

fn mistake(heap: &str) -> Option<String> {
    let settings = format!("servers: ['127.0.0.1:2181'], heap: {}", literal(heap));
    let section = format!("ledger: {{ kind: zookeeper, zookeeper: {{ {settings} }} }}");
    ledger::mistake(&section).filter(|_| heap != NONE)
}

/// Says what the heap of a new file holds, and what its servers need.
pub(super) fn add_notes(draft: &mut Draft<'_>, setup: &Setup) {
    if let Some(text) = election_note(setup) {
        draft.note(&text);
    }
    // A file for production always has `heap`, so neither asks for a change there.
    for text in [note(setup), disk_note(setup)].into_iter().flatten() {
        draft.remark(&text);
    }
}

/// What a heap holds, if each response has 3 KB.
struct Room {
    is_guessed: bool,
    keys: u64,
    /// The longest retention of the file.
    seconds: u64,
}

/// `None` for other ledgers.
fn room(setup: &Setup) -> Option<Room> {
    let LedgerKind::ZooKeeper(zookeeper) = &setup.ledger.kind else { return None };
    let rules =
        setup.routes.iter().filter_map(|it| it.idempotency.as_ref().or(it.watched.as_ref()));
    let seconds = rules.map(|it| it.policy.retention.completed).max()?.as_secs().max(1);
    let keys = keys_that_fit(zookeeper.heap.unwrap_or(USUAL_HEAP), USUAL_RECORD_BYTES);
    Some(Room { is_guessed: zookeeper.heap.is_none(), keys, seconds })
}

/// Says how much disk a server needs for a full heap. `None` for other ledgers.
fn disk_note(setup: &Setup) -> Option<String> {
    let Room { keys, seconds, .. } = room(setup)?;
    // A short retention never fills the heap, so it counts as a day.
    let keys_per_hour = keys * HOUR.as_secs() / seconds.max(DAY.as_secs());
    let snapshots = KEPT_SNAPSHOTS + keys_per_hour.div_ceil(KEYS_PER_SNAPSHOT);
    let log = KEPT_LOG_BYTES + keys_per_hour * LOGGED_BYTES;
    let bytes = (keys * SNAPSHOT_BYTES).saturating_mul(snapshots).saturating_add(log);
    Some(format!(
        "each ZooKeeper server requires `autopurge.purgeInterval=1` in its zoo.cfg, or old snapshots \
         fill its disk; with that, plan about {} GB of disk on each server (docs/stores/sizing.md)",
        bytes.div_ceil(GIGABYTE)
    ))
}

/// Says what fits with the longest retention of the file. `None` for other ledgers.
fn note(setup: &Setup) -> Option<String> {
    let Room { is_guessed, keys, seconds } = room(setup)?;
    let fit = format!(
        "about {} payments a day, if each response has 3 KB and stays for {}",
        rounded_down(keys * DAY.as_secs() / seconds),
        Measure::Duration.show(seconds * 1000)
    );
    Some(if is_guessed {
        format!(
            "write `ledger.zookeeper.heap`, or ZooKeeper can run out of memory, also for its other \
             users; a heap of {} holds {fit}",
            Measure::Size.show(USUAL_HEAP)
        )
    } else {
        format!("this heap holds {fit}; once it is full, new keys get 503 (docs/stores/sizing.md)")
    })
}

/// Names the alternatives to a heap that is too large for ZooKeeper alone.
fn election_note(setup: &Setup) -> Option<String> {
    let LedgerKind::ZooKeeper(zookeeper) = &setup.ledger.kind else { return None };
    (zookeeper.heap? > RECOMMENDED_HEAP && zookeeper.records.is_none()).then(|| {
        format!(
            "above a heap of {}, each ZooKeeper election can stop payments for minutes, because a new \
             leader first writes a snapshot of all keys; add a record store, or use PostgreSQL as the \
             ledger (docs/stores/sizing.md)",
            Measure::Size.show(RECOMMENDED_HEAP)
        )
    })
}

/// Keeps two digits, like `72,000`.
fn rounded_down(number: u64) -> String {
    let step = 10_u64.pow(number.max(10).ilog10() - 1);
    let mut text = (number / step * step).to_string();
    for place in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(place, ',');
    }
    text
}
