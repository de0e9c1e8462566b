//! Causes a rollback, a missing body and a full pool, and counts the effects of each.

use oncegate_core::telemetry::Chain;
use oncegate_ledger::Finding;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    Plan, TIMEOUT,
    call::{Answer, Call, Failure, PAUSE, new_receipt, replay, run, sending, until_answered},
    effects::{Effects, State},
};
use crate::client;

/// More than the usual pool has connections.
const PARALLEL: u8 = 30;

/// The trigger in `guards.sql` fails the first attempt of a receipt that begins with this.
const DRILL: &str = "00000000000000000000000000000000";

const STABLE: &str = "write in the receipt's transaction, and derive the key and each id that a \
                      provider sees from the receipt, not from a row's id";
const READ_FIRST: &str =
    "read the whole body first; if it is cut off, respond with 500 and store nothing";
const ONE_CONNECTION: &str = "use only the receipt's connection in a handler, because a second \
                              one from the same pool may never come; also check rate limits";

pub(super) async fn prove(
    plan: &Plan,
    findings: &mut Vec<Finding>,
) -> Result<(), (&'static str, Failure)> {
    let one = plain(plan).await.map_err(|it| ("effects", it))?;
    findings.push(Finding::ok("effects", format!("one request causes: {}", one.describe(1))));
    let (call, before) = drill(plan).await.map_err(|it| ("drill", it))?;
    findings.push(Finding::ok("drill", "the first attempt fails after its handler"));
    retry(plan, &call, &before, &one).await.map_err(|it| ("retry", it))?;
    findings
        .push(Finding::ok("retry", "the drill and its retries have the effects of one request"));
    let text = only_head(plan, &one).await.map_err(|it| ("only a head", it))?;
    findings.push(Finding::ok("only a head", text));
    parallel(plan, &one).await.map_err(|it| ("parallel", it))?;
    findings.push(Finding::ok("parallel", format!("{PARALLEL} different receipts run once each")));
    let extent = match (&plan.database, &plan.count) {
        (Some(_), Some(_)) => "the tables and the count",
        (Some(_), None) => "the tables; if it calls another system, add --count",
        (None, _) => "the count; to compare the tables too, add --database",
    };
    findings.push(Finding::ok("proven", format!("this request takes effect once in {extent}")));
    Ok(())
}

/// Measures one request. It is not the first, which may also create a customer, for example.
async fn plain(plan: &Plan) -> Result<Effects, Failure> {
    let call = Call::new(plan).await?;
    let before = State::settled(plan).await?;
    run(&call).await?;
    let one = State::settled(plan).await?.since(&before);
    if plan.count.is_some() && one.count == 0 {
        let text = "not proven: a request does not change the number from --count".to_owned();
        return Err(Failure(text, "count what the request creates, on all pages of a list"));
    }
    let only_receipts = one.tables.keys().all(|it| it.rsplit('.').next() == Some("receipts"));
    if plan.database.is_some() && (one.tables.is_empty() || (only_receipts && one.count == 0)) {
        let text = "not proven: a request changes no table of the application".to_owned();
        return Err(Failure(text, "name the database of the payments, or use --count"));
    }
    Ok(one)
}

/// Returns the call, and the state before it.
async fn drill(plan: &Plan) -> Result<(Call, State), Failure> {
    let call = Call::with(plan, format!("{DRILL}{}", &new_receipt()[DRILL.len()..])).await?;
    let before = State::settled(plan).await?;
    let status = sending(&call).await?.status();
    if !status.is_server_error() {
        return Err(Failure(
            format!("not proven: the drill gets {status} instead of a 5xx"),
            "run examples/receipts/guards.sql in the API's database, and respond only after the commit",
        ));
    }
    // The count may rise: a provider keeps its charge, and the retry must find it by its key.
    let left = Effects { count: 0, ..State::settled(plan).await?.since(&before) };
    if !left.tables.is_empty() {
        return Err(Failure(
            format!("writes survive the rollback ({})", left.describe(1)),
            "write through the receipt's connection; name a table that is only a log with --ignore-table",
        ));
    }
    Ok((call, before))
}

async fn retry(plan: &Plan, call: &Call, before: &State, one: &Effects) -> Result<(), Failure> {
    // A provider refuses a known key with other parameters.
    let answer = run(call).await.map_err(|it| Failure(it.0, STABLE))?;
    let paid = State::settled(plan).await?;
    compare(&paid.since(before), one, 1, STABLE)?;
    replay(call, &answer).await?;
    let replayed = State::settled(plan).await?;
    if replayed != paid {
        let text = format!("a replay has effects ({})", replayed.since(&paid).describe(1));
        return Err(Failure(text, "don't run the handler or its hooks for a stored receipt"));
    }
    Ok(())
}

async fn only_head(plan: &Plan, one: &Effects) -> Result<&'static str, Failure> {
    let call = Call::new(plan).await?;
    if call.request.body().is_empty() {
        return Ok("the request has no body that could be missing");
    }
    let before = State::settled(plan).await?;
    let sent = timeout(TIMEOUT, client::send_only_head(&call.request, PAUSE)).await;
    sent.unwrap_or_else(|late| Err(late.into())).map_err(|error| {
        let text = format!("could not send the head: {}", Chain(&*error));
        Failure(text, "check the API's log")
    })?;
    // Some servers close the connection first, and then run the handler.
    sleep(PAUSE).await;
    let answer = Answer::of(until_answered(&call).await?, &call)
        .map_err(|it| Failure(format!("in the retry, {}", it.0), READ_FIRST))?;
    if answer.is_replayed {
        return Err(Failure("the handler ran without the body".to_owned(), READ_FIRST));
    }
    compare(&State::settled(plan).await?.since(&before), one, 1, READ_FIRST)?;
    Ok("nothing is stored, and the retry runs")
}

async fn parallel(plan: &Plan, one: &Effects) -> Result<(), Failure> {
    let mut calls = Vec::new();
    for _ in 0..PARALLEL {
        calls.push(Call::new(plan).await?);
    }
    let before = State::settled(plan).await?;
    let all: JoinSet<_> =
        calls.into_iter().map(|call| async move { (sending(&call).await, call) }).collect();
    let failed = |it: Failure| {
        Failure(format!("with {PARALLEL} receipts at once, {}", it.0), ONE_CONNECTION)
    };
    for (response, call) in all.join_all().await {
        let mut response = response.map_err(failed)?;
        if response.status().is_server_error() && plan.allows_failed_duplicates {
            response = until_answered(&call).await.map_err(failed)?;
        }
        Answer::of(response, &call).map_err(failed)?;
    }
    let remedy = "give each request its own transaction, and its own key at a provider";
    compare(&State::settled(plan).await?.since(&before), one, PARALLEL, remedy)
}

fn compare(found: &Effects, one: &Effects, times: u8, remedy: &'static str) -> Result<(), Failure> {
    if found.equals(one, times) {
        return Ok(());
    }
    let (found, expected) = (found.describe(1), one.describe(times));
    Err(Failure(format!("the effects are ({found}) instead of ({expected})"), remedy))
}
