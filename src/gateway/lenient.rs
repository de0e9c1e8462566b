//! Reads a path as the most lenient servers do.
//!
//! An upstream can run a request under a path that no keyed route matches:
//!
//! | server                | takes for `/v1/charges`                    |
//! |-----------------------|--------------------------------------------|
//! | Express, ASP.NET      | `/v1/Charges`                              |
//! | Node, http.sys        | `/v1\charges`                              |
//! | Tomcat, Jetty         | `/v1/charges;a=b`, `/x/..;/v1/charges`     |
//! | Jetty, IIS            | `/v1/%u0063harges`                         |
//! | two servers in a row  | `/v1/%2563harges`                          |
//! | Starlette, Flask      | `/v1/charges%0a`                           |
//! | Apache before 2.4.60  | `/v1/charges%3fa=b`                        |
//! | Rails, older Spring   | `/v1/charges.json`                         |
//! | PHP                   | `/index.php/v1/charges`                    |
//! | Windows               | `/v1/charges.`                             |

use std::{borrow::Cow, ops::Range};

/// A path that is decoded completely, in lower case, and without control characters and spaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LenientPath {
    /// The segments, without separators.
    text: String,
    /// Where each segment is in `text`, and whether only some servers see a separator after it.
    segments: Vec<(Range<usize>, bool)>,
    /// Servers can disagree about which segments the path has.
    pub(super) is_ambiguous: bool,
    /// It is ambiguous for another reason than two separators in a row.
    pub(super) is_garbled: bool,
    /// The segments may lack characters that some server keeps in them.
    pub(super) has_lost_characters: bool,
}

/// A segment of a [`LenientPath`].
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "servers differ in each of them")]
pub(super) struct LenientSegment<'a> {
    /// Without parameters and trailing dots.
    pub(super) name: &'a str,
    whole: &'a str,
    /// Some servers see no separator after it.
    pub(super) can_continue: bool,
    /// Some servers leave it out, because it is empty, or the host in `//host/path`.
    pub(super) can_be_skipped: bool,
    /// Some servers see nothing after it.
    pub(super) can_end_path: bool,
    /// It is in the last segment that some server sees, so it can have a file extension.
    pub(super) can_be_last: bool,
}

/// The script that PHP's servers run for a path that names none.
pub(super) const INDEX: &str = "index.php";

/// Whether every server reads the path in the same way. Cheap enough for every request.
pub(super) fn is_plain(path: &str) -> bool {
    static PLAIN: [bool; 256] =
        oncegate_tower::routing::path::byte_set(b"abcdefghijklmnopqrstuvwxyz0123456789/-_~");
    path.bytes().all(|byte| PLAIN[usize::from(byte)])
}

// === impl LenientPath ===

impl LenientPath {
    pub(super) fn read(path: &str) -> Self {
        let bytes = decode(path);
        let bytes = bytes.trim_prefix(b"/");
        // Some servers cut parameters before they see these separators, others after it.
        let hides_separator = |segment: &[u8]| {
            let parameters = segment.iter().position(|&byte| begins_parameters(byte));
            parameters.is_some_and(|at| segment[at..].contains(&SOFT_SEPARATOR))
        };
        let mut is_ambiguous =
            bytes.contains(&0) || bytes.split(|&byte| byte == b'/').any(hides_separator);
        let (mut text, mut segments) = (String::with_capacity(bytes.len()), Vec::new());
        let (mut has_empty_segment, mut is_garbled) = (false, is_ambiguous);
        for between_slashes in bytes.trim_suffix(b"/").split(|&byte| byte == b'/') {
            let mut parts = between_slashes.split(|&byte| byte == SOFT_SEPARATOR).peekable();
            while let Some(part) = parts.next() {
                is_ambiguous |= has_empty_segment;
                let start = text.len();
                simplify(part, &mut text);
                // Without its dots, a dot segment is empty, too.
                has_empty_segment = name_of(&text[start..]).is_empty();
                is_garbled |= has_empty_segment && !part.is_empty();
                segments.push((start..text.len(), parts.peek().is_some()));
            }
        }
        is_ambiguous |= has_empty_segment && bytes.ends_with(b"/");
        // At the end, `..;` leads up from a path below a template.
        let last = segments.last().map_or("", |(range, _)| &text[range.clone()]);
        is_ambiguous |= last.split([';', '?']).next() == Some("..");
        let has_lost_characters =
            is_ambiguous || bytes.iter().any(|&it| it == SOFT_SEPARATOR || !it.is_ascii_graphic());
        Self { text, segments, is_ambiguous, is_garbled, has_lost_characters }
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = LenientSegment<'_>> {
        let whole = |range: &Range<usize>| &self.text[range.clone()];
        let last = self.segments.iter().rposition(|(range, _)| !name_of(whole(range)).is_empty());
        let last = last.unwrap_or_default();
        let last_slash = self.segments[..last].iter().rposition(|(_, can_continue)| !can_continue);
        let (mut is_leading, mut can_be_host) = (true, false);
        self.segments.iter().enumerate().map(move |(at, (range, can_continue))| {
            let whole = whole(range);
            let (name, has_query) = (name_of(whole), whole.contains('?'));
            let can_be_last = has_query || last_slash.is_none_or(|before| at > before);
            let can_end_path = has_query || at >= last || can_be_last && name.contains('.');
            let can_be_skipped = can_be_host || whole.is_empty();
            // A second server can find another host after the first one.
            is_leading &= can_be_skipped;
            can_be_host = is_leading && (whole.is_empty() || *can_continue);
            let can_continue = *can_continue;
            LenientSegment { name, whole, can_continue, can_be_skipped, can_end_path, can_be_last }
        })
    }

    /// Whether a server could read it as `//host/path`.
    pub(super) fn can_name_host(&self) -> bool {
        self.segments().next().is_some_and(|first| first.can_be_skipped)
    }

    /// Whether all servers agree on where each segment begins and ends.
    pub(super) fn has_one_shape(&self) -> bool {
        !self.text.bytes().any(begins_parameters)
            && !self.segments().any(|it| it.can_continue || it.can_be_last && it.can_vanish())
    }
}

// === impl LenientSegment ===

impl<'a> LenientSegment<'a> {
    /// Whether nothing is left of it without parameters and file extension.
    pub(super) fn can_vanish(self) -> bool {
        self.name.is_empty() || self.name.starts_with('.')
    }

    /// Whether it can name the script that routes the rest of the path, or the index of a folder.
    pub(super) fn is_script(self) -> bool {
        let extension = self.name.rsplit_once('.').map(|(_, extension)| extension);
        self.name == INDEX || !self.can_be_last && matches!(extension, Some("php" | "cgi" | "fcgi"))
    }

    /// The whole segment, and what is left wherever a server may cut it.
    pub(super) fn readings(self) -> impl Iterator<Item = &'a str> {
        let cuts = self.whole.match_indices(['.', ';', '?']);
        cuts.map(move |(at, _)| &self.whole[..at]).chain([self.whole])
    }
}

fn name_of(segment: &str) -> &str {
    let end = segment.bytes().position(begins_parameters).unwrap_or(segment.len());
    segment[..end].trim_end_matches('.')
}

/// Whether a server could read a segment of the path as `..`.
pub(super) fn has_parent_segment(path: &str) -> bool {
    decode(path).split(|&byte| matches!(byte, b'/' | SOFT_SEPARATOR)).any(|segment| {
        let name = segment.iter().take_while(|&&byte| !begins_parameters(byte));
        name.filter(|&&byte| byte > b' ').eq(b"..")
    })
}

/// Whether a server could read a segment of the path as `.` or `..`.
pub(super) fn has_dot_segment(path: &str) -> bool {
    /// Unicode normalization turns the others into full stops.
    const DOTS: [char; 5] = ['.', '\u{2024}', '\u{2025}', '\u{fe52}', '\u{ff0e}'];
    /// A full stop in overlong UTF-8 of two bytes, and the end of the longer forms.
    const OVERLONG: [&[u8]; 3] = [b"\xc0\xae", b"\xe0\x80\xae", b"\x80\x80\xae"];
    decode(path).split(|&byte| matches!(byte, b'/' | SOFT_SEPARATOR)).any(|segment| {
        let end = segment.iter().position(|&it| begins_parameters(it) || matches!(it, 0 | b'#'));
        let (written, mut name) = (&segment[..end.unwrap_or(segment.len())], String::new());
        simplify(written, &mut name);
        name.trim_matches(DOTS).is_empty()
            && (!name.is_empty() || OVERLONG.iter().any(|dot| written.ends_with(dot)))
    })
}

/// Replaces each backslash and each escaped separator.
const SOFT_SEPARATOR: u8 = b'\\';

/// Decodes every escape, and also the escapes that appear by decoding.
fn decode(path: &str) -> Cow<'_, [u8]> {
    if !path.contains('%') {
        return Cow::Borrowed(path.as_bytes());
    }
    let mut decoded = Vec::with_capacity(path.len());
    for byte in path.bytes() {
        decoded.push(byte);
        while let Some((length, escaped)) = last_escape(&decoded) {
            decoded.truncate(decoded.len() - length);
            match escaped {
                Escaped::Byte(b'/') | Escaped::Character('/') => decoded.push(SOFT_SEPARATOR),
                Escaped::Byte(byte) => decoded.push(byte),
                Escaped::Character(character) => {
                    decoded.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                }
            }
        }
    }
    Cow::Owned(decoded)
}

enum Escaped {
    /// `%63`
    Byte(u8),
    /// `%u0063`
    Character(char),
}

/// The escape at the end of `text` and its length.
fn last_escape(text: &[u8]) -> Option<(usize, Escaped)> {
    let number = |digits: &[u8]| {
        let mut digits = digits.iter().map(|&digit| char::from(digit).to_digit(16));
        digits.try_fold(0, |number, digit| Some(number * 16 + digit?))
    };
    match text {
        [.., b'%', high, low] => {
            let byte = u8::try_from(number(&[*high, *low])?).ok()?;
            Some((3, Escaped::Byte(byte)))
        }
        [.., b'%', b'u' | b'U', a, b, c, d] => {
            let character = char::from_u32(number(&[*a, *b, *c, *d])?);
            Some((6, Escaped::Character(character.unwrap_or(char::REPLACEMENT_CHARACTER))))
        }
        _ => None,
    }
}

/// A question mark in a path was escaped, but some servers decode it before they look for the query.
fn begins_parameters(byte: u8) -> bool {
    matches!(byte, b';' | b'?')
}

/// Adds a segment to `path`, without the characters that some servers ignore.
fn simplify(name: &[u8], path: &mut String) {
    if name.iter().all(u8::is_ascii_graphic) {
        path.extend(name.iter().map(|byte| char::from(byte.to_ascii_lowercase())));
    } else {
        let is_ignored =
            |c: char| c.is_control() || c.is_whitespace() || c == char::REPLACEMENT_CHARACTER;
        let name = String::from_utf8_lossy(name);
        path.extend(name.chars().filter(|&c| !is_ignored(c)).flat_map(char::to_lowercase));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(path: &str) -> String {
        LenientPath::read(path).segments().map(|it| it.name).collect::<Vec<_>>().join("/")
    }

    #[test]
    fn what_servers_ignore_is_removed() {
        for path in [
            "/v1/charges",
            "/V1/Charges/",
            "/v1\\charges",
            "/v1;a=b/charges;c",
            "/v1/%63harges",
            "/v1/%2563harges",
            "/v1/%25%36%33harges",
            "/v1/%u0063harges",
            "/v1/charges%0a",
            "/v1/charges%3fa=b",
            "/v1%252Fcharges%20",
            "/v1/charges%85%C2%A0.",
        ] {
            assert_eq!(read(path), "v1/charges", "{path}");
        }
        assert_eq!(read("/caf%c3%A9"), "café");
        assert_eq!(read("/100%/%zz%u12"), "100%/%zz%u12");
        assert_eq!(read("/"), "");
    }

    #[test]
    fn a_path_whose_segments_depend_on_the_server_is_ambiguous() {
        for path in ["/a/..;/b", "/a/%252e%252e/b", "/a/%20/b", "/a;b%252Fc", "/a%00b", "/a\\\\b"] {
            assert!(LenientPath::read(path).is_ambiguous, "{path}");
        }
        for path in ["/", "/a/", "/a.b/..c;d/e", "/a%5Cb", "*", "/a;b=c", "/a%252Fb"] {
            assert!(!LenientPath::read(path).is_ambiguous, "{path}");
        }
    }

    proptest! {
        #[test]
        fn any_path_is_read_without_panic(path in "[/a-z0-9%u;.\\\\é]{0,60}") {
            LenientPath::read(&path);
        }

        #[test]
        fn a_plain_path_is_read_as_it_is(path in "(/[a-z0-9_~-]{1,5}){1,5}") {
            prop_assert!(is_plain(&path));
            prop_assert!(!LenientPath::read(&path).is_ambiguous);
            prop_assert_eq!(format!("/{}", read(&path)), path);
        }
    }
}
