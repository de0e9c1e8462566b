//! Matches requests against routes.

use std::{borrow::Cow, sync::Arc};

use http::{Method, Request, header};

use super::{path, pattern::PathPattern};

/// The conditions of a route. All of them must hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matcher {
    /// Without a port, compared case-insensitively. `None` matches every host.
    pub host: Option<Box<str>>,
    /// At least one. They are all templates, or all prefixes.
    pub paths: Arc<[PathPattern]>,
    /// `None` matches every method.
    pub methods: Option<Vec<Method>>,
}

/// The parts of a request that routes match.
#[derive(Debug)]
pub struct Target<'a> {
    pub method: &'a Method,
    /// Without its port, as the client spelled it.
    pub host: &'a str,
    /// With the escapes of unreserved characters decoded.
    pub path: Cow<'a, str>,
}

// === impl Matcher ===

impl Matcher {
    pub(super) fn matches(&self, target: &Target<'_>) -> bool {
        self.matches_host(target) && self.matches_on_any_host(target.method, &target.path)
    }

    pub fn matches_on_any_host(&self, method: &Method, decoded_path: &str) -> bool {
        self.has_method(method) && self.paths.iter().any(|path| path.matches(decoded_path))
    }

    fn matches_host(&self, target: &Target<'_>) -> bool {
        self.host.as_ref().is_none_or(|host| host.eq_ignore_ascii_case(target.host))
    }

    /// Whether requests of this method can match.
    pub fn has_method(&self, method: &Method) -> bool {
        self.methods.as_ref().is_none_or(|methods| methods.contains(method))
    }

    /// Whether this matches every request that `other` matches.
    pub fn covers(&self, other: &Self) -> bool {
        self.covers_host_and_methods(other)
            && other.paths.iter().all(|other| self.paths.iter().any(|own| own.covers(other)))
    }

    pub(crate) fn covers_host_and_methods(&self, other: &Self) -> bool {
        let methods = match (&self.methods, &other.methods) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(own), Some(other)) => other.iter().all(|method| own.contains(method)),
        };
        methods && (self.host.is_none() || self.host == other.host)
    }

    /// Whether some request matches both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.shares_host_and_method(other)
            && other.paths.iter().any(|other| self.paths.iter().any(|own| own.overlaps(other)))
    }

    pub(crate) fn shares_host_and_method(&self, other: &Self) -> bool {
        let methods = match (&self.methods, &other.methods) {
            (None, _) | (_, None) => true,
            (Some(own), Some(other)) => other.iter().any(|method| own.contains(method)),
        };
        let hosts = match (&self.host, &other.host) {
            (Some(own), Some(other)) => own == other,
            (None, _) | (_, None) => true,
        };
        methods && hosts
    }

    /// The requests to the same hosts with this path and method.
    pub fn only(&self, path: &PathPattern, method: &Method) -> Self {
        let methods = Some(vec![method.clone()]);
        Self { host: self.host.clone(), paths: [path.clone()].into(), methods }
    }

    /// The field of the file that has the paths.
    pub fn path_field(&self) -> &'static str {
        if self.paths.iter().all(PathPattern::is_prefix) { "path_prefix" } else { "path" }
    }
}

// === impl Target ===

impl<'a> Target<'a> {
    pub fn of<B>(request: &'a Request<B>) -> Self {
        let host = match request.uri().authority() {
            Some(authority) => authority.host(),
            None => request
                .headers()
                .get(header::HOST)
                .and_then(|value| value.to_str().ok())
                .map_or("", without_port),
        };
        Self {
            method: request.method(),
            // A fully qualified name (`example.com.`) names the same host.
            host: host.trim_suffix('.'),
            path: path::decoded(request.uri().path()),
        }
    }

    /// For routes that name no host.
    pub fn without_host<B>(request: &'a Request<B>) -> Self {
        Self { method: request.method(), host: "", path: path::decoded(request.uri().path()) }
    }

    /// The same request under another host.
    pub fn under<'b>(&'b self, host: &'b str) -> Target<'b> {
        Target { method: self.method, host, path: Cow::Borrowed(&self.path) }
    }
}

/// Removes the port. The colons of an IPv6 address are inside brackets.
fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => name,
        Some(_) | None => host,
    }
}

static IN_HOST: [bool; 256] = path::byte_set(
    b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~:[]%!$&'()*+;=",
);

/// Whether a `Host` value is a valid authority without user information (RFC 9112 section 3.2,
/// RFC 3986 section 3.2.2).
///
/// Commas are refused although RFC 3986 allows them: no host name has one, but a proxy that joins
/// two `Host` lines writes one.
pub fn is_valid_host(value: &[u8]) -> bool {
    value.iter().all(|byte| IN_HOST[usize::from(*byte)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(method: Method, uri: &str, host: Option<&str>) -> Request<()> {
        let mut request = Request::builder().method(method).uri(uri);
        if let Some(host) = host {
            request = request.header(header::HOST, host);
        }
        request.body(()).unwrap()
    }

    fn charges() -> Matcher {
        Matcher {
            host: Some("api.example.com".into()),
            paths: [PathPattern::prefix("/v1/charges/")].into(),
            methods: Some(vec![Method::POST]),
        }
    }

    fn matched(method: Method, uri: &str, host: Option<&str>) -> bool {
        charges().matches(&Target::of(&request(method, uri, host)))
    }

    #[test]
    fn hosts_match_without_port_and_without_regard_to_case() {
        for host in ["api.example.com", "API.Example.com:8080", "api.example.com.:80"] {
            assert!(matched(Method::POST, "/v1/charges", Some(host)), "{host}");
        }
        for host in [Some("example.com"), Some("api.example.com.evil"), None] {
            assert!(!matched(Method::POST, "/v1/charges", host), "{host:?}");
        }
    }

    #[test]
    fn the_authority_of_an_absolute_uri_wins_over_the_host_header() {
        let uri = "http://api.example.com/v1/charges";
        assert!(matched(Method::POST, uri, Some("other.example.com")));
    }

    #[test]
    fn paths_match_decoded_and_by_whole_segments() {
        let host = Some("api.example.com");
        assert!(matched(Method::POST, "/v1/%63harges/42?x=/", host));
        assert!(!matched(Method::POST, "/v1/charges-old", host));
        assert!(!matched(Method::GET, "/v1/charges", host));
    }

    #[test]
    fn a_host_that_is_not_an_authority_is_invalid() {
        for host in ["", "a", "a.example:80", "[::1]:80"] {
            assert!(is_valid_host(host.as_bytes()), "{host}");
        }
        for host in ["a b", "a/b", "user@a", "http://a", "a,b c"] {
            assert!(!is_valid_host(host.as_bytes()), "{host}");
        }
    }
}
