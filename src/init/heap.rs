//! Asks for the heap of ZooKeeper's servers, and says how many payments fit into it.

use std::time::Duration;

use oncegate_core::settings::Measure;
use oncegate_tower::common::LedgerKindModel;

use super::{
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

/// The length of the record for an encrypted response of 3 KB.
const RECORD_BYTES: u64 = 3650;

/// What Kafka gives ZooKeeper.
const USUAL_HEAP: u64 = 512 << 20;

const DAY: Duration = Duration::from_hours(24);

/// Checks the flag before any question, so that no answer is lost.
pub(super) fn check(given: Option<&str>, ask: Ask<'_>) -> Result<(), InitError> {
    given.map_or(Ok(()), |_| HEAP.answer(given, ask, mistake).map(drop))
}

/// Sets `heap` in the `text` of a new file. Scripts aren't asked, because older ones have no answer.
pub(super) fn offer(given: Option<&str>, ask: Ask<'_>, text: String) -> Result<String, InitError> {
    if !text.contains(FirstStore::NO_HEAP) || (given.is_none() && !ask.has_person()) {
        return Ok(text);
    }
    let heap = HEAP.answer_or(NONE, given, ask, mistake)?;
    if heap == NONE {
        return Ok(text);
    }
    Ok(text.replace(FirstStore::NO_HEAP, &format!("    heap: {heap}\n")))
}

fn mistake(heap: &str) -> Option<String> {
    let settings = format!("servers: ['127.0.0.1:2181'], heap: {}", literal(heap));
    let section = format!("ledger: {{ kind: zookeeper, zookeeper: {{ {settings} }} }}");
    ledger::mistake(&section).filter(|_| heap != NONE)
}

/// Says what fits with the longest retention of the file. `None` for other ledgers.
pub(super) fn note(setup: &Setup) -> Option<String> {
    let LedgerKindModel::ZooKeeper(zookeeper) = &setup.ledger.kind else { return None };
    let rules =
        setup.routes.iter().filter_map(|it| it.idempotency.as_ref().or(it.watched.as_ref()));
    let seconds = rules.map(|it| it.policy.retention.completed).max()?.as_secs().max(1);
    let keys =
        oncegate_zookeeper::keys_that_fit(zookeeper.heap.unwrap_or(USUAL_HEAP), RECORD_BYTES);
    let fit = format!(
        "about {} payments a day, if each response has 3 KB and stays for {}",
        rounded_down(keys * DAY.as_secs() / seconds),
        Measure::Duration.show(seconds * 1000)
    );
    Some(if zookeeper.heap.is_some() {
        format!("this heap holds {fit}; once it is full, new keys get 503 (docs/stores/sizing.md)")
    } else {
        format!(
            "write `ledger.zookeeper.heap`, or ZooKeeper can run out of memory, also for its other \
             users; a heap of {} holds {fit}",
            Measure::Size.show(USUAL_HEAP)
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
