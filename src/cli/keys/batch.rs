//! Makes decisions about many keys, several at once.

use std::{collections::BTreeMap, sync::Arc};

use oncegate_core::{
    domain::{FencingToken, ProbeResult},
    telemetry::Chain,
};
use serde::Serialize;
use tokio::{sync::Semaphore, task::JoinSet};

use super::{
    Confirm, Failed, Output, actor,
    arguments::Decision,
    decide::{ask, is_absent},
    table::SHOWN,
};
use crate::admin::{
    ApiClient, ApiError,
    types::{Ask, Key, Refusal},
    verdict::words::printable,
};

/// A decision that is ready to be sent.
pub(super) struct Prepared<Wanted> {
    /// The full id.
    pub(super) id: String,
    pub(super) token: FencingToken,
    pub(super) wanted: Wanted,
}

/// Decisions about a fixed set of keys.
pub(super) struct Batch<Wanted> {
    pub(super) action: Action,
    /// The first keys, for people.
    pub(super) rows: String,
    /// The consequence, and the beginning of the question.
    pub(super) question: String,
    /// Whether the gateway must ask the API again when a key's turn comes.
    pub(super) is_by_probe: bool,
    /// Whether the command fails if it changes no key.
    pub(super) must_change: bool,
    pub(super) prepared: Vec<Prepared<Wanted>>,
    /// Keys that allow no decision, or need none.
    pub(super) left_out: Vec<LeftOut>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Resolve,
    Release,
}

/// A key about which nothing was decided.
pub(super) struct LeftOut {
    pub(super) id: String,
    /// The fencing token of the attempt that the operator looked at, if it is known.
    pub(super) token: Option<FencingToken>,
    pub(super) why: Why,
}

pub(super) enum Why {
    /// It was to be released, and is free already. So the same command can run again.
    Free,
    Refused(String),
}

/// Decisions at once. With a shared ledger, each can wait until a session has certainly expired.
const MAX_AT_ONCE: usize = 32;

/// Asks once, and then makes all decisions. A key that has changed since the preview stays as it is.
pub(super) async fn decide_all(
    client: &ApiClient,
    batch: Batch<impl Serialize + Send + Sync + 'static>,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let Batch { action, rows, question, is_by_probe, must_change, prepared, mut left_out } = batch;
    let count = prepared.len();
    let all = count + left_out.len();
    // `release --ids` accepts its own failures as input. It must not accept those of the other commands,
    // because their payments may have run.
    let separator = if action == Action::Release && !is_by_probe { " # " } else { ": " };
    let line = |key: &LeftOut| key.line(separator);
    if all == 0 && !must_change {
        return Ok(Output::text("no keys\n".to_owned()));
    }
    if !decision.yes && count > 0 {
        let others: String = left_out.iter().take(SHOWN).map(line).collect();
        let others = others + &more(left_out.len());
        let gap = if others.is_empty() { "" } else { "\n" };
        let text = format!("{rows}{}{gap}{others}\n{question} {}?", more(count), these(count));
        ask(confirm, &text)?;
    }
    // The last answer can be from a time when the API was still working on the operation.
    let probe = is_by_probe
        .then(|| Ask { reason: Some(decision.reason.clone()), actor: Some(actor(decision)) });
    let decided = at_once(prepared, |Prepared { id, token, wanted }| {
        let (client, probe) = (client.clone(), probe.clone());
        async move {
            let decided = decide(&client, action, &id, probe.as_ref(), &wanted).await;
            decided.err().map(|why| LeftOut { id, token: Some(token), why })
        }
    });
    left_out.extend(decided.await.into_iter().flatten());

    let free = left_out.iter().filter(|key| matches!(key.why, Why::Free)).count();
    let already = if free == 0 { String::new() } else { format!(", {free} free already") };
    let changed = all - left_out.len();
    let done = format!("{}d {changed} of {all} keys{already}\n", action.name());
    let lines: String = left_out.iter().map(line).collect();
    if left_out.len() == free && (changed > 0 || !must_change) {
        Ok(Output { note: lines, ..Output::text(done) })
    } else {
        Err(Failed::Refused(done + &lines))
    }
}

/// Decides about one key. With a `probe`, the gateway first asks the API about it again.
async fn decide(
    client: &ApiClient,
    action: Action,
    id: &str,
    probe: Option<&Ask>,
    wanted: &impl Serialize,
) -> Result<(), Why> {
    let failed = |error| Why::of(action, &error);
    if let Some(probe) = probe {
        let key = client.post(&format!("/keys/{id}/ask"), probe).await;
        let key: Key = key.and_then(|reply| reply.read()).map_err(failed)?;
        if let Some(why) = Why::held_back(&key) {
            return Err(why);
        }
        if !is_not_found(&key) {
            let text = "the API knows more by now; look at the key again";
            return Err(Why::Refused(text.to_owned()));
        }
    }
    let decided = client.post(&format!("/keys/{id}/{}", action.name()), wanted).await;
    decided.map(drop).map_err(failed)
}

/// Runs `work` for all items, some at once. Returns the results in the order of the items.
async fn at_once<T, R, F>(items: Vec<T>, work: impl Fn(T) -> F) -> Vec<R>
where
    R: Send + 'static,
    F: Future<Output = R> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(MAX_AT_ONCE));
    let mut tasks = JoinSet::new();
    for (place, item) in items.into_iter().enumerate() {
        let (permits, working) = (Arc::clone(&permits), work(item));
        tasks.spawn(async move {
            let _permit = permits.acquire().await.expect("the semaphore is never closed");
            (place, working.await)
        });
    }
    let results: BTreeMap<_, _> = tasks.join_all().await.into_iter().collect();
    results.into_values().collect()
}

/// The last line of a list that shows only its first lines.
fn more(count: usize) -> String {
    match count.saturating_sub(SHOWN) {
        0 => String::new(),
        more => format!("… and {more} more\n"),
    }
}

fn these(count: usize) -> String {
    if count == 1 { "this key".to_owned() } else { format!("these {count} keys") }
}

/// Whether the API did not know the key when it was asked last.
pub(super) fn is_not_found(key: &Key) -> bool {
    key.probe.as_ref().is_some_and(|probe| probe.result == ProbeResult::NotFound)
}

// === impl Action ===

impl Action {
    /// In the path of the API.
    const fn name(self) -> &'static str {
        match self {
            Self::Resolve => "resolve",
            Self::Release => "release",
        }
    }
}

// === impl LeftOut ===

impl LeftOut {
    /// Formats the key and the reason. `separator` follows the token, if there is one.
    fn line(&self, separator: &str) -> String {
        let Self { id, token, why } = self;
        let reason = match why {
            Why::Free => "free already",
            Why::Refused(reason) => reason,
        };
        match token {
            Some(token) => format!("{id} {token}{separator}{reason}\n"),
            None => format!("{id}: {reason}\n"),
        }
    }
}

// === impl Why ===

impl Why {
    /// `None` unless the gateway would hold the release of this key back. Nothing confirms a key of a list.
    pub(super) fn held_back(key: &Key) -> Option<Self> {
        // The last release holds nothing back, but shows its last finding.
        let finding = key.probe.as_ref().filter(|probe| probe.result.is_finding());
        let held = key.release_held_back.as_ref().map(|held| &held.detail);
        let detail = printable(held.or(finding.map(|probe| &probe.detail))?);
        let code = Refusal::RELEASE_HELD_BACK;
        Some(Self::Refused(format!("{detail}; look it up, and release it only by its id ({code})")))
    }

    pub(super) fn of(action: Action, error: &ApiError) -> Self {
        if action == Action::Release && is_absent(error) {
            Self::Free
        } else {
            Self::Refused(Chain(error).to_string())
        }
    }
}
