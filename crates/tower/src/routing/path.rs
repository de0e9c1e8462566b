//! Decodes paths for matching and finds ambiguous ones.

use std::borrow::Cow;

/// Decodes the escapes of unreserved characters (RFC 3986 section 2.3). Decoding any other escape
/// could change the meaning of the path, so those only get capitals, as routes have them.
pub fn decoded(path: &str) -> Cow<'_, str> {
    if path.bytes().all(|byte| byte != b'%') {
        return Cow::Borrowed(path);
    }
    let bytes = path.as_bytes();
    let mut text = String::with_capacity(path.len());
    let mut at = 0;
    while let Some(next) = path[at..].find('%').map(|found| at + found) {
        text.push_str(&path[at..next]);
        at = next + 1;
        match escaped(bytes, next) {
            Some(byte) if is_unreserved(byte) => {
                text.push(char::from(byte));
                at = next + 3;
            }
            Some(_) => {
                at = next + 3;
                text.push_str(&path[next..at].to_ascii_uppercase());
            }
            None => text.push('%'),
        }
    }
    text.push_str(&path[at..]);
    Cow::Owned(text)
}

/// A part of a path that servers read differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ambiguity {
    DotSegment,
    EmptySegment,
    EscapedSlash,
}

/// Returns why servers may read this decoded path differently, or `None` if they don't.
///
/// The upstream could resolve such a path to a place whose route is keyed, although here it
/// matches a route that isn't.
pub fn ambiguity(decoded: &str) -> Option<Ambiguity> {
    let bytes = decoded.as_bytes();
    let mut segments = bytes.trim_prefix(b"/").split(|byte| *byte == b'/').peekable();
    while let Some(segment) = segments.next() {
        match segment {
            b"." | b".." => return Some(Ambiguity::DotSegment),
            // Only the last segment may be empty: that is a trailing slash.
            b"" if segments.peek().is_some() => return Some(Ambiguity::EmptySegment),
            _ => {}
        }
    }
    let found = bytes.windows(3).any(|three| matches!(three, b"%2f" | b"%2F"));
    found.then_some(Ambiguity::EscapedSlash)
}

/// Decodes the escape at `at`, if there is one.
fn escaped(bytes: &[u8], at: usize) -> Option<u8> {
    let digit = |at: usize| bytes.get(at).and_then(|&byte| char::from(byte).to_digit(16));
    let (high, low) = (digit(at + 1)?, digit(at + 2)?);
    u8::try_from(high * 16 + low).ok()
}

/// A table that says for each byte whether it is one of `members`.
pub const fn byte_set(mut members: &[u8]) -> [bool; 256] {
    let mut set = [false; 256];
    while let [first, rest @ ..] = members {
        (set[*first as usize], members) = (true, rest);
    }
    set
}

const fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_unreserved_escapes_are_decoded() {
        assert_eq!(decoded("/v1/charges"), "/v1/charges");
        assert_eq!(decoded("/%76%31/%63harges%7e"), "/v1/charges~");
        assert_eq!(decoded("/a%2fb%20c%3F%c3%a9"), "/a%2Fb%20c%3F%C3%A9");
        assert_eq!(decoded("/%2e%2E/%"), "/../%");
        assert_eq!(decoded("/%4"), "/%4");
        assert_eq!(decoded("/%zz"), "/%zz");
    }

    #[test]
    fn paths_that_servers_read_differently_are_ambiguous() {
        for path in ["/a/../b", "/./a", "/a/..", "//a", "/a//b", "/a%2Fb", "/a%2fb", "/a/%2e%2e/b"]
        {
            assert!(ambiguity(&decoded(path)).is_some(), "{path}");
        }
        for path in ["/", "/a/", "/a.b/..c", "/a%20b", "*", "/...", "/%"] {
            assert!(ambiguity(&decoded(path)).is_none(), "{path}");
        }
    }

    proptest! {
        #[test]
        fn any_path_is_decoded_without_panic_and_only_once_shrinks(path in "[/a-z0-9%.é]{0,40}") {
            let once = decoded(&path);
            prop_assert!(once.len() <= path.len());
            let _ = ambiguity(&once);
        }

        #[test]
        fn a_path_is_ambiguous_only_for_its_dots_and_slashes(path in "/[/.%2Ffaé]{0,12}") {
            let ended = format!("{path}/");
            let is_odd = ["//", "%2f", "%2F"].iter().any(|it| path.contains(it))
                || ["/./", "/../"].iter().any(|it| ended.contains(it));
            prop_assert_eq!(ambiguity(&path).is_some(), is_odd);
        }
    }
}
