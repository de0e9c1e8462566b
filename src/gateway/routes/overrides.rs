//! Finds the methods that a request names beside its own. Rails, Laravel, Express and others obey them.

use http::{Method, Request};
use oncegate_core::domain::spelling::is_same_variable;

const HEADERS: [&str; 3] = ["x-http-method-override", "x-http-method", "x-method-override"];

const PARAMETER: &str = "_method";

/// Those of `methods` that the request asks for in place of its own.
pub(super) fn among<'a, B>(methods: &'a [Method], request: &Request<B>) -> Vec<&'a Method> {
    let mut found = Vec::new();
    // A preflight has the URL of the request that it announces.
    if methods.is_empty() || request.method() == Method::OPTIONS {
        return found;
    }
    let mut add = |names: &[u8]| {
        for name in names.split(|byte| *byte == b',').map(<[u8]>::trim_ascii) {
            let named = methods.iter().find(|it| it.as_str().as_bytes().eq_ignore_ascii_case(name));
            let new = named.filter(|it| *it != request.method() && !found.contains(it));
            found.extend(new);
        }
    };
    for (name, line) in request.headers() {
        if HEADERS.iter().any(|header| is_same_variable(name.as_str(), header)) {
            add(line.as_bytes());
        }
    }
    let parts = request.uri().query().into_iter().flat_map(|query| query.split(';'));
    for (name, value) in parts.flat_map(|part| form_urlencoded::parse(part.as_bytes())) {
        if is_same_variable(&name, PARAMETER) {
            add(value.as_bytes());
        }
    }
    found
}

/// The request as a server that obeys `method` sees it.
pub(super) fn applied<B>(method: &Method, request: &Request<B>) -> Request<()> {
    let mut other = Request::new(());
    other.method_mut().clone_from(method);
    other.uri_mut().clone_from(request.uri());
    other.headers_mut().clone_from(request.headers());
    other
}
