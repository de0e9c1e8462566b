//! Sends the requests of `receipts verify`, and judges their responses.

use std::time::Duration;

use bytes::Bytes;
use http::{Response, StatusCode};
use oncegate_core::{domain::Receipt, telemetry::Chain};
use oncegate_ledger::Finding;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use uuid::Uuid;

use super::Plan;
use crate::client;

const AT_ONCE: usize = 10;

/// For one response.
const TIMEOUT: Duration = Duration::from_mins(1);

const MAX_BODY: usize = 16 << 20;

/// How often a request is sent while it gets a 5xx, and the pause in between.
const MAX_TRIES: usize = 10;
const PAUSE: Duration = Duration::from_millis(500);

/// What went wrong, and what to do.
struct Failure(String, &'static str);

/// A response that has passed the middleware.
struct Answer {
    status: StatusCode,
    body: Bytes,
    is_replayed: bool,
}

const REPLAY: &str = "return the stored status, headers and body, with `Idempotent-Replayed: true`";

const INSERT_FIRST: &str = "insert the receipt before the handler runs, in its transaction, with a \
                            unique index on the user and the receipt";

/// One finding for each check. Stops at the first failure.
pub(in crate::cli) async fn verify(plan: &Plan) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Err((subject, Failure(text, remedy))) = check_all(plan, &mut findings).await {
        findings.push(Finding::fail(subject, format!("{text}; {remedy}")));
    }
    findings
}

async fn check_all(
    plan: &Plan,
    findings: &mut Vec<Finding>,
) -> Result<(), (&'static str, Failure)> {
    let (receipt, started) = (new_receipt(), Instant::now());
    let first = run(plan, &receipt).await.map_err(|it| ("echo", it))?;
    let took = started.elapsed();
    findings
        .push(Finding::ok("echo", format!("the response {} repeats the receipt", first.status)));
    replay(plan, &receipt, &first).await.map_err(|it| ("twice", it))?;
    findings.push(Finding::ok("twice", "the second request gets the first response"));
    at_once(plan).await.map_err(|it| ("at once", it))?;
    findings
        .push(Finding::ok("at once", format!("one of {AT_ONCE} runs, and all get its response")));
    hang_up(plan, took / 2).await.map_err(|it| ("hang-up", it))?;
    findings.push(Finding::ok("hang-up", "the retries get one response"));
    let other = run(plan, &new_receipt()).await.map_err(|it| ("another", it))?;
    findings.push(if other.body == first.body {
        let text = "another receipt gets the same body, so equal responses prove little; use a request \
                    whose response has an id, and count the payments: there must be four";
        Finding::warn("another", text)
    } else {
        Finding::ok("another", "with another receipt, the request runs again")
    });
    Ok(())
}

/// Sends a request that must run.
async fn run(plan: &Plan, receipt: &str) -> Result<Answer, Failure> {
    let answer = Answer::of(sending(plan, receipt).await?, receipt)?;
    if answer.is_replayed {
        let text = "a new receipt gets a stored response".to_owned();
        return Err(Failure(text, "look the response up by the user and the receipt"));
    }
    Ok(answer)
}

/// Sends a request that must get the `first` response.
async fn replay(plan: &Plan, receipt: &str, first: &Answer) -> Result<(), Failure> {
    let again = Answer::of(sending(plan, receipt).await?, receipt)?;
    if !again.equals(first) {
        return Err(Failure("the same receipt gets another response".to_owned(), REPLAY));
    }
    if !again.is_replayed {
        return Err(Failure("the second response is not marked as a replay".to_owned(), REPLAY));
    }
    Ok(())
}

async fn at_once(plan: &Plan) -> Result<(), Failure> {
    let receipt = new_receipt();
    let all: JoinSet<_> = (0..AT_ONCE).map(|_| sending(plan, &receipt)).collect();
    let mut answers = Vec::new();
    for response in all.join_all().await {
        let mut response = response?;
        if response.status().is_server_error() {
            if !plan.allows_failed_duplicates {
                let text = format!(
                    "a duplicate gets {} instead of waiting (with repeatable read, add --repeatable-read)",
                    response.status()
                );
                return Err(Failure(text, INSERT_FIRST));
            }
            response = until_answered(plan, &receipt).await?;
        }
        answers.push(Answer::of(response, &receipt)?);
    }
    let runs = answers.iter().filter(|answer| !answer.is_replayed).count();
    if runs != 1 {
        return Err(Failure(format!("{runs} of {AT_ONCE} requests ran"), INSERT_FIRST));
    }
    if !answers.iter().all(|answer| answer.equals(&answers[0])) {
        return Err(Failure("the responses differ".to_owned(), INSERT_FIRST));
    }
    Ok(())
}

/// Closes the connection `after` this time, while the handler probably runs.
async fn hang_up(plan: &Plan, after: Duration) -> Result<(), Failure> {
    let receipt = new_receipt();
    drop(timeout(after, sending(plan, &receipt)).await);
    let retry = Answer::of(until_answered(plan, &receipt).await?, &receipt)?;
    replay(plan, &receipt, &retry).await
}

async fn until_answered(plan: &Plan, receipt: &str) -> Result<Response<Bytes>, Failure> {
    for _ in 1..MAX_TRIES {
        let response = sending(plan, receipt).await?;
        if !response.status().is_server_error() {
            return Ok(response);
        }
        sleep(PAUSE).await;
    }
    sending(plan, receipt).await
}

fn sending(
    plan: &Plan,
    receipt: &str,
) -> impl Future<Output = Result<Response<Bytes>, Failure>> + use<> {
    let request = plan.sample.with(receipt);
    async move {
        let request = request.map_err(|wrong| Failure(wrong, "correct the file"))?;
        match timeout(TIMEOUT, client::send(request, MAX_BODY)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(Failure(
                format!("no response: {}", Chain(&*error)),
                "check the URL and the API's log",
            )),
            Err(_) => Err(Failure(
                format!("no response within {TIMEOUT:?}"),
                "end the transaction on every path, and set a lock timeout",
            )),
        }
    }
}

fn new_receipt() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

// === impl Answer ===

impl Answer {
    fn of(response: Response<Bytes>, receipt: &str) -> Result<Self, Failure> {
        let (head, body) = response.into_parts();
        let status = head.status;
        if !status.is_success() {
            let remedy = "the request must succeed: check its credentials and the API's log, and write \
                          `{unique}` into a value that the API accepts only once";
            return Err(Failure(format!("the API answers {status}"), remedy));
        }
        if head.headers.get(Receipt::HEADER).is_none_or(|echo| echo != receipt) {
            let text = format!("the response {status} does not repeat Idempotency-Receipt");
            return Err(Failure(
                text,
                "add the middleware, and name the API itself, not a gateway",
            ));
        }
        let is_replayed = head.headers.get(Receipt::REPLAYED).is_some_and(|it| it == "true");
        Ok(Self { status, body, is_replayed })
    }

    fn equals(&self, other: &Self) -> bool {
        (self.status, &self.body) == (other.status, &other.body)
    }
}
