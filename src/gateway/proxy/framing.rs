//! Adapts the heads of requests and answers to the connections that carry them.

use http::{
    HeaderMap, HeaderValue, Method, Request, Uri, Version,
    header::{CONNECTION, CONTENT_LENGTH, EXPECT, TRANSFER_ENCODING, UPGRADE},
};
use http_body::Body as _;
use hyper::client::conn::http1::Builder;
use oncegate_tower::message::headers::{has_any, host_from_target};

use super::body::RequestBody;

/// The most header lines of an answer.
pub(super) const MAX_ANSWER_LINES: usize = oncegate_tower::message::decided::MAX_HEADER_LINES;

/// For each head, hyper allocates two tables for this many lines. With [`MAX_ANSWER_LINES`], they would have the size
/// of the connections' buffers. Then the allocator can free and retake a whole page for each response.
const PARSED_LINES: usize = MAX_ANSWER_LINES + 1;

/// How a connection reads the heads of responses.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heads {
    /// In bytes.
    pub(super) max_size: usize,
    pub(super) keeps_spelling: bool,
}

// === impl Heads ===

impl Heads {
    /// For responses that no client gets.
    pub(super) fn up_to(max_size: usize) -> Self {
        Self { max_size, keeps_spelling: false }
    }

    pub(super) fn builder(self) -> Builder {
        let mut builder = Builder::new();
        builder
            .max_header_size(self.max_size)
            .max_headers(PARSED_LINES)
            .preserve_header_case(self.keeps_spelling);
        builder
    }
}

/// Makes this request the last one on its connection if the upstream may leave its body unread.
///
/// Some servers, such as Python's `http.server`, ignore the body of a GET and take its bytes for
/// the next request on the connection. That could swallow another client's request, or run one that
/// this client hid in the body.
///
/// The same applies to HEAD, to which Django under Waitress responds with a body. Those bytes can
/// arrive late, and would then be taken for the next response.
pub(super) fn close_after_unexpected_body(request: &mut Request<RequestBody>) {
    let expects_body = matches!(*request.method(), Method::POST | Method::PUT | Method::PATCH);
    if !expects_body && (!request.body().is_end_stream() || request.method() == Method::HEAD) {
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
        Some(length) if states_length(headers, length) => {}
        Some(length) => drop(headers.insert(CONTENT_LENGTH, length.into())),
        None => {
            headers.remove(CONTENT_LENGTH);
            headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
    }
}

/// Whether `Content-Length` is one line with `length`, spelled as the gateway would write it.
fn states_length(headers: &HeaderMap, length: u64) -> bool {
    let mut lines = headers.get_all(CONTENT_LENGTH).iter().map(HeaderValue::to_str);
    let (Some(Ok(line)), None) = (lines.next(), lines.next()) else { return false };
    !line.starts_with(['0', '+']) && line.parse() == Ok(length)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_upstream_gets_the_true_length_once_and_in_its_plain_spelling() {
        for lines in [&[][..], &["5"], &["05"], &["+5"], &["6"], &["5, 5"], &["5", "5"]] {
            let mut request = Request::new(RequestBody::full("a=bcd".into()));
            for line in lines {
                request.headers_mut().append(CONTENT_LENGTH, HeaderValue::from_static(line));
            }

            prepare(&mut request);

            let sent: Vec<_> = request.headers().get_all(CONTENT_LENGTH).iter().collect();
            assert_eq!(sent, ["5"], "{lines:?}");
        }
    }
}
