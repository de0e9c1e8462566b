//! Gives requests of HTTP/2 the form that they have in HTTP/1.1, so that a key is the same over both.

use http::{
    HeaderMap, HeaderValue, Method, Request, Uri, Version,
    header::{COOKIE, HOST},
};
use oncegate_core::domain::Code;
use oncegate_tower::message::problem::{KnownOutcome, Problem};

/// The most header lines of a request. hyper has the same limit for HTTP/1.1.
const MAX_LINES: usize = 100;

/// Moves `:authority` into `Host`, joins the parts of `Cookie`, and removes spaces around values. Call
/// it before anything else reads the request.
///
/// `Connection` and `Transfer-Encoding` never get here: hyper refuses them in HTTP/2.
pub(super) fn normalize<B>(request: &mut Request<B>) -> Result<(), Problem> {
    if request.version() != Version::HTTP_2 || request.method() == Method::CONNECT {
        return Ok(());
    }
    request.headers_mut().values_mut().for_each(trim);
    if let Some(authority) = request.uri().authority() {
        let is_other = |host: &HeaderValue| {
            !host.as_bytes().eq_ignore_ascii_case(authority.as_str().as_bytes())
        };
        if request.headers().get_all(HOST).iter().any(is_other) {
            return Err(refusal(Code::BadRequest, "The Host line differs from `:authority`."));
        }
        let host = HeaderValue::from_str(authority.as_str())
            .map_err(|_| refusal(Code::BadRequest, "`:authority` names no host."))?;
        if let Some(path) = request.uri().path_and_query().cloned() {
            *request.uri_mut() = Uri::from(path);
        }
        request.headers_mut().insert(HOST, host);
    }
    join_cookies(request.headers_mut());
    if request.headers().len() > MAX_LINES {
        let detail = "The request has more than 100 header lines.";
        return Err(refusal(Code::HeadersTooLarge, detail));
    }
    Ok(())
}

/// In HTTP/1.1 the spaces around a value don't belong to it (RFC 9110 section 5.5).
fn trim(value: &mut HeaderValue) {
    let bytes = value.as_bytes();
    let trimmed = bytes.trim_ascii();
    if trimmed.len() < bytes.len()
        && let Ok(trimmed) = HeaderValue::from_bytes(trimmed)
    {
        let is_sensitive = value.is_sensitive();
        *value = trimmed;
        value.set_sensitive(is_sensitive);
    }
}

/// Joins what clients split to compress it better (RFC 9113 section 8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let mut parts = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes);
    if let (Some(first), Some(second)) = (parts.next(), parts.next()) {
        let mut whole = first.to_vec();
        for part in std::iter::once(second).chain(parts) {
            whole.extend_from_slice(b"; ");
            whole.extend_from_slice(part);
        }
        if let Ok(whole) = HeaderValue::from_maybe_shared(bytes::Bytes::from(whole)) {
            headers.insert(COOKIE, whole);
        }
    }
}

fn refusal(code: Code, detail: &'static str) -> Problem {
    Problem::new(code, KnownOutcome::NotSent, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalized(uri: &str, lines: &[(&str, &str)]) -> Result<Request<()>, Code> {
        let mut request = Request::builder().version(Version::HTTP_2).uri(uri);
        for (name, value) in lines {
            request = request.header(*name, *value);
        }
        let mut request = request.body(()).unwrap();
        normalize(&mut request).map_err(|problem| problem.code)?;
        Ok(request)
    }

    #[test]
    fn authority_and_host_are_one_and_the_target_has_the_form_of_http_1_1() {
        for lines in [&[][..], &[("host", "API.example:81")]] {
            let request = normalized("https://api.example:81/v1/charges?a=b", lines).unwrap();
            assert_eq!(request.uri(), "/v1/charges?a=b");
            let hosts: Vec<_> = request.headers().get_all(HOST).iter().collect();
            assert_eq!(hosts, ["api.example:81"]);
        }
        let both = normalized("http://a/", &[("host", "a"), ("host", "b")]);
        assert_eq!(both.unwrap_err(), Code::BadRequest);
        assert_eq!(normalized("http://a/", &[("host", "b")]).unwrap_err(), Code::BadRequest);
    }

    /// Otherwise a retry over HTTP/1.1 would come from another caller.
    #[test]
    fn spaces_around_a_value_do_not_belong_to_it() {
        let lines = [("x-api-key", " \tshop 1 "), ("x-api-key", "shop"), ("host", "a ")];
        let request = normalized("http://a/", &lines).unwrap();
        let callers: Vec<_> = request.headers().get_all("x-api-key").iter().collect();
        assert_eq!(callers, ["shop 1", "shop"]);
    }

    #[test]
    fn split_cookies_are_joined_and_count_as_one_line() {
        let lines = [("cookie", "a=1"); 200];
        let request = normalized("http://a/", &lines).unwrap();
        let cookies: Vec<_> = request.headers().get_all(COOKIE).iter().collect();
        assert_eq!(cookies, [&vec!["a=1"; 200].join("; ")]);

        let lines = [("x", "y"); 100];
        assert_eq!(normalized("http://a/", &lines).unwrap_err(), Code::HeadersTooLarge);
        assert!(normalized("http://a/", &lines[1..]).is_ok());
    }
}
