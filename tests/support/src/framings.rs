//! Requests whose bodies two servers could read differently, and how this one reads them.
//!
//! `tests/gateway/proxy/framing.rs` sends them to the whole gateway.

/// A way to frame a body. If it is misread, [`HIDDEN`] runs.
#[derive(Debug)]
pub struct Framing {
    /// The last header lines of the request.
    pub lines: String,
    /// What follows the head.
    pub bytes: String,
    pub reading: Reading,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// This is the body.
    Body(&'static str),
    /// The request is refused as soon as its head is read.
    Refused,
    /// The body breaks off.
    Broken,
}

/// A request in the bytes of another one.
const HIDDEN: &str = "GET /hidden HTTP/1.1\r\nHost: x\r\n\r\n";

/// Header lines that don't say for sure how long the body is.
const AMBIGUOUS: [&str; 37] = [
    "Content-Length: 3\r\nContent-Length: 4",
    "Content-Length: 4\r\nX: y\r\ncontent-length: 3",
    "Content-Length: 3, 4",
    "Content-Length: +3",
    "Content-Length: -3",
    "Content-Length: 0x3",
    "Content-Length: 3 3",
    "Content-Length: 3;",
    "Content-Length: 3.0",
    "Content-Length: \"3\"",
    "Content-Length: \x0b3",
    "Content-Length:",
    "Content-Length: 18446744073709551616",
    "Content-Length : 3",
    "Content-Length\t: 3",
    "Content-Length:\r\n 3",
    "X: y\r\n Content-Length: 3",
    "X: y\rContent-Length: 3",
    "X: y\0\r\nContent-Length: 3",
    "Transfer-Encoding: xchunked",
    "Transfer-Encoding: identity",
    "Transfer-Encoding: \"chunked\"",
    "Transfer-Encoding: chunked;q=1",
    "Transfer-Encoding: gzip, chunked",
    "Transfer-Encoding: chunked, chunked",
    "Transfer-Encoding: chunked, identity",
    "Transfer-Encoding: ,chunked",
    "Transfer-Encoding: \x0bchunked",
    "Transfer-Encoding: identity\r\nTransfer-Encoding: chunked",
    "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked",
    "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity",
    "Transfer-Encoding : chunked",
    " Transfer-Encoding: chunked",
    "Transfer-Encoding:\r\n chunked",
    "X: y\rTransfer-Encoding: chunked",
    "Content-Length: 3\r\nTransfer-Encoding: identity",
    "Transfer-Encoding: gzip, chunked\r\nContent-Length: 3",
];

/// Malformed chunks.
const MALFORMED: [&str; 15] = [
    "x\r\nabc\r\n",
    "3\r\nabcdef\r\n",
    "3\r\nabc0\r\n\r\n",
    "3\r\nabc\n0\n\n",
    "3\nabc\r\n",
    "3 3\r\nabc\r\n",
    "-3\r\nabc\r\n",
    "+3\r\nabc\r\n",
    "0x3\r\nabc\r\n",
    "\r\n3\r\nabc\r\n",
    "fffffffffffffffff\r\nabc\r\n",
    "10000000000000003\r\nabc\r\n",
    "3\rXabc\r\n",
    "3;a\nb\r\nabc\r\n",
    "3;a\rb\r\nabc\r\n",
];

pub fn framings() -> Vec<Framing> {
    let chunked = "Transfer-Encoding: chunked";
    let length = HIDDEN.len();
    let one_chunk = |size: String| format!("{size}\r\n{HIDDEN}\r\n0\r\n\r\n");
    let trailers = "3\r\nabc\r\n0\r\nContent-Length: 9\r\nIdempotency-Key: other\r\n\r\n";
    let before_hidden = format!("3\r\nabc\r\n0\r\n\r\n{HIDDEN}");
    let read = [
        (format!("Content-Length: {length}"), HIDDEN.into(), HIDDEN),
        (format!("Content-Length:\t0{length} "), HIDDEN.into(), HIDDEN),
        ("Content-Length: 3\r\nContent-Length: 3".into(), "abc".into(), "abc"),
        (chunked.into(), one_chunk(format!("{length:x}")), HIDDEN),
        (chunked.into(), one_chunk(format!("000{length:X};a=\"{length}\";b")), HIDDEN),
        ("transfer-encoding:CHUNKED ".into(), one_chunk(format!("{length:x} ")), HIDDEN),
        (chunked.into(), trailers.into(), "abc"),
        // RFC 9112 section 6.1 allows a length beside the chunks, if the connection closes after the
        // answer. So bytes that the length would have left over are no request.
        (format!("Content-Length: 6\r\n{chunked}"), before_hidden.clone(), "abc"),
        (format!("{chunked}\r\nContent-Length: 6"), before_hidden.clone(), "abc"),
        (format!("Content-Length: 900\r\n{chunked}"), before_hidden.clone(), "abc"),
    ];
    let read =
        read.map(|(lines, bytes, body)| Framing { lines, bytes, reading: Reading::Body(body) });
    let refused = AMBIGUOUS.map(|lines| Framing {
        lines: lines.into(),
        bytes: before_hidden.clone(),
        reading: Reading::Refused,
    });
    let broken = MALFORMED.map(|chunks| Framing {
        lines: chunked.into(),
        bytes: format!("{chunks}0\r\n\r\n{HIDDEN}"),
        reading: Reading::Broken,
    });
    read.into_iter().chain(refused).chain(broken).collect()
}
