//! Finds keys by state and route, by id, or by the name that their client gave them.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{FromRequestParts, Path, RawQuery, Request, State},
    response::Response,
};
use http::{HeaderName, request::Parts};
use oncegate_core::{
    domain::{CertificateName, ClaimValues, Cookie, KeyId, NoteKind, StatusRange, Timestamp},
    header_value,
    telemetry::{Act, Noted, noted},
};
use oncegate_ledger::{DecideError, Entry, KeyState, Query};
use oncegate_tower::message::decided::check_lines;
use tokio::task::spawn_blocking;

use super::{
    super::{
        KeyName, NameError, check_id_to_decide,
        problem::{Code, Problem},
        types::{HeaderLines, Lookup},
    },
    Answered, Api, answer, body,
    find::Searches,
    json, view,
};

const DEFAULT_PAGE: usize = 100;
const MAX_PAGE: usize = 1000;

/// The threads that format a page. A search uses as many.
const THREADS: usize = 2;

/// The key id in the path of a request.
pub(super) struct PathKey(pub(super) KeyId);

impl FromRequestParts<Api> for PathKey {
    type Rejection = Problem;

    /// Takes the first digits of an id, too, if only one key has them.
    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Problem> {
        // `Path` rejects text that isn't UTF-8 with an error of its own. It isn't a key id either.
        let id = Path::<String>::from_request_parts(parts, api).await;
        let id = id.map_or_default(|Path(id)| id);
        if let Ok(key) = id.parse() {
            return Ok(Self(key));
        }
        let (first, last) = KeyId::range(&id).map_err(Problem::bad_request)?;
        if !parts.method.is_safe() {
            check_id_to_decide(&id).map_err(Problem::bad_request)?;
        }
        match api.operator.between(first, last).await?[..] {
            [key] => Ok(Self(key)),
            [] => {
                let detail =
                    format!("no key id begins with {id}; to find a client's key, use `lookup`");
                Err(Problem::new(Code::KeyAbsent, detail))
            }
            [..] => {
                let detail = format!("several key ids begin with {id}; write more digits");
                Err(Problem::bad_request(detail))
            }
        }
    }
}

/// The first page comes at once. Later pages pause for payments, like those of a search.
pub(super) async fn list(
    State((api, searches)): State<(Api, Arc<Searches>)>,
    RawQuery(query): RawQuery,
) -> Answered {
    let (query, explain) = parse(&query.unwrap_or_default())?;
    if query.after.is_none() {
        return page(&api, query, explain).await;
    }
    searches.pace.turn(&*api.directory, page(&api, query, explain)).await
}

/// Decrypts on other threads, because this runtime also sends the ledger's heartbeats. If the future is
/// dropped, they finish their keys.
async fn page(api: &Api, query: Query, explain: bool) -> Answered {
    let mut page = api.operator.list(query).await?;
    let (mut tasks, part_size) = (Vec::new(), page.entries.len().div_ceil(THREADS));
    let mut entries = std::mem::take(&mut page.entries).into_iter().peekable();
    while entries.peek().is_some() {
        // Each thread owns its keys, so that it also frees them.
        let part: Vec<Entry> = entries.by_ref().take(part_size).collect();
        let directory = Arc::clone(&api.directory);
        tasks.push(spawn_blocking(move || view::elements(&part, explain, &*directory)));
    }
    let mut parts = Vec::new();
    for task in tasks {
        let part = task.await;
        parts.push(
            part.map_err(|_| Problem::new(Code::Internal, "the page could not be formatted"))?,
        );
    }
    Ok(json(view::page(page, &parts)))
}

pub(super) async fn show(State(api): State<Api>, PathKey(key): PathKey) -> Answered {
    shown(&api, key).await
}

pub(super) async fn lookup(State(api): State<Api>, request: Request) -> Answered {
    let Lookup { route, key, scope } = body::read(request.into_body()).await?;
    let mut name = KeyName::new(route, key);
    add_caller(&mut name, scope)?;
    let (key, mut entry) = find(&api, &name).await?;
    // The request may have run in another spelling.
    if entry.is_none()
        && let Some(plain) = api.directory.plain_name(&name)
    {
        entry = find(&api, &plain).await?.1;
    }
    Ok(answer(&view::explained(&entry.ok_or_else(|| absent(&key))?, &*api.directory)))
}

/// Returns the id of a name, and the entry with the outcome of its operation.
async fn find(api: &Api, name: &KeyName) -> Result<(KeyId, Option<Entry>), Problem> {
    let previous = api.directory.previous_key_id(name);
    let key =
        api.directory.key_id(name).or_else(|error| previous.ok_or(error)).map_err(|error| {
            let code = match error {
                NameError::NoRoute => Code::NoRoute,
                NameError::NotKeyed | NameError::Key(_) | NameError::Scope(_) => Code::BadRequest,
            };
            Problem::new(code, error)
        })?;
    // The previous id comes first, as it does for a retry.
    let Some(mut entry) = show_first(api, previous.into_iter().chain([key]).collect()).await?
    else {
        return Ok((key, None));
    };
    if !entry.has_note(NoteKind::NextHop) {
        return Ok((key, Some(entry)));
    }
    // An alias shows its key, whose hops come first. If a hop has another spelling, its alias leads to it.
    let first = if Some(entry.key) == previous { key } else { entry.key };
    let plain = api.directory.plain_name(name);
    let plain = plain.as_ref().unwrap_or(name);
    let aliases = [api.directory.previous_key_id(plain), api.directory.key_id(plain).ok()];
    let starts: Vec<_> = [previous, Some(first)].into_iter().chain(aliases).flatten().collect();
    // After a redirect, the last hop has the outcome of the operation.
    for before in 0..KeyId::MAX_HOPS {
        let hops = starts.iter().filter_map(|start| start.hops().nth(before)).collect();
        let Some(next) = show_first(api, hops).await? else { break };
        entry = next;
        if !entry.has_note(NoteKind::NextHop) {
            break;
        }
    }
    Ok((key, Some(entry)))
}

/// The entry of the first of these `keys` that exists.
async fn show_first(api: &Api, keys: Vec<KeyId>) -> Result<Option<Entry>, Problem> {
    for key in keys {
        if let Some(entry) = api.operator.show(key).await? {
            return Ok(Some(entry));
        }
    }
    Ok(None)
}

pub(super) async fn shown(api: &Api, key: KeyId) -> Result<Response, Problem> {
    match api.operator.show(key).await? {
        Some(entry) => Ok(answer(&view::explained(&entry, &*api.directory))),
        None => Err(absent(&key)),
    }
}

/// Includes the id, so that a key that was looked up by name can be searched for elsewhere.
fn absent(key: &KeyId) -> Problem {
    let released = released(key).unwrap_or_default();
    Problem::new(Code::KeyAbsent, format_args!("{} (id {key}){released}", DecideError::Absent))
}

/// Names the operator who released the key, if that is the last that this gateway remembers of it.
fn released(key: &KeyId) -> Option<String> {
    let Noted::Decided(at, audit) = noted(key).1.pop()? else { return None };
    let operator = audit.operator.filter(|_| audit.action == Act::Release)?;
    Some(format!("; {operator} released it at {}", at.to_rfc3339()))
}

/// Also returns whether the keys get their verdicts.
fn parse(query: &str) -> Result<(Query, bool), Problem> {
    let mut parsed = Query { limit: DEFAULT_PAGE, ..Query::default() };
    let (mut status, mut explain) = (None, false);
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match &*name {
            "state" => {
                parsed.state = Some(match &*value {
                    "in_progress" => KeyState::InProgress,
                    "unknown" => KeyState::Unknown,
                    "completed" => KeyState::Completed,
                    _ => {
                        let detail = "state: write in_progress, unknown or completed";
                        return Err(Problem::bad_request(detail));
                    }
                });
            }
            "route" if value.is_empty() => {}
            "route" => parsed.route = Some(value.into_owned()),
            "cause" => parsed.cause = Some(value.into_owned()),
            "status" => {
                let detail = "status: write one like 500, or a class like 5xx";
                status =
                    Some(StatusRange::read(&value).ok_or_else(|| Problem::bad_request(detail))?);
            }
            "since" if Timestamp::is_start_of_rfc3339(&value) => {
                parsed.since = Some(value.trim_end_matches('Z').to_owned());
            }
            "since" => {
                let detail = "since: write a time in UTC, like 2026-12-17T06:31:00Z";
                return Err(Problem::bad_request(detail));
            }
            "order" => {
                parsed.oldest_first = match &*value {
                    "newest" => false,
                    "oldest" => true,
                    _ => return Err(Problem::bad_request("order: write newest or oldest")),
                };
            }
            "limit" => {
                let limit = value.parse().ok().filter(|limit| (1..=MAX_PAGE).contains(limit));
                parsed.limit = limit.ok_or_else(|| {
                    Problem::bad_request(format_args!("limit: write 1 to {MAX_PAGE}"))
                })?;
            }
            "explain" => {
                let wrong = |_| Problem::bad_request("explain: write true or false");
                explain = value.parse().map_err(wrong)?;
            }
            "after" => parsed.after = Some(value.into_owned()),
            _ => {
                let detail = "the query may have state, route, cause, status, since, order, limit, after and explain";
                return Err(Problem::bad_request(detail));
            }
        }
    }
    if parsed.oldest_first && parsed.state != Some(KeyState::Unknown) {
        return Err(Problem::bad_request("order: only unknown keys can be listed by their age"));
    }
    match (status, parsed.state, &parsed.cause) {
        (None, ..) => Ok((parsed, explain)),
        (Some(_), None | Some(KeyState::Completed), None) => {
            Ok((Query { state: Some(KeyState::Completed), status, ..parsed }, explain))
        }
        (Some(_), ..) => Err(Problem::bad_request(
            "status: only completed keys have one; for unknown keys, write a cause like status-503",
        )),
    }
}

/// Errors never contain a value, which can be a credential.
fn add_caller(key: &mut KeyName, scope: BTreeMap<String, HeaderLines>) -> Result<(), Problem> {
    let mut count = 0;
    for (name, lines) in scope {
        let lines = match lines {
            HeaderLines::One(line) => vec![line],
            HeaderLines::Several(lines) => lines,
        };
        count += lines.len();
        check_lines("scope", count).map_err(Problem::bad_request)?;
        if let Some(kind) = CertificateName::parse(&name) {
            for line in lines {
                key.certificate.add(kind, &line);
            }
            continue;
        }
        if let Some(claim) = name.strip_prefix(ClaimValues::PREFIX) {
            for line in lines {
                // With a pasted line break, the lookup would report that the key has never run.
                if line.contains(|it: char| it.is_ascii_control() && it != '\t') {
                    let wrong = format_args!("scope: the value of {name} has a control character");
                    return Err(Problem::bad_request(wrong));
                }
                key.claims.add(claim, Some(line.trim_matches([' ', '\t'])));
            }
            continue;
        }
        let cookie = Cookie::parse(&name);
        let header: Option<HeaderName> =
            if cookie.is_some() { Some(http::header::COOKIE) } else { name.parse().ok() };
        let header = header
            .ok_or_else(|| Problem::bad_request("scope: a member is not a valid header name"))?;
        for line in lines {
            let line = line.trim_matches([' ', '\t']);
            let value = cookie.as_ref().map_or_else(|| header_value(line).ok(), |it| it.line(line));
            let mut value = value.ok_or_else(|| {
                Problem::bad_request(format_args!(
                    "scope: the value of {name} has characters that no header allows"
                ))
            })?;
            value.set_sensitive(true);
            key.scope.append(header.clone(), value);
        }
    }
    Ok(())
}
