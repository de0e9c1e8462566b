//! Resolves or releases one key.

use base64::{Engine, prelude::BASE64_STANDARD};
use http::StatusCode;
use oncegate_ledger::DecideError;
use serde_json::{Value, json};

use super::{
    Confirm, Failed, Output, actor,
    arguments::{Answer, ApiArguments, Decision},
    client, file, input, table, usage,
};
use crate::admin::ApiError;

const RUNS_AGAIN: &str =
    "the API has handled this request, and a 500 can follow a commit; the next retry runs it again";

const MAY_HAVE_WORKED: &str = "an API can send a 4xx after a part of its work, even after a charge; the next retry runs that part again";

const MAY_BE_PAID: &str =
    "an order with a stored 2xx or 3xx may be paid; if it is, the next request pays it twice";

const MAY_BE_CHARGED: &str =
    "an order's 4xx can follow a charge; if it did, the next request pays the order twice";

const OLD_RECEIPT: &str =
    "The API deletes old receipts, so don't rely on a receipt to stop a second run.\n";

const NO_BODY: &str = "warning: the response has no body; add --body or --no-body\n";

pub(super) async fn resolve(
    api: &ApiArguments,
    id: &str,
    answer: &Answer,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let body = body(answer)?;
    let mut note = String::new();
    if answer.body.is_none() && !answer.no_body {
        note += NO_BODY;
    }
    let headers = headers(answer)?;
    let client = client(api)?;
    let key = client.get(&format!("/keys/{id}")).await?;
    let (id, token) = looked_at(&key, decision);
    if !decision.yes {
        let lines = answer.headers.iter().map(|(name, value)| {
            format!(
                "  {name}: {}\n",
                table::word(&String::from_utf8_lossy(value.as_bytes()).into())
            )
        });
        let text = format!(
            "{}\nRetries of {id} will get this response:\n\n  {}\n{}\n{}\nIt is final. Store it?",
            table::key(&key),
            answer.status.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or_default(),
            lines.collect::<String>(),
            shown(&body),
        );
        note += &ask_or_note(confirm, &text, "resolved")?;
    }
    let wanted = resolve_of(decision, &token, answer.status, &headers, body);
    let key = client.post(&format!("/keys/{id}/resolve"), &wanted).await?;
    Ok(Output { note, ..Output::decided(api, &key) })
}

/// Reads the body. A stored answer is final, so JSON must be valid.
fn body(answer: &Answer) -> Result<Vec<u8>, Failed> {
    let Some(path) = &answer.body else { return Ok(Vec::new()) };
    if !answer.is_json() {
        return input::bytes(path);
    }
    let body = input::text(path)?;
    if body.is_empty() && !matches!(answer.status, Some(204 | 205 | 304)) {
        let path = path.display();
        return Err(usage(&format!(
            "{path} is empty, which is not JSON; fill it, or use --no-body"
        )));
    }
    file::check_json(&body).map_err(|wrong| usage(&format!("{}: {wrong}", path.display())))?;
    Ok(body)
}

/// Frees a key, after a person has looked at it.
pub(super) async fn release(
    api: &ApiArguments,
    id: &str,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let key = client.get(&format!("/keys/{id}")).await?;
    if table::is_releasable(&key) {
        let hint =
            "the key is completed; to let its request run again, add --completed (key-completed)";
        return Err(Failed::Refused(hint.to_owned()));
    }
    let receipt = about_receipts(std::slice::from_ref(&key));
    let mut note = receipt.map_or_default(|text| format!("warning: {text}"));
    // The gateway refuses all other keys, and says why.
    if !decision.yes && key["state"] == "unknown" {
        let receipt = receipt.unwrap_or_default();
        let text = format!("{}\n{receipt}{}", table::key(&key), consequence(&key));
        note += &ask_or_note(confirm, &text, "released")?;
    }
    let (id, token) = looked_at(&key, decision);
    let wanted = release_of(decision, &token, false);
    let key = client.post(&format!("/keys/{id}/release"), &wanted).await?;
    Ok(Output { note, ..Output::decided(api, &key) })
}

/// Frees a stored failure, an order or an event of a webhook. Always warns, also in a script.
pub(super) async fn release_completed(
    api: &ApiArguments,
    id: &str,
    decision: &Decision,
    confirm: Confirm<'_>,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let key = match client.get(&format!("/keys/{id}")).await {
        // Repeating a release makes all gateways drop their copies.
        Err(error) if is_absent(&error) && decision.fencing_token.is_some() => json!({ "id": id }),
        key => key?,
    };
    let risk = risk(std::slice::from_ref(&key));
    let note = format!("warning: {risk}\n");
    // The gateway refuses all other keys, and says why.
    if !decision.yes && table::is_releasable(&key) {
        ask(confirm, &format!("{}\nNote that {risk}. Release it?", table::key(&key)))?;
    }
    let (id, token) = looked_at(&key, decision);
    let key = client.post(&format!("/keys/{id}/release"), &completed_of(decision, &token)).await?;
    Ok(Output { note, ..Output::decided(api, &key) })
}

/// The warning about a release of these completed keys.
pub(super) fn risk(keys: &[Value]) -> &'static str {
    let is_refused_order = |key: &Value| {
        key["response"]["order"] == true && key["response"]["status"].as_u64() < Some(500)
    };
    if keys.iter().any(table::may_be_paid) {
        MAY_BE_PAID
    } else if keys.iter().any(is_refused_order) {
        MAY_BE_CHARGED
    } else if keys.iter().all(table::is_refusal) {
        MAY_HAVE_WORKED
    } else {
        RUNS_AGAIN
    }
}

/// The warning about a release of these unknown keys, if one of them can outlive its receipt.
pub(super) fn about_receipts(keys: &[Value]) -> Option<&'static str> {
    keys.iter().any(|key| key["sent_with_receipt"] == true).then_some(OLD_RECEIPT)
}

/// Takes the lock of a key from a holder that can't be working anymore.
pub(super) async fn force(
    api: &ApiArguments,
    id: &str,
    decision: &Decision,
) -> Result<Output, Failed> {
    let client = client(api)?;
    let (id, token) = match client.get(&format!("/keys/{id}")).await {
        Ok(key) => looked_at(&key, decision),
        // A lock without a record has no attempt yet.
        Err(ApiError::Refused { code, .. }) if code == "key-absent" => (id.to_owned(), Value::Null),
        Err(error) => return Err(error.into()),
    };
    let wanted = release_of(decision, &token, true);
    let key = client.post(&format!("/keys/{id}/release"), &wanted).await?;
    Ok(Output::decided(api, &key))
}

/// What happens if this key is released.
fn consequence(key: &Value) -> String {
    let wait = match key["may_still_run_seconds"].as_u64() {
        None | Some(0) => String::new(),
        Some(seconds) => {
            format!(
                "The API may still be working on it for {seconds} seconds. Wait before you decide.\n"
            )
        }
    };
    format!(
        "{wait}The next retry runs. If the operation ran after all, it runs twice.\n\
         Are you sure that it did not run?"
    )
}

pub(super) fn ask(confirm: Confirm<'_>, text: &str) -> Result<(), Failed> {
    match confirm(text) {
        Some(true) => Ok(()),
        Some(false) => Err(Failed::Refused("nothing was changed".to_owned())),
        None => Err(usage("this command asks before it decides; in a script, add --yes")),
    }
}

/// Asks about one key. Scripts need no `--yes` for that, so without a terminal this returns a note.
/// It says that the key was `decided`, so print it only after the decision.
fn ask_or_note(confirm: Confirm<'_>, text: &str, decided: &str) -> Result<String, Failed> {
    match ask(confirm, text) {
        Err(Failed::Usage(_)) => Ok(format!(
            "note: the key was {decided} without a question, because there is no terminal; \
             --yes hides this note\n"
        )),
        asked => asked.map(|()| String::new()),
    }
}

/// The full id of a key, and the fencing token of the attempt to decide about.
fn looked_at(key: &Value, decision: &Decision) -> (String, Value) {
    let token = decision.fencing_token.map_or_else(|| key["fencing_token"].clone(), Value::from);
    (table::word(&key["id"]), token)
}

pub(super) fn headers(answer: &Answer) -> Result<Value, Failed> {
    let lines = answer.headers.iter().map(|(name, value)| {
        let value = value.to_str().map_err(|_| usage("a header value is not ASCII"))?;
        Ok(json!([name.as_str(), value]))
    });
    lines.collect()
}

/// What the API needs to resolve a key.
pub(super) fn resolve_of(
    decision: &Decision,
    token: &Value,
    status: Option<u16>,
    headers: &Value,
    body: Vec<u8>,
) -> Value {
    let mut wanted = json!({
        "reason": decision.reason,
        "actor": actor(decision),
        "fencing_token": token,
        "status": status,
        "headers": headers,
    });
    match String::from_utf8(body) {
        Ok(text) => wanted["body"] = text.into(),
        Err(bytes) => wanted["body_base64"] = BASE64_STANDARD.encode(bytes.as_bytes()).into(),
    }
    wanted
}

/// What the API needs to release a key.
pub(super) fn release_of(decision: &Decision, token: &Value, force: bool) -> Value {
    json!({
        "reason": decision.reason,
        "actor": actor(decision),
        "fencing_token": token,
        "force": force,
    })
}

/// What the API needs to release a completed key.
pub(super) fn completed_of(decision: &Decision, token: &Value) -> Value {
    let mut wanted = release_of(decision, token, false);
    wanted["completed"] = true.into();
    wanted
}

pub(super) fn is_absent(error: &ApiError) -> bool {
    matches!(error, ApiError::Refused { code, .. } if code == DecideError::Absent.code())
}

/// The body as a person can read it.
fn shown(body: &[u8]) -> String {
    match std::str::from_utf8(body) {
        Ok("") => "  (no body)\n".to_owned(),
        Ok(text) => {
            let lines = text.lines().map(|line| format!("  {}\n", table::word(&line.into())));
            lines.collect()
        }
        Err(_) => format!("  ({} bytes)\n", body.len()),
    }
}
