//! Adapts requests to an API that has its own name and base path, and its redirects to the client.

use http::{
    HeaderMap, HeaderValue, Request, Uri,
    header::{CONTENT_LOCATION, HOST, LOCATION},
    uri::InvalidUri,
};
use oncegate_core::header_value;
use oncegate_tower::message::headers::{has_any, strip_forwarded};

use super::{Endpoint, Settings};

/// How a request changes on its way to an upstream. The default changes nothing.
///
/// Routes, keys and fingerprints only see the client's request, so a change of this keeps all keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rewrite {
    /// Comes before each path. Empty, or like `/v71`, without a trailing slash.
    pub(crate) base_path: Box<str>,
    /// Whether `Host` is that of the endpoint, instead of the client's.
    pub(crate) names_endpoint: bool,
    pub(crate) forwarding: Forwarding,
}

/// What happens to the headers about the client and its proxies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Forwarding {
    /// The gateway adds itself as one more proxy.
    #[default]
    Append,
    /// Those of a trusted proxy pass unchanged, so the API doesn't notice the gateway.
    Keep,
    Remove,
}

// === impl Rewrite ===

impl Rewrite {
    /// Whether header names keep their upper and lower case. That takes time, so it isn't the default.
    pub(crate) fn keeps_spelling(&self) -> bool {
        self.forwarding == Forwarding::Keep
    }

    /// Changes what is the same for all endpoints. `request` must be in origin form.
    ///
    /// Returns the client's `Host` if the response needs [`Self::response`]. That is empty if the client
    /// sent none. Fails if the target gets too long.
    pub(super) fn request<B>(
        &self,
        request: &mut Request<B>,
    ) -> Result<Option<HeaderValue>, InvalidUri> {
        if self.forwarding == Forwarding::Remove {
            strip_forwarded(request.headers_mut());
        }
        let has_host = has_any(request.headers(), &[HOST]);
        let has_base = !self.base_path.is_empty();
        // `OPTIONS *` has no path.
        if has_base && request.uri().path() != "*" {
            *request.uri_mut() = Uri::try_from(format!("{}{}", self.base_path, request.uri()))?;
        }
        Ok(if !has_host {
            Some(HeaderValue::from_static(""))
        } else if has_base || self.names_endpoint {
            request.headers().get(HOST).cloned()
        } else {
            None
        })
    }

    /// Leads the API's references to itself back to the gateway. A client that follows a redirect past
    /// the gateway would run its request with each retry.
    pub(super) fn response(
        &self,
        headers: &mut HeaderMap,
        client_host: &HeaderValue,
        endpoints: &[Endpoint],
    ) {
        let client_host = client_host.to_str().unwrap_or_default();
        for name in [LOCATION, CONTENT_LOCATION] {
            if let Some(value) = headers.get_mut(name)
                && let Ok(location) = str::from_utf8(value.as_bytes())
                && let Some(location) = self.for_client(location, client_host, endpoints)
                && let Ok(location) = header_value(&location)
            {
                *value = location;
            }
        }
    }

    /// `None` if `location` stays as it is.
    fn for_client(
        &self,
        location: &str,
        client_host: &str,
        endpoints: &[Endpoint],
    ) -> Option<String> {
        let (origin, target) = match split_origin(location) {
            Some((origin, host, target)) if is_same_host(host, client_host) => (origin, target),
            Some((_, host, target))
                if endpoints.iter().any(|it| is_same_host(host, &it.to_string())) =>
            {
                ("", target)
            }
            None if location.starts_with('/') => ("", location),
            Some(_) | None => return None,
        };
        let rest = target.strip_prefix(&*self.base_path)?;
        match rest.as_bytes() {
            // Clients would read the first segment as a host.
            [b'/', b'/' | b'\\' | b'\t', ..] => Some(format!("{origin}/.{rest}")),
            [b'/', ..] => Some(format!("{origin}{rest}")),
            [] | [b'?' | b'#', ..] => Some(format!("{origin}/{rest}")),
            _ => None,
        }
    }
}

/// Sets the `Host` to the endpoint that is tried next.
pub(super) fn name_endpoint(headers: &mut HeaderMap, endpoint: &Endpoint, settings: &Settings) {
    let default_port = if settings.tls.is_some() { ":443" } else { ":80" };
    let host = endpoint.to_string();
    if let Ok(host) = HeaderValue::from_str(host.trim_suffix(default_port)) {
        headers.insert(HOST, host);
    }
}

/// Splits a URL into its origin, the host and port of that origin, and the rest.
fn split_origin(location: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = location.split_once("//")?;
    let is_http = ["", "http:", "https:"].iter().any(|it| it.eq_ignore_ascii_case(scheme));
    let (host, target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    is_http.then_some((location.strip_suffix(target)?, host, target))
}

/// Both default ports are the same here, because an API behind a load balancer often has its scheme wrong.
fn is_same_host(one: &str, other: &str) -> bool {
    let [one, other] = [one, other]
        .map(|host| host.strip_suffix(":80").or_else(|| host.strip_suffix(":443")).unwrap_or(host));
    one.eq_ignore_ascii_case(other)
}
