//! Reads and previews the keys to resolve or release together. The preview fixes the set of keys.

use std::{collections::HashSet, path::Path};

use oncegate_core::domain::{FencingToken, Timestamp};
use oncegate_ledger::DecideError;

use super::{
    Confirm, Failed, Output,
    advice::Routes,
    arguments::{Answer, ApiArguments, Decision, Released},
    batch::{Action, Batch, LeftOut, Prepared, Why, decide_all, is_not_found},
    client,
    decide::{headers, is_absent, resolve_of},
    file::{self, Expected, Row},
    filter::Filter,
    input, list, release,
    table::{self, SHOWN},
};
use crate::admin::{
    ApiClient, ApiError,
    types::{Key, Releasable, Release, State},
    verdict::{Moment, releasable, words::printable},
};

const NEEDS_ANY_4XX: &str = "the key has a stored 4xx, which needs --any-4xx (key-completed)";

const MAY_BE_PAID: &str = "which are orders that may be paid; look each up at the provider, and \
    release only the unpaid ones by their ids";

/// Releases the keys of a file, those that the API doesn't know, or those with a stored status.
pub(super) async fn release(
    api: &ApiArguments,
    released: &Released,
    filter: &Filter,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let (mut keys, mut left_out, mut note) = (Vec::new(), Vec::new(), String::new());
    let mut must_change = false;
    if let Some(file) = &released.ids {
        let written_at = input::written_at(file);
        let listed = file::read(file, Expected::Ids)?;
        note = listed.note;
        for Row { id, token, .. } in listed.rows {
            match listed_key(&client, (Action::Release, released.completed), &id, token, written_at)
                .await?
            {
                Ok(key) if needs_any_4xx(&key) && !released.any_4xx => {
                    let why = Why::Refused(NEEDS_ANY_4XX.to_owned());
                    left_out.push(LeftOut { id: printable(&key.id), token, why });
                }
                Ok(key) => keys.push(key),
                Err(key) => left_out.push(key),
            }
        }
    } else if released.completed {
        let others: Vec<_>;
        (keys, others) =
            list(&client, &filter.query(None)).await?.into_iter().partition(Key::is_releasable);
        if !others.is_empty() {
            note = format!("left out {}, because their responses are final\n", others.len());
        }
        // The status alone doesn't show whether an order was paid. Their ids stay out of the output, which
        // `--ids` would accept.
        let orders = keys
            .extract_if(.., |key| releasable(key).is_some_and(Releasable::is_order_without_error))
            .count();
        must_change = orders > 0;
        if orders > 0 {
            note = format!("{note}left out {orders}, {MAY_BE_PAID}\n");
        }
        // They are often the API's real answer, so a class of statuses doesn't select them.
        let is_class = filter.status.as_deref() == Some("4xx");
        let is_unnamed =
            |key: &mut Key| is_class && is_refusal(key) || needs_any_4xx(key) && !released.any_4xx;
        let unnamed = keys.extract_if(.., is_unnamed).count();
        if unnamed > 0 {
            let needed =
                if is_class { "--status 404, or another exact status" } else { "--any-4xx" };
            note = format!("{note}left out {unnamed}, which need {needed}\n");
        }
    } else {
        let unknown = list(&client, &filter.query(Some("unknown"))).await?;
        let not_found = unknown.into_iter().filter(is_not_found);
        let (ended, running): (Vec<_>, Vec<_>) =
            not_found.partition(|key| key.may_still_run_seconds == 0);
        let waiting = running.len();
        let seconds = running.iter().map(|key| key.may_still_run_seconds).max().unwrap_or_default();
        if waiting > 0 {
            note = format!(
                "left out {waiting}, because the API may still be working on them for {seconds} seconds\n"
            );
        }
        keys = ended;
    }
    keys.retain(|key| {
        let (id, token) = (printable(&key.id), Some(FencingToken::new(key.fencing_token)));
        Why::held_back(key).map(|why| left_out.push(LeftOut { id, token, why })).is_none()
    });
    let routes = Routes::read(&client).await?;
    let rows = table::preview(&keys);
    let prepared = keys.iter().map(|key| {
        let wanted = release::request(decision, Some(key.fencing_token));
        prepared(key, Release { completed: released.completed, ..wanted })
    });
    let question = release::consequence(&keys, &routes) + "Release";
    note += &release::warnings(&keys, &routes, "warning: ");
    if let Some(worst) = release::worst(&keys).filter(|_| released.completed) {
        note.extend(["warning: ", worst.risk(), "\n"]);
    }
    let is_by_probe = released.not_found;
    let prepared = prepared.collect();
    let action = Action::Release;
    let batch = Batch { action, rows, question, is_by_probe, must_change, prepared, left_out };
    with_note(note, decide_all(&client, batch, decision, confirm).await)
}

/// Resolves the keys of a file with the answers in it.
pub(super) async fn resolve(
    api: &ApiArguments,
    file: &Path,
    answer: &Answer,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    headers(&answer.headers)?;
    let client = client(api)?;
    let (mut all, mut left_out, mut rows, mut keys) = (vec![], vec![], vec![], vec![]);
    let (written_at, mut answered) = (input::written_at(file), HashSet::new());
    let is_json = file::promise_json(&answer.headers);
    let listed = file::read(file, if is_json { Expected::Json } else { Expected::Text })?;
    for Row { id, token, status, body, headers: own } in listed.rows {
        let key =
            match listed_key(&client, (Action::Resolve, false), &id, token, written_at).await? {
                Ok(key) => key,
                Err(key) => {
                    left_out.push(key);
                    continue;
                }
            };
        let id = printable(&key.id);
        // The answers are stored in any order, and each is final.
        if !answered.insert(id.clone()) {
            let why = Why::Refused("the file has an earlier response for this key".to_owned());
            left_out.push(LeftOut { id, token, why });
            continue;
        }
        if all.len() < SHOWN {
            let status = status.unwrap_or_default();
            rows.push(format!("{id}  {status}  {}\n", printable(&body)));
        }
        let common = answer.headers.iter().filter(|(name, _)| own.iter().all(|it| it.0 != name));
        let headers = headers(common.chain(&own))?;
        let wanted = resolve_of(decision, key.fencing_token, status, headers, body.into());
        all.push(prepared(&key, wanted));
        keys.push(key);
    }
    let retries = Routes::read(&client).await?.retries(&keys, Moment::Resolved);
    let question = retries + "These responses are final. Resolve";
    let (action, rows, prepared) = (Action::Resolve, rows.concat(), all);
    let (is_by_probe, must_change) = (false, false);
    let batch = Batch { action, rows, question, is_by_probe, must_change, prepared, left_out };
    with_note(listed.note, decide_all(&client, batch, decision, confirm).await)
}

/// Reads a key that a file names. Leaves it out unless it is unknown, or `completed`, and holds the attempt
/// with this `token`. Without a token, the attempt must have begun before the file was written.
///
/// After the first run of a command, a retry of a released key may have become unknown, too. The file is
/// about the attempt before it. Its time doesn't show this if it was copied since, or if a clock is wrong.
async fn listed_key(
    client: &ApiClient,
    (action, completed): (Action, bool),
    id: &str,
    token: Option<FencingToken>,
    written_at: Option<Timestamp>,
) -> Result<Result<Key, LeftOut>, ApiError> {
    let key: Key = match client.get(&format!("/keys/{id}")).await {
        Ok(key) => key.read()?,
        Err(error) if is_absent(&error) => {
            return Ok(Err(LeftOut { id: id.to_owned(), token, why: Why::of(action, &error) }));
        }
        Err(error) => return Err(error),
    };
    let refused = |error: &DecideError| format!("{error} ({})", error.code());
    // Times have the same length, so they sort as text.
    let began = if completed { Some(&key.since) } else { key.begun_at.as_ref() };
    let is_newer = |written: Timestamp| began > Some(&written.to_rfc3339());
    let now = FencingToken::new(key.fencing_token);
    let reason = match (key.state, token) {
        (State::Completed, _) if !(completed && key.is_releasable()) => {
            refused(&DecideError::Completed)
        }
        (State::Unknown, _) if completed => {
            "the key is not completed: its outcome is unknown".to_owned()
        }
        (State::InProgress, _) => refused(&DecideError::InProgress),
        (_, Some(token)) if token != now => refused(&DecideError::KeyChanged { now }),
        (_, None) if written_at.is_some_and(is_newer) => {
            "another attempt began after the file was written; look at the key again".to_owned()
        }
        _ => return Ok(Ok(key)),
    };
    Ok(Err(LeftOut { id: printable(&key.id), token, why: Why::Refused(reason) }))
}

fn prepared<Wanted>(key: &Key, wanted: Wanted) -> Prepared<Wanted> {
    Prepared { id: printable(&key.id), token: FencingToken::new(key.fencing_token), wanted }
}

/// Whether a release of many keys takes this one only with `--any-4xx`.
fn needs_any_4xx(key: &Key) -> bool {
    key.response.as_ref().is_some_and(|response| response.releasable_by_id)
}

/// Whether the key has a 4xx, and is no order.
fn is_refusal(key: &Key) -> bool {
    releasable(key) == Some(Releasable::Refusal)
}

/// Adds a note to the result of a command, also if it failed for some keys.
fn with_note(note: String, done: Result<Output, Failed>) -> Result<Output, Failed> {
    match done {
        Ok(done) => Ok(Output { note: note + &done.note, ..done }),
        Err(Failed::Refused(text)) => Err(Failed::Refused(note + &text)),
        Err(usage @ Failed::Usage(_)) => Err(usage),
    }
}
