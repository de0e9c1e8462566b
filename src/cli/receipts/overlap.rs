//! Sends one order under two receipts, first in turn and then overlapping.
//!
//! A handler may mark an order as "paying" before it calls its provider. With a receipt, that mark is
//! committed only with the response, so a second request still finds the order open.

use std::time::Duration;

use http::StatusCode;
use tokio::time::{Instant, sleep};

use super::{
    Plan,
    call::{Call, Failure, run, sending},
    effects::{Effects, State},
    hold::Hold,
    stop::Stop,
};

/// Allows for a request that is slower than the one that was measured.
const MARGIN: Duration = Duration::from_millis(250);

const LOCK: &str = "a status like \"paying\" is committed only with the response, so read the order \
                    with `SELECT … FOR UPDATE`, or claim it with a conditional UPDATE";

/// What two requests for one order do in turn.
pub(super) struct InTurn {
    first: Call,
    took: Duration,
    second_status: StatusCode,
    is_second_idle: bool,
    effects: Effects,
}

pub(super) async fn in_turn(plan: &Plan, one: &Effects) -> Result<InTurn, Stop> {
    let first = Call::new(plan).await?;
    let before = State::settled(plan).await?;
    let started = Instant::now();
    run(&first).await?;
    let took = started.elapsed();
    let between = State::settled(plan).await?;
    let second_status = sending(&first.for_same_order(plan)?).await?.status();
    let after = State::settled(plan).await?;
    let changed = after.since(&between).tables;
    let is_second_idle = !one.tables.keys().all(|name| changed.contains_key(name));
    Ok(InTurn { first, took, second_status, is_second_idle, effects: after.since(&before) })
}

pub(super) async fn overlap(plan: &Plan, one: &Effects, turn: &InTurn) -> Result<String, Stop> {
    let hold = Hold::new(plan, (turn.took + MARGIN) * 4).await?;
    let second = hold.call.for_same_order(plan)?;
    let before = State::settled(plan).await?;
    let waiting = async { (hold.send().await, Instant::now()) };
    let overlapping = async {
        sleep(turn.took + MARGIN).await;
        // A replay takes no lock, so it only waits if the server runs one request at a time.
        sending(&turn.first).await?;
        let sent = Instant::now();
        Ok::<_, Failure>((sending(&second).await?.status(), sent))
    };
    let ((first, ended), second) = tokio::join!(waiting, overlapping);
    let (first, (second, sent)) = (first?.status(), second?);
    let found = State::settled(plan).await?.since(&before);
    if found.exceeds(&turn.effects, one) {
        let (found, expected) = (found.describe(1), turn.effects.describe(1));
        let text = format!(
            "two overlapping requests for one order cause ({found}), but in turn only ({expected})"
        );
        return Err(Failure(text, LOCK).into());
    }
    if ended < sent + turn.took.min(MARGIN) {
        return Err(Stop::Unproven(Failure(
            "the server runs no second request while the first is held".to_owned(),
            "give it at least two threads or workers, and two connections to the database",
        )));
    }
    let both_succeed = first.is_success() && first == second;
    let hides_second = turn.second_status != second || (turn.is_second_idle && one.only_updates());
    if both_succeed && hides_second && plan.count.is_none() {
        return Err(Stop::Unproven(Failure(
            format!(
                "both overlapping requests for one order get {first}, and the tables don't show whether both paid"
            ),
            "count the charges with --count, and read the order with `SELECT … FOR UPDATE`",
        )));
    }
    Ok(format!(
        "while the first is held, the second gets {second}; both cause: {}",
        found.describe(1)
    ))
}

// === impl InTurn ===

impl InTurn {
    pub(super) fn describe(&self) -> String {
        let (status, effects) = (self.second_status, self.effects.describe(1));
        format!("a second receipt for the same order gets {status}; both cause: {effects}")
    }
}
