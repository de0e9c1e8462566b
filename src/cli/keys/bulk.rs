//! Reads and previews the keys to resolve or release together. The preview fixes the set of keys.

use std::{collections::HashSet, path::Path};

use oncegate_core::domain::{FencingToken, Timestamp};
use oncegate_ledger::DecideError;
use serde_json::{Value, json};

use super::{
    Confirm, Failed, Output,
    arguments::{Answer, ApiArguments, Decision, Released},
    batch::{Action, Batch, LeftOut, Prepared, Why, decide_all, is_not_found},
    client,
    decide::{about_receipts, completed_of, headers, is_absent, release_of, resolve_of, risk},
    file::{self, Expected, Row},
    filter::Filter,
    input, list,
    table::{self, SHOWN, is_releasable},
};
use crate::admin::{ApiClient, ApiError};

const MAY_STILL_RUN: &str = "may_still_run_seconds";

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
                Ok(key) if table::needs_any_4xx(&key) && !released.any_4xx => {
                    let why = Why::Refused(NEEDS_ANY_4XX.to_owned());
                    left_out.push(LeftOut { id: table::word(&key["id"]), token, why });
                }
                Ok(key) => keys.push(key),
                Err(key) => left_out.push(key),
            }
        }
    } else if released.completed {
        let all = list(&client, &filter.query(None), u64::MAX, None).await?;
        let all = all["keys"].as_array().cloned().unwrap_or_default();
        let others: Vec<_>;
        (keys, others) = all.into_iter().partition(is_releasable);
        if !others.is_empty() {
            note = format!("left out {}, because their responses are final\n", others.len());
        }
        // The status alone doesn't show whether an order was paid. Their ids stay out of the output, which
        // `--ids` would accept.
        let orders = keys.extract_if(.., |key| table::may_be_paid(key)).count();
        must_change = orders > 0;
        if orders > 0 {
            note = format!("{note}left out {orders}, {MAY_BE_PAID}\n");
        }
        // They are often the API's real answer, so a class of statuses doesn't select them.
        let is_class = filter.status.as_deref() == Some("4xx");
        let is_unnamed = |key: &mut Value| {
            is_class && table::is_refusal(key) || table::needs_any_4xx(key) && !released.any_4xx
        };
        let unnamed = keys.extract_if(.., is_unnamed).count();
        if unnamed > 0 {
            let needed =
                if is_class { "--status 404, or another exact status" } else { "--any-4xx" };
            note = format!("{note}left out {unnamed}, which need {needed}\n");
        }
    } else {
        let unknown = list(&client, &filter.query(Some("unknown")), u64::MAX, None).await?;
        let unknown = unknown["keys"].as_array().cloned().unwrap_or_default();
        let not_found = unknown.into_iter().filter(is_not_found);
        let (ended, running): (Vec<_>, Vec<_>) = not_found.partition(has_ended);
        let (waiting, seconds) = (running.len(), seconds_left(&running));
        if waiting > 0 {
            note = format!(
                "left out {waiting}, because the API may still be working on them for {seconds} seconds\n"
            );
        }
        keys = ended;
    }
    let rows = table::keys(&json!({ "keys": keys.iter().take(SHOWN).collect::<Vec<_>>() }));
    let prepared = keys.iter().map(|key| Prepared {
        id: table::word(&key["id"]),
        wanted: if released.completed {
            completed_of(decision, &key["fencing_token"])
        } else {
            release_of(decision, &key["fencing_token"], false)
        },
    });
    let wait = match seconds_left(&keys) {
        0 => String::new(),
        seconds => format!(
            "The API may still be working on some of them for {seconds} seconds. Wait before you decide.\n"
        ),
    };
    let receipt = about_receipts(&keys);
    let question = format!(
        "{wait}{}The next retry of each runs. If an operation ran after all, it runs twice. Release",
        receipt.unwrap_or_default()
    );
    note.extend(receipt.map(|text| format!("warning: {text}")));
    if released.completed && !keys.is_empty() {
        note.extend(["warning: for each key, ", risk(&keys), "\n"]);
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
    let headers = headers(answer)?;
    let client = client(api)?;
    let (mut prepared, mut left_out, mut rows) = (Vec::new(), Vec::new(), Vec::new());
    let (written_at, mut answered) = (input::written_at(file), HashSet::new());
    let listed = file::read(file, if answer.is_json() { Expected::Json } else { Expected::Text })?;
    for Row { id, token, status, body } in listed.rows {
        let key =
            match listed_key(&client, (Action::Resolve, false), &id, token, written_at).await? {
                Ok(key) => key,
                Err(key) => {
                    left_out.push(key);
                    continue;
                }
            };
        let id = table::word(&key["id"]);
        // The answers are stored in any order, and each is final.
        if !answered.insert(id.clone()) {
            let why = Why::Refused("the file has an earlier response for this key".to_owned());
            left_out.push(LeftOut { id, token, why });
            continue;
        }
        if prepared.len() < SHOWN {
            let status = status.unwrap_or_default();
            rows.push(format!("{id}  {status}  {}\n", table::word(&body.as_str().into())));
        }
        let token = &key["fencing_token"];
        let wanted = resolve_of(decision, token, status, &headers, body.into());
        prepared.push(Prepared { id, wanted });
    }
    let question = "Retries will get these responses. They are final. Resolve".to_owned();
    let (action, rows) = (Action::Resolve, rows.concat());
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
) -> Result<Result<Value, LeftOut>, ApiError> {
    let key = match client.get(&format!("/keys/{id}")).await {
        Ok(key) => key,
        Err(error) if is_absent(&error) => {
            return Ok(Err(LeftOut { id: id.to_owned(), token, why: Why::of(action, &error) }));
        }
        Err(error) => return Err(error),
    };
    let refused = |error: &DecideError| format!("{error} ({})", error.code());
    // Times have the same length, so they sort as text.
    let is_newer = |written: Timestamp| {
        key[if completed { "since" } else { "begun_at" }].as_str()
            > Some(written.to_rfc3339().as_str())
    };
    let now = FencingToken::new(key["fencing_token"].as_u64().unwrap_or_default());
    let reason = match (key["state"].as_str(), token) {
        (Some("completed"), _) if !(completed && is_releasable(&key)) => {
            refused(&DecideError::Completed)
        }
        (Some("unknown"), _) if completed => {
            "the key is not completed: its outcome is unknown".to_owned()
        }
        (Some("in_progress"), _) => refused(&DecideError::InProgress),
        (_, Some(token)) if token != now => refused(&DecideError::KeyChanged { now }),
        (_, None) if written_at.is_some_and(is_newer) => {
            "another attempt began after the file was written; look at the key again".to_owned()
        }
        _ => return Ok(Ok(key)),
    };
    Ok(Err(LeftOut { id: table::word(&key["id"]), token, why: Why::Refused(reason) }))
}

/// Whether the API can't be working on the key anymore.
fn has_ended(key: &Value) -> bool {
    key[MAY_STILL_RUN] == 0
}

/// For how long the API may still be working on one of the keys.
fn seconds_left(keys: &[Value]) -> u64 {
    keys.iter().filter_map(|key| key[MAY_STILL_RUN].as_u64()).max().unwrap_or_default()
}

/// Adds a note to the result of a command, also if it failed for some keys.
fn with_note(note: String, done: Result<Output, Failed>) -> Result<Output, Failed> {
    match done {
        Ok(done) => Ok(Output { note: note + &done.note, ..done }),
        Err(Failed::Refused(text)) => Err(Failed::Refused(note + &text)),
        Err(usage @ Failed::Usage(_)) => Err(usage),
    }
}
