//! Rewrites a multipart body that only lenient servers read, like Django and Werkzeug, as a strict one.
//!
//! Where those two disagree about a part, it gets a header that says why. So it never equals a part that
//! both read.

use std::{borrow::Cow, iter};

use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};
use percent_encoding::percent_decode_str;

use super::{
    super::{KeyId, digest::Digest},
    multipart::{Multipart, is_token},
};

/// Limits the size of the result. It is also the default limit of both servers.
const MAX_PARTS: usize = 1000;

/// Limits the time to search for a boundary. Django has the same limit, in bytes.
const MAX_BOUNDARY: usize = 201;

/// Django reads a part before the first delimiter or after the last one. Werkzeug doesn't.
const OUTSIDE: &[u8] = b"oncegate-outside: 1\r\n";

/// Django ends a part at a delimiter in the middle of a line. Werkzeug doesn't.
const MID_LINE: &[u8] = b"oncegate-mid-line: 1\r\n";

/// The text of a part, and the headers that it gets.
type Part<'a> = (&'a [u8], [&'static [u8]; 2]);

/// Returns the new `Content-Type` and the new body. `None` if the body has no parts, too many, or one
/// that is malformed.
pub(super) fn multipart(headers: &HeaderMap, body: &[u8]) -> Option<(HeaderValue, Vec<u8>)> {
    let mut types = headers.get_all(CONTENT_TYPE).iter();
    let (Some(content_type), None) = (types.next(), types.next()) else { return None };
    let (media_type, parameters) = content_type.to_str().ok()?.split_once(';')?;
    let whole = boundary(parameters)?;
    // Django takes all up to the next semicolon, and Werkzeug only the token.
    let token = &whole[..whole.bytes().take_while(|&byte| is_token(byte)).count()];
    let mut boundaries =
        [&*whole, token].into_iter().filter(|it| (1..=MAX_BOUNDARY).contains(&it.len()));
    let parts = boundaries.find_map(|it| parts(body, format!("--{it}").as_bytes()))?;

    // No body contains its own hash.
    let mut digest = Digest::new(None, "oncegate boundary");
    digest.bytes(body);
    let boundary = KeyId::from_bytes(digest.finish());
    let delimiter = format!("--{boundary}");
    let mut strict = Vec::with_capacity(body.len());
    for (part, marks) in parts {
        strict.extend([delimiter.as_bytes(), b"\r\n", marks[0], marks[1]].concat());
        write_part(part, &mut strict);
    }
    strict.extend_from_slice(format!("{delimiter}--\r\n").as_bytes());
    let content_type = HeaderValue::try_from(format!("{media_type}; boundary={boundary}")).ok()?;
    Multipart::read(&HeaderMap::from_iter([(CONTENT_TYPE, content_type.clone())]), &strict)?;
    Some((content_type, strict))
}

/// Of several boundaries, both servers take the last one.
fn boundary(parameters: &str) -> Option<Cow<'_, str>> {
    let mut is_quoted = false;
    let parameters = parameters.split(|character: char| {
        is_quoted ^= character == '"';
        character == ';' && !is_quoted
    });
    let boundaries = parameters.filter_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let value = value.trim();
        let quoted = value.strip_circumfix('"', '"');
        match &*name.trim().to_ascii_lowercase() {
            "boundary" => Some(Cow::Borrowed(quoted.unwrap_or(value))),
            // It follows a charset and a language (RFC 2231).
            "boundary*" => percent_decode_str(value.splitn(3, '\'').last()?).decode_utf8().ok(),
            _ => None,
        }
    });
    boundaries.fold(None, |_, last| Some(last))
}

/// Splits the body at each line that ends with `dashes`. The closing delimiter may be missing.
fn parts<'a>(body: &'a [u8], dashes: &[u8]) -> Option<Vec<Part<'a>>> {
    let mark = |is_set: bool, mark: &'static [u8]| if is_set { mark } else { b"".as_slice() };
    let mut parts = Vec::new();
    let mut add = |text: &'a [u8], is_inside: bool, marks: [&'static [u8]; 2]| {
        if if is_inside { !text.trim_ascii().is_empty() } else { has_disposition(text) } {
            parts.push((text, marks));
        }
        (parts.len() <= MAX_PARTS).then_some(())
    };
    let (mut start, mut end_of_previous) = (0, 0);
    let (mut is_opened, mut is_closed) = (false, false);
    for (at, line, next) in lines(body) {
        let text = line.trim_ascii_end();
        let closing = text.strip_suffix(b"--").and_then(|it| it.strip_suffix(dashes));
        if let Some(before) = closing.or_else(|| text.strip_suffix(dashes)) {
            let end =
                if before.is_empty() { end_of_previous.max(start) } else { at + before.len() };
            let is_inside = is_opened && !is_closed;
            let marks = [mark(!is_inside, OUTSIDE), mark(!before.is_empty(), MID_LINE)];
            add(&body[start..end], is_inside, marks)?;
            (start, is_opened) = (next, true);
            is_closed |= closing.is_some();
        }
        end_of_previous = at + line.len();
    }
    // Without a closing delimiter, the rest is the last part, whatever headers it has.
    add(&body[start..], !is_closed, [OUTSIDE, b"".as_slice()])?;
    // A boundary that is left in a part would differ in the next try.
    let is_clean = |(text, _): &Part<'_>| text.windows(dashes.len()).all(|it| it != dashes);
    (is_opened && !parts.is_empty() && parts.iter().all(is_clean)).then_some(parts)
}

fn has_disposition(text: &[u8]) -> bool {
    const NAME: &[u8] = b"content-disposition";
    text.windows(NAME.len()).any(|it| it.eq_ignore_ascii_case(NAME))
}

/// Gives the headers CRLF, and unfolds them. The content stays as it is.
fn write_part(part: &[u8], strict: &mut Vec<u8>) {
    let mut content = part.len();
    for (at, line, next) in lines(part) {
        if line.is_empty() {
            content = next;
            break;
        }
        if at > 0 && matches!(line[0], b' ' | b'\t') {
            strict.truncate(strict.len() - 2);
        }
        strict.extend_from_slice(line);
        strict.extend_from_slice(b"\r\n");
    }
    for bytes in [b"\r\n".as_slice(), &part[content..], b"\r\n"] {
        strict.extend_from_slice(bytes);
    }
}

/// Each line without its CRLF, LF or CR, between its own position and that of the next one.
fn lines(text: &[u8]) -> impl Iterator<Item = (usize, &[u8], usize)> {
    let mut next = 0;
    iter::from_fn(move || {
        let (at, rest) = (next, text.get(next..).filter(|it| !it.is_empty())?);
        let length = rest.iter().take_while(|byte| !matches!(byte, b'\r' | b'\n')).count();
        let end = if rest[length..].starts_with(b"\r\n") { 2 } else { 1 };
        next = text.len().min(at + length + end);
        Some((at, &rest[..length], next))
    })
}
