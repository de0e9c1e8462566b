//! Judges the overlap with the request of `--second-request`, which the first must exclude.

use oncegate_ledger::{Finding, Severity};

use super::{
    Plan,
    call::{Call, Failure, sending},
    effects::{Effects, State},
    overlap::{InTurn, Overlap, in_turn, overlap},
    sample::Sample,
    stop::Stop,
};

pub(super) const STEP: &str = "second";

const LOCK: &str = "the first request's writes are committed only with its response, so first lock a \
                    row that both requests share, such as the account's, with `SELECT … FOR UPDATE`, \
                    or use a conditional UPDATE. Locking the entries of a sum doesn't stop a new entry";

/// Returns what the last line must add. No other step shows that a balance is paid out only once.
pub(super) fn caveat(findings: &[Finding]) -> &'static str {
    if findings.iter().any(|it| it.subject == STEP && it.severity == Severity::Ok) {
        ""
    } else {
        "; different requests on one balance were not tested (--second-request)"
    }
}

/// `one` has the effects of the first request.
pub(super) async fn check(plan: &Plan, second: &Sample, one: &Effects) -> Result<String, Stop> {
    let alone = alone(plan, second).await?;
    let turn = in_turn(plan, second).await?;
    require_refusal(&alone, &turn)?;
    judge(one, &alone, &turn, &overlap(plan, &turn).await?)
}

/// Measures the second request. One that is always refused would pass with any handler.
async fn alone(plan: &Plan, second: &Sample) -> Result<Effects, Stop> {
    let call = Call::new(plan).await?.for_same_order(second)?;
    let before = State::settled(plan).await?;
    let status = sending(&call).await?.status();
    let effects = State::settled(plan).await?.since(&before);
    if status.is_success() && (effects.count != 0 || !effects.tables.is_empty()) {
        return Ok(effects);
    }
    Err(Stop::Unproven(Failure(
        format!("the second request alone gets {status}, and causes ({})", effects.describe(1)),
        "it must succeed and have an effect if the first has not run",
    )))
}

/// An API can refuse with a 200, and a refusal can write a row of its own.
fn require_refusal(alone: &Effects, turn: &InTurn<'_>) -> Result<(), Failure> {
    let (status, effects) = (turn.second_status, &turn.second_effects);
    let has_written = !alone.tables.is_empty() && effects.has_tables_of(alone);
    let has_run =
        if alone.count == 0 { status.is_success() && has_written } else { effects.count != 0 };
    if !has_run {
        return Ok(());
    }
    Err(Failure(
        format!(
            "the second request is not refused after the first has ended: it gets {status}, and causes ({})",
            effects.describe(1)
        ),
        "choose two requests that exclude each other, and write `{unique}` for what they share, such as \
         an account from --prepare",
    ))
}

fn judge(
    one: &Effects,
    alone: &Effects,
    turn: &InTurn<'_>,
    overlap: &Overlap,
) -> Result<String, Stop> {
    let (first, second, found) = (overlap.first_status, overlap.second_status, &overlap.effects);
    // Updates can't be counted, so only the status shows that such a request has run.
    let is_accepted = second.is_success() && !turn.second_status.is_success();
    let has_second_run = is_accepted || found.exceeds(&turn.effects, alone);
    // A commit that fails leaves its charge behind.
    let has_first_run = first.is_success() || found.exceeds(alone, one);
    if has_first_run && has_second_run {
        let text = format!(
            "both overlapping requests have effects: the second gets {second}, and they cause ({}). In \
             turn, it gets {}, and they cause ({})",
            found.describe(1),
            turn.second_status,
            turn.effects.describe(1)
        );
        return Err(Stop::Mismatch(Failure(text, LOCK)));
    }
    overlap.require_concurrency()?;
    if first.is_client_error() {
        return Err(Stop::Unproven(Failure(
            format!("the held request gets {first}, probably because the second has overtaken it"),
            "run the command again on an idle system",
        )));
    }
    let is_refusal_visible =
        alone.counted().any(|name| turn.second_effects.amount(name) != alone.amount(name));
    if first.is_success() && second.is_success() && !is_refusal_visible {
        return Err(Stop::Unproven(Failure(
            format!(
                "the second request gets {second} even if it is refused, and the tables don't show whether it has run"
            ),
            "count its effects with --count",
        )));
    }
    Ok(overlap.describe())
}
