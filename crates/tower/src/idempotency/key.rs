//! Finds the key of a request: in its header, its path, its query or its body.

use bytes::Bytes;
use http::HeaderMap;
use oncegate_core::domain::{
    Code, IdempotencyKey, KeyCarrier, KeyId, KeyRules, KeySources, MemberError, Scope, SourceError,
    spelling::is_same_variable,
};
use sha2::{Digest, Sha256};

use super::{FairSemaphore, Protection, fingerprint::MAX_JSON_AT_ONCE};
use crate::message::problem::{KnownOutcome, Problem};

/// The path and the query, the headers and the body of a request.
type Received<'a> = ((&'a str, Option<&'a str>), &'a HeaderMap, &'a Bytes);

/// Reads the header. Returns `None` if the key can still be elsewhere.
pub fn in_header(
    headers: &HeaderMap,
    settings: &Protection,
) -> Result<Option<IdempotencyKey>, Problem> {
    // The signature comes first, and it needs the body.
    let is_read_later = settings.webhook().is_some() || settings.order.ignores_client_key;
    if is_read_later { Ok(None) } else { read_header(headers, settings) }
}

fn read_header(
    headers: &HeaderMap,
    settings: &Protection,
) -> Result<Option<IdempotencyKey>, Problem> {
    let mut key = None;
    for name in settings.key_headers() {
        let read = IdempotencyKey::read(headers, name, settings.key).map_err(|error| {
            invalid(format!("The header {name} is not a valid idempotency key: {error}."))
        })?;
        if key.is_some() && read.is_some() && key != read {
            let own = &settings.header;
            return Err(invalid(format!("The headers {own} and {name} are different keys.")));
        }
        key = key.or(read);
    }
    if key.is_none() && settings.key_from.is_none() && settings.needs_key() {
        return Err(missing(headers, settings));
    }
    Ok(key)
}

/// The refusal of a request whose optional key is in another spelling of its header, like
/// `Idempotency_Key`. Its client relies on a key that would be ignored.
pub(super) fn misspelled(headers: &HeaderMap, settings: &Protection) -> Option<Problem> {
    let own = &settings.header;
    if settings.needs_key() || settings.ignores_key_header() || headers.contains_key(own) {
        return None;
    }
    let name = headers.keys().find(|name| is_same_variable(name.as_str(), own.as_str()))?;
    Some(invalid(format!("The header {name} must be spelled {own}.")))
}

/// Looks for the key in the query and the body, too. `in_header` is the one of the header. Returns `None`
/// if the request has no key and needs none.
pub async fn in_request(
    in_header: Option<IdempotencyKey>,
    request @ (_, headers, body): Received<'_>,
    settings: &Protection,
    threads: (Option<Scope>, &FairSemaphore),
) -> Result<Option<IdempotencyKey>, Problem> {
    let key = match &settings.key_from {
        Some(sources) => in_sources(sources, in_header, request, settings, threads).await?,
        None if in_header.is_some() => in_header,
        None => read_header(headers, settings)?,
    };
    match key {
        // Boxed, so that the futures of all other routes stay small.
        Some(id) if settings.is_unverified() => Box::pin(with_digest(id, body, threads)).await,
        key => Ok(key),
    }
}

/// Anybody can send the id of an event. With the digest of its body, a forged event has another key.
/// Key ids depend on this form, so it never changes.
async fn with_digest(
    id: IdempotencyKey,
    body: &Bytes,
    (scope, threads): (Option<Scope>, &FairSemaphore),
) -> Result<Option<IdempotencyKey>, Problem> {
    let hex = |body: &[u8]| KeyId::from_bytes(Sha256::digest(body).into());
    let digest = if body.len() > MAX_JSON_AT_ONCE {
        let body = body.clone();
        threads.run(scope, move || hex(&body)).await
    } else {
        None
    };
    let key = format!("{}/{}", id.as_str(), digest.unwrap_or_else(|| hex(body)));
    let key = IdempotencyKey::from_content(&key, KeyRules::ANY);
    key.map(Some).map_err(|error| invalid(format!("With the digest of the body, {error}.")))
}

async fn in_sources(
    sources: &KeySources,
    in_header: Option<IdempotencyKey>,
    request @ (_, headers, _): Received<'_>,
    settings: &Protection,
    threads: (Option<Scope>, &FairSemaphore),
) -> Result<Option<IdempotencyKey>, Problem> {
    let found = match find(sources, request, settings, threads).await {
        Ok(found) => found,
        // A sender's ping can have any shape.
        Err(
            SourceError::Incomplete
            | SourceError::Wrapped
            | SourceError::NotForm
            | SourceError::Member(MemberError::NotJson),
        ) if settings.webhook().is_some() && !settings.required => None,
        Err(error) => {
            let code =
                if error == SourceError::Incomplete { Code::KeyMissing } else { Code::KeyInvalid };
            let detail = format!("The idempotency key at {sources} can't be read: {error}.");
            return Err(Problem::new(code, KnownOutcome::NotSent, detail));
        }
    };
    match (in_header, found) {
        (Some(header), Some(found)) if header != found => Err(invalid(format!(
            "The header {} and {sources} are different idempotency keys.",
            settings.header
        ))),
        (None, None) if settings.keyless.is_some() && !headers.contains_key(&settings.header) => {
            Ok(None)
        }
        (None, None) if settings.required => Err(missing(headers, settings)),
        // A request that names no order keeps the protection of its own key.
        (None, None) if settings.order.ignores_client_key => read_header(headers, settings),
        (header, found) => Ok(header.or(found)),
    }
}

/// Reads large bodies on other threads, like [`fingerprint`](super::fingerprint).
pub(super) async fn find(
    sources: &KeySources,
    ((path, query), headers, body): Received<'_>,
    settings: &Protection,
    (scope, threads): (Option<Scope>, &FairSemaphore),
) -> Result<Option<IdempotencyKey>, SourceError> {
    let (key, required) = (settings.key, settings.needs_key());
    let (path, query) = (settings.order.path_values(path), query.unwrap_or_default());
    if body.len() > MAX_JSON_AT_ONCE {
        let (sources, path, query) = (sources.clone(), path.clone(), query.to_owned());
        let (headers, body) = (headers.clone(), body.clone());
        let read = move || {
            sources.read(
                KeyCarrier { path: &path, query: &query, headers: &headers, body: &body },
                key,
                required,
            )
        };
        if let Some(found) = threads.run(scope, read).await {
            return found;
        }
    }
    sources.read(KeyCarrier { path: &path, query, headers, body }, key, required)
}

fn invalid(detail: String) -> Problem {
    Problem::new(Code::KeyInvalid, KnownOutcome::NotSent, detail)
}

fn missing(headers: &HeaderMap, settings: &Protection) -> Problem {
    let header = &settings.header;
    let detail = match &settings.key_from {
        Some(from) if settings.ignores_key_header() || settings.order.ignores_client_key => {
            format!("This route needs a key at {from}.")
        }
        Some(from) => format!("This route needs the header {header}, or a key at {from}."),
        None => format!("This route needs the header {header}."),
    };
    Problem::new(Code::KeyMissing, KnownOutcome::NotSent, detail).check_key(headers, &[])
}
