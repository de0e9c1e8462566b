//! Resolves one key, and asks before a decision.

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderName, HeaderValue, StatusCode};
use oncegate_ledger::DecideError;

use super::{
    Confirm, Failed, Output, actor,
    advice::Routes,
    arguments::{Answer, ApiArguments, Decision},
    client, file, input, table, usage,
};
use crate::admin::{
    ApiError,
    types::{Key, LookedAt, Resolve},
    verdict::{Moment, words::printable},
};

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
    let headers = headers(&answer.headers)?;
    let client = client(api)?;
    let key: Key = client.get(&format!("/keys/{id}")).await?.read()?;
    let routes = Routes::read(&client).await?;
    if !decision.yes {
        let lines = headers.iter().map(|(name, value)| format!("  {name}: {}\n", printable(value)));
        let text = format!(
            "{}\nThis response will be stored for {}:\n\n  {}\n{}\n{}\n{}\nYou can't replace it later. Store it?",
            table::key(&key),
            printable(&key.id),
            answer.status.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or_default(),
            lines.collect::<String>(),
            shown(&body),
            routes.retry(&key, Moment::Resolved),
        );
        note += &ask_or_note(confirm, &text, "resolved")?;
    }
    let token = decision.fencing_token.unwrap_or(key.fencing_token);
    let wanted = resolve_of(decision, token, answer.status, headers, body);
    let reply = client.post(&format!("/keys/{}/resolve", key.id), &wanted).await?;
    Ok(Output { note, ..Output::decided(api, &reply, &routes)? })
}

/// Reads the body. A stored answer is final, so JSON must be valid.
fn body(answer: &Answer) -> Result<Vec<u8>, Failed> {
    let Some(path) = &answer.body else { return Ok(Vec::new()) };
    if !file::promise_json(&answer.headers) {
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

pub(super) fn ask(confirm: Confirm<'_>, text: &str) -> Result<(), Failed> {
    match confirm(text) {
        Some(true) => Ok(()),
        Some(false) => Err(Failed::Refused("nothing was changed".to_owned())),
        None => Err(usage("this command asks before it decides; in a script, add --yes")),
    }
}

/// Asks about one key. Scripts need no `--yes` for that, so without a terminal this returns a note.
/// It says that the key was `decided`, so print it only after the decision.
pub(super) fn ask_or_note(
    confirm: Confirm<'_>,
    text: &str,
    decided: &str,
) -> Result<String, Failed> {
    match ask(confirm, text) {
        Err(Failed::Usage(_)) => Ok(format!(
            "note: the key was {decided} without a question, because there is no terminal; \
             --yes hides this note\n"
        )),
        asked => asked.map(|()| String::new()),
    }
}

pub(super) fn headers<'a>(
    headers: impl IntoIterator<Item = &'a (HeaderName, HeaderValue)>,
) -> Result<Vec<(String, String)>, Failed> {
    let lines = headers.into_iter().map(|(name, value)| {
        let value = value.to_str().map_err(|_| usage("a header value is not ASCII"))?;
        Ok((name.to_string(), value.to_owned()))
    });
    lines.collect()
}

/// What the API needs to resolve a key. It refuses a missing status.
pub(super) fn resolve_of(
    decision: &Decision,
    token: u64,
    status: Option<u16>,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
) -> Resolve {
    let (body, body_base64) = match String::from_utf8(body) {
        Ok(text) => (Some(text), None),
        Err(bytes) => (None, Some(BASE64_STANDARD.encode(bytes.as_bytes()))),
    };
    Resolve {
        reason: decision.reason.clone(),
        actor: Some(actor(decision)),
        fencing_token: LookedAt::Named(Some(token)),
        status: status.unwrap_or_default(),
        headers,
        body,
        body_base64,
    }
}

pub(super) fn is_absent(error: &ApiError) -> bool {
    error.has_code(DecideError::Absent.code())
}

/// The body as a person can read it.
fn shown(body: &[u8]) -> String {
    match std::str::from_utf8(body) {
        Ok("") => "  (no body)\n".to_owned(),
        Ok(text) => {
            let lines = text.lines().map(|line| format!("  {}\n", printable(line)));
            lines.collect()
        }
        Err(_) => format!("  ({} bytes)\n", body.len()),
    }
}
