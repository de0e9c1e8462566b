//! Sends two requests for one order under two receipts, first in turn and then overlapping.
//!
//! A handler may mark an order as "paying", or debit a balance, before it calls its provider. With a
//! receipt, that write is committed only with the response, so a second request still reads the old row.

use std::time::Duration;

use http::StatusCode;
use tokio::time::{Instant, sleep};

use super::{
    Plan,
    call::{Call, Failure, run, sending},
    effects::{Effects, State},
    hold::Hold,
    locks::{UnlockedReads, Watcher},
    sample::Sample,
    stop::Stop,
};

/// Allows for a request that is slower than the one that was measured.
const MARGIN: Duration = Duration::from_millis(250);

const LOCK: &str = "a status like \"paying\" is committed only with the response, so lock the order's \
                    row with `SELECT … FOR UPDATE`, or claim it with a conditional UPDATE";

/// What the plan's request and a second one do in turn.
pub(super) struct InTurn<'a> {
    first: Call,
    took: Duration,
    second: &'a Sample,
    pub(super) second_status: StatusCode,
    pub(super) second_effects: Effects,
    pub(super) effects: Effects,
}

/// What they do if the second is sent while the commit of the first is held.
pub(super) struct Overlap {
    pub(super) first_status: StatusCode,
    pub(super) second_status: StatusCode,
    pub(super) effects: Effects,
    pub(super) reads: UnlockedReads,
    was_concurrent: bool,
}

pub(super) async fn in_turn<'a>(plan: &Plan, second: &'a Sample) -> Result<InTurn<'a>, Stop> {
    let first = Call::new(plan).await?;
    let before = State::settled(plan).await?;
    let started = Instant::now();
    run(&first).await?;
    let took = started.elapsed();
    let between = State::settled(plan).await?;
    let second_status = sending(&first.for_same_order(second)?).await?.status();
    let after = State::settled(plan).await?;
    let (second_effects, effects) = (after.since(&between), after.since(&before));
    Ok(InTurn { first, took, second, second_status, second_effects, effects })
}

pub(super) async fn overlap(plan: &Plan, turn: &InTurn<'_>) -> Result<Overlap, Stop> {
    let hold = Hold::new(plan, (turn.took + MARGIN) * 4).await?;
    let second = hold.call.for_same_order(turn.second)?;
    let before = State::settled(plan).await?;
    let watcher = Watcher::connect(plan).await;
    let waiting = watcher.during(hold.time, async { (hold.send().await, Instant::now()) });
    let overlapping = async {
        sleep(turn.took + MARGIN).await;
        // A replay takes no lock, so it only waits if the server runs one request at a time.
        sending(&turn.first).await?;
        let sent = Instant::now();
        Ok::<_, Failure>((sending(&second).await?.status(), sent))
    };
    let (((first, ended), reads), second) = tokio::join!(waiting, overlapping);
    let (first_status, (second_status, sent)) = (first?.status(), second?);
    Ok(Overlap {
        first_status,
        second_status,
        effects: State::settled(plan).await?.since(&before),
        reads,
        was_concurrent: ended >= sent + turn.took.min(MARGIN),
    })
}

/// Judges a request that has overlapped with itself. An API may pay one order twice, if it does so in
/// turn, too.
pub(super) fn judge(
    plan: &Plan,
    one: &Effects,
    turn: &InTurn<'_>,
    overlap: &Overlap,
) -> Result<String, Stop> {
    if overlap.effects.exceeds(&turn.effects, one) {
        let (found, expected) = (overlap.effects.describe(1), turn.effects.describe(1));
        let text = format!(
            "two overlapping requests for one order cause ({found}), but in turn only ({expected})"
        );
        return Err(Stop::Mismatch(Failure(text, LOCK)));
    }
    overlap.require_concurrency()?;
    let (first, second) = (overlap.first_status, overlap.second_status);
    let both_succeed = first.is_success() && first == second;
    let is_second_idle = !turn.second_effects.has_tables_of(one);
    let hides_second = turn.second_status != second || (is_second_idle && one.only_updates());
    if both_succeed && hides_second && plan.count.is_none() {
        return Err(Stop::Unproven(Failure(
            format!(
                "both overlapping requests for one order get {first}, and the tables don't show whether both paid"
            ),
            "count the charges with --count, and lock the order's row with `SELECT … FOR UPDATE`",
        )));
    }
    Ok(overlap.describe())
}

// === impl InTurn ===

impl InTurn<'_> {
    pub(super) fn describe(&self) -> String {
        let (status, effects) = (self.second_status, self.effects.describe(1));
        format!("a second receipt for the same order gets {status}; both cause: {effects}")
    }
}

// === impl Overlap ===

impl Overlap {
    pub(super) fn require_concurrency(&self) -> Result<(), Stop> {
        if self.was_concurrent {
            return Ok(());
        }
        Err(Stop::Unproven(Failure(
            "the server runs no second request while the first is held".to_owned(),
            "give it at least two threads or workers, and two connections to the database",
        )))
    }

    pub(super) fn describe(&self) -> String {
        let (status, effects) = (self.second_status, self.effects.describe(1));
        format!("while the first is held, the second gets {status}; both cause: {effects}")
    }
}
