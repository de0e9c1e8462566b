//! Describes a response or a path in a few characters that name no order and no customer, like `302 /thanks/…`.

use std::fmt;

use http::{HeaderMap, StatusCode, header::LOCATION};

use crate::routing::pattern::{PathPattern, Segment};

/// Stands for an id, and for the end of a long path.
pub const MASK: &str = "…";

/// The most bytes of a path, before the mask for its end.
const MAX_PATH: usize = 60;

/// The most bytes of a request's masked path.
const MAX_REQUEST_PATH: usize = 120;

/// Longer runs of letters are more often random than words. `authentication` still fits.
const MAX_WORD: usize = 14;

/// In bytes. Longer segments are more often names of people or products. `order-confirmation` still fits.
const MAX_SEGMENT: usize = 18;

/// The status of a response, and for a redirect its path with the ids masked.
///
/// The path has only ASCII letters, `/`, `-`, `_`, `.` and the mask. So it can't control a terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    pub(super) status: StatusCode,
    path: String,
}

// === impl Summary ===

impl Summary {
    /// Allocates only for a redirect.
    pub fn of(status: StatusCode, headers: &HeaderMap) -> Self {
        let location = status.is_redirection().then(|| headers.get(LOCATION)).flatten();
        let path = location.map(|location| masked(path_of(location.as_bytes())));
        Self { status, path: path.unwrap_or_default() }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let space = if self.path.is_empty() { "" } else { " " };
        write!(f, "{}{space}{}", self.status.as_u16(), self.path)
    }
}

/// Leaves out the scheme, the credentials, the host, the query and the fragment.
fn path_of(location: &[u8]) -> &[u8] {
    let target = location.split(|byte| matches!(byte, b'?' | b'#')).next().unwrap_or_default();
    let slash = |bytes: &[u8]| bytes.iter().position(|byte| *byte == b'/');
    match slash(target).and_then(|at| target[at..].strip_prefix(b"//")) {
        Some(rest) => slash(rest).map_or(&b"/"[..], |at| &rest[at..]),
        None => target,
    }
}

fn masked(path: &[u8]) -> String {
    let mut text = String::with_capacity(MAX_PATH + MASK.len() + 1);
    for (number, segment) in path.split(|byte| *byte == b'/').enumerate() {
        if number > 0 {
            text.push('/');
        }
        let shown = str::from_utf8(segment).ok().filter(|_| is_words(segment)).unwrap_or(MASK);
        if text.len() + shown.len() >= MAX_PATH {
            text.push_str(MASK);
            break;
        }
        text.push_str(shown);
    }
    text
}

/// Masks the ids in the decoded path of a request that concerns a route with these `patterns`. `None` if it is too
/// long, because a cut path would match other routes.
///
/// The result has a mask for each placeholder, the fixed text of the patterns, and otherwise only versions like
/// `v2` and what [`Summary`] shows. It has no trailing slash, which makes no difference to a route.
pub fn masked_request_path(path: &str, patterns: &[PathPattern]) -> Option<String> {
    let own = patterns.iter().find(|it| it.has_placeholder() && it.matches(path));
    let is_fixed = |segment: &str| {
        let mut all = patterns.iter().flat_map(PathPattern::segments);
        all.any(|it| matches!(it, Segment::Fixed(fixed) if fixed.eq_ignore_ascii_case(segment)))
    };
    let mut text = String::with_capacity(MAX_REQUEST_PATH);
    let segments = path.strip_prefix('/')?;
    for (at, segment) in segments.trim_suffix('/').split('/').enumerate() {
        text.push('/');
        // The segments of a pattern begin before the first slash.
        match own.and_then(|own| own.segments().get(at + 1)) {
            Some(Segment::Placeholder(suffix)) => text.extend([MASK, suffix]),
            _ if is_fixed(segment) || is_version(segment) || is_words(segment.as_bytes()) => {
                text.push_str(segment);
            }
            _ => text.push_str(MASK),
        }
        if text.len() > MAX_REQUEST_PATH {
            return None;
        }
    }
    Some(text)
}

fn is_version(segment: &str) -> bool {
    matches!(segment.as_bytes(), [b'v', b'0'..=b'9'])
}

/// Whether a segment looks like `thanks`, `order-received`, `ThankYou` or `done.php`. Anything else may
/// be an id.
fn is_words(segment: &[u8]) -> bool {
    let separators = segment.iter().filter(|byte| !byte.is_ascii_alphabetic()).count();
    if segment.len() > MAX_SEGMENT || separators > 1 {
        return false;
    }
    let mut letters = 0;
    segment.iter().enumerate().all(|(at, byte)| {
        letters = if byte.is_ascii_alphabetic() { letters + 1 } else { 0 };
        let is_allowed = match byte {
            b'a'..=b'z' | b'-' | b'_' | b'.' => true,
            b'A'..=b'Z' => {
                segment.get(at + 1..at + 3).is_some_and(|it| it.iter().all(u8::is_ascii_lowercase))
            }
            _ => false,
        };
        is_allowed && letters <= MAX_WORD
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_a_request_keeps_the_text_of_its_route_and_no_id() {
        let prefix = [PathPattern::prefix("/2024-01/charges")];
        let template = [PathPattern::template("/v1/carts/{cart}:pay").unwrap()];
        for (patterns, path, masked) in [
            (&prefix, "/2024-01/charges/search/", Some("/2024-01/charges/search")),
            (&prefix, "/2024-01/CHARGES/ch_3Nk9/capture", Some("/2024-01/CHARGES/…/capture")),
            (&prefix, "//v2/ann@example.com/<b>/a%0Ab/x:{y}", Some("//v2/…/…/…/…")),
            (&prefix, "/", Some("/")),
            (&prefix, "*", None),
            (&prefix, &"/word".repeat(25), None),
            (&template, "/v1/carts/ann:pay", Some("/v1/carts/…:pay")),
        ] {
            assert_eq!(masked_request_path(path, patterns).as_deref(), masked, "{path}");
        }
    }
}
