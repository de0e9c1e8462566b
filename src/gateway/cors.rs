//! Lets pages on other origins read the responses that the gateway makes or replays.
//!
//! The headers are added last, so the ledger never stores them.

use std::collections::BTreeSet;

use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request,
    header::{
        ACCESS_CONTROL_ALLOW_CREDENTIALS as ALLOW_CREDENTIALS,
        ACCESS_CONTROL_ALLOW_ORIGIN as ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS,
        ACCESS_CONTROL_REQUEST_METHOD, HOST, ORIGIN, RETRY_AFTER, VARY,
    },
};
use oncegate_core::telemetry::Outcome;
use oncegate_tower::message::headers::{
    IDEMPOTENCY_ERROR_SOURCE, IDEMPOTENCY_EXPIRES, REQUEST_ID, SHOULD_RETRY,
};

/// The origins that may read the responses of one route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cors {
    /// As browsers write them, or [`Self::ANY`].
    origins: BTreeSet<String>,
    /// The headers that the gateway adds to responses.
    exposed: Vec<HeaderName>,
}

/// What the page that sent one request may read.
#[derive(Debug)]
pub(super) struct Grant<'a> {
    cors: &'a Cors,
    origin: Option<HeaderValue>,
}

/// The method that a preflight asks about. `None` for every other request.
fn preflight_method<B>(request: &Request<B>) -> Option<Method> {
    if request.method() != Method::OPTIONS || !request.headers().contains_key(ORIGIN) {
        return None;
    }
    Method::from_bytes(request.headers().get(ACCESS_CONTROL_REQUEST_METHOD)?.as_bytes()).ok()
}

/// The method, host and path of the request that a preflight announces.
pub(super) fn announced<B>(preflight: &Request<B>) -> Option<Request<()>> {
    let request = Request::builder().method(preflight_method(preflight)?).uri(preflight.uri());
    request.header(HOST, preflight.headers().get(HOST)?).body(()).ok()
}

// === impl Cors ===

impl Cors {
    /// Stands for every origin, without credentials.
    pub(crate) const ANY: &str = "*";

    pub(crate) fn new(origins: Vec<String>, replay_header: Option<HeaderName>) -> Self {
        let always = [IDEMPOTENCY_ERROR_SOURCE, IDEMPOTENCY_EXPIRES, REQUEST_ID, RETRY_AFTER];
        let exposed = replay_header.into_iter().chain(always).chain(SHOULD_RETRY).collect();
        Self { origins: origins.into_iter().collect(), exposed }
    }

    /// `None` for a preflight, because only the API decides which requests a page may send.
    pub(super) fn grant<B>(&self, request: &Request<B>) -> Option<Grant<'_>> {
        let mut lines = request.headers().get_all(ORIGIN).iter();
        let origin = lines.next().filter(|_| lines.next().is_none()).cloned();
        preflight_method(request).is_none().then_some(Grant { cors: self, origin })
    }
}

// === impl Grant ===

impl Grant<'_> {
    /// Adds the headers to the response of a request that ended with `outcome`.
    pub(super) fn apply(self, headers: &mut HeaderMap, outcome: Outcome) {
        // Also without an origin, or a cache would give this response to a page.
        add_to_list(headers, VARY, ["Origin"]);
        let Some(origin) = self.origin else { return };
        let Cors { origins, exposed } = self.cors;
        let is_listed = origin.to_str().is_ok_and(|it| it != Cors::ANY && origins.contains(it));
        if !is_listed && !origins.contains(Cors::ANY) {
            return;
        }
        add_to_list(headers, ACCESS_CONTROL_EXPOSE_HEADERS, exposed.iter().map(HeaderName::as_str));
        let allowed = headers.get(ALLOW_ORIGIN);
        // The API alone decides who reads the response to a request without a key.
        if outcome == Outcome::Passed || allowed == Some(&origin) {
            return;
        }
        if !is_listed {
            headers.remove(ALLOW_CREDENTIALS);
            headers.insert(ALLOW_ORIGIN, HeaderValue::from_static(Cors::ANY));
        } else if allowed.is_none() {
            headers.insert(ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
            headers.insert(ALLOW_ORIGIN, origin);
        } else if allowed.is_some_and(|allowed| allowed != Cors::ANY) {
            // The response names the origin of the first request. Its word on credentials stands.
            headers.insert(ALLOW_ORIGIN, origin);
        }
    }
}

/// Adds the `items` that a header with a list lacks, and joins its lines.
fn add_to_list<'a>(
    headers: &mut HeaderMap,
    name: HeaderName,
    items: impl IntoIterator<Item = &'a str>,
) {
    let lines = headers.get_all(&name).iter().map(HeaderValue::as_bytes);
    let mut list: Vec<_> =
        lines.flat_map(|line| line.split(|byte| *byte == b',')).map(<[u8]>::trim_ascii).collect();
    list.retain(|item| !item.is_empty());
    for item in items {
        if !list.iter().any(|listed| listed.eq_ignore_ascii_case(item.as_bytes())) {
            list.push(item.as_bytes());
        }
    }
    if let Ok(line) = HeaderValue::from_bytes(&list.join(&b", "[..])) {
        headers.insert(name, line);
    }
}
