//! Adapts the heads of requests and answers to the connections that carry them.

use http::{
    HeaderMap, HeaderValue, Method, Request, Uri, Version,
    header::{CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TRANSFER_ENCODING, UPGRADE},
};
use http_body::Body as _;
use oncegate_tower::message::headers::{has_any, host_from_target};

use super::body::RequestBody;

/// Makes this request the last one on its connection if the upstream may leave its body unread.
///
/// Some servers, such as Python's `http.server`, ignore the body of a GET and take its bytes for
/// the next request on the connection. That could swallow another client's request, or run one that
/// this client hid in the body.
pub(super) fn close_after_unexpected_body(request: &mut Request<RequestBody>) {
    let expects_body = matches!(*request.method(), Method::POST | Method::PUT | Method::PATCH);
    if !expects_body && !request.body().is_end_stream() {
        request.headers_mut().remove(UPGRADE);
        request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
}

/// Adapts the head to the connection: HTTP/1.1, origin form, and the framing of the body.
pub(super) fn prepare(request: &mut Request<RequestBody>) {
    *request.version_mut() = Version::HTTP_11;
    if request.uri().authority().is_some() {
        to_origin_form(request);
    }
    let length = request.body().size_hint().exact();
    let headers = request.headers_mut();
    // `Host` is optional in HTTP/1.0 and required in HTTP/1.1 (RFC 9112 section 3.2).
    if !has_any(headers, &[HOST]) {
        headers.insert(HOST, HeaderValue::from_static(""));
    }
    if has_any(headers, &[EXPECT, TRANSFER_ENCODING]) {
        // The gateway has answered this itself: hyper sends `100 Continue` when the body is first
        // read.
        headers.remove(EXPECT);
        headers.remove(TRANSFER_ENCODING);
    }
    match length {
        Some(0) => {
            if has_any(headers, &[CONTENT_LENGTH]) {
                headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
            }
        }
        Some(length) => drop(headers.insert(CONTENT_LENGTH, length.into())),
        None => {
            headers.remove(CONTENT_LENGTH);
            headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
    }
}

/// Removes a `Content-Length` beside a chunked coding, which takes precedence (RFC 9112 section
/// 6.3). With both, the client could read a different answer than the gateway did. Returns false
/// for any other transfer coding, because nothing here can decode it.
pub(super) fn settle_framing(headers: &mut HeaderMap) -> bool {
    if !has_any(headers, &[TRANSFER_ENCODING]) {
        return true;
    }
    let mut codings = headers.get_all(TRANSFER_ENCODING).iter();
    match (codings.next(), codings.next()) {
        (None, _) => true,
        (Some(coding), None) if coding.as_bytes().eq_ignore_ascii_case(b"chunked") => {
            headers.remove(CONTENT_LENGTH);
            true
        }
        (Some(_), _) => false,
    }
}

fn to_origin_form(request: &mut Request<RequestBody>) {
    let target = std::mem::take(request.uri_mut());
    host_from_target(&target, request.headers_mut());
    *request.uri_mut() = target.into_parts().path_and_query.map_or_else(Uri::default, Uri::from);
}
