//! Reads a text from a JSON body, if every server finds the same one there.

use std::borrow::Cow;

use super::{canonical, pointer::array_index, without_bom};

/// Why a text can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemberError {
    #[error("the body is not valid JSON, or has a name twice in one object")]
    NotJson,
    /// Many servers ignore the case of names. Some accept `idempotencyKey` for `idempotency_key`.
    #[error("the body has a similar name, which some servers would read as the same")]
    Alike,
    #[error("it is not a string")]
    NotText,
}

/// Valid JSON without a name twice in one object, or an empty body.
#[derive(Clone, Copy)]
pub(in crate::domain) struct Document<'a>(&'a str);

/// What a pointer leads to.
pub(in crate::domain) enum Found<'a> {
    /// As the client wrote it, so that a number has all its digits.
    Value(&'a str),
    Nothing,
    /// Nothing, because a string or an array with content stands in place of an object.
    Wrapped,
}

/// Returns the text at `pointer`, a JSON pointer (RFC 6901). Returns `None` if the body is empty or
/// has no such member.
///
/// Needs memory in proportion to the body.
pub fn text_member(body: &[u8], pointer: &str) -> Result<Option<String>, MemberError> {
    match Document::read(body)?.find(pointer)? {
        Found::Value(json) => {
            serde_json::from_str(json).map(Some).map_err(|_| MemberError::NotText)
        }
        Found::Nothing | Found::Wrapped => Ok(None),
    }
}

// === impl Document ===

impl<'a> Document<'a> {
    pub(in crate::domain) fn read(body: &'a [u8]) -> Result<Self, MemberError> {
        let body = without_bom(body);
        let is_valid = body.is_empty() || canonical(body, &[]).is_some();
        let text = str::from_utf8(body).ok().filter(|_| is_valid);
        text.map(|text| Self(text.trim_ascii())).ok_or(MemberError::NotJson)
    }

    pub(in crate::domain) fn find(self, pointer: &str) -> Result<Found<'a>, MemberError> {
        let mut value = self.0;
        for step in pointer.split('/').skip(1) {
            let found = match (value.strip_prefix('['), array_index(step)) {
                (Some(elements), Some(index)) => element(elements, index),
                (Some(elements), None) if element(elements, 0).is_some() => {
                    return Ok(Found::Wrapped);
                }
                _ if value.starts_with('"') && value != r#""""# => return Ok(Found::Wrapped),
                _ => find(value, &step.replace("~1", "/").replace("~0", "~"))?,
            };
            value = found.unwrap_or_default();
        }
        Ok(if value.is_empty() { Found::Nothing } else { Found::Value(value) })
    }
}

/// The value of the member `wanted`, if `text` is an object with one.
fn find<'a>(text: &'a str, wanted: &str) -> Result<Option<&'a str>, MemberError> {
    let mut found = None;
    let mut rest = text.strip_prefix('{').unwrap_or_default();
    while rest.trim_ascii_start().starts_with('"') {
        let (quoted, value) = split_value(rest);
        let (value, next) = split_value(&value[1..]);
        let name: Cow<'_, str> = if quoted.contains('\\') {
            serde_json::from_str(quoted).map_err(|_| MemberError::NotJson)?
        } else {
            quoted.trim_matches('"').into()
        };
        if name == wanted {
            found = Some(value);
        } else if is_alike(&name, wanted) {
            return Err(MemberError::Alike);
        }
        rest = next.strip_prefix(',').unwrap_or_default();
    }
    Ok(found)
}

/// The element at `index`. `elements` is the text after an opening bracket.
fn element(mut elements: &str, index: usize) -> Option<&str> {
    for _ in 0..index {
        elements = split_value(elements).1.strip_prefix(',')?;
    }
    Some(split_value(elements).0).filter(|value| !value.is_empty())
}

/// Splits valid JSON after the value that it begins with.
fn split_value(text: &str) -> (&str, &str) {
    let (mut depth, mut in_string, mut is_escaped) = (0_usize, false, false);
    let end = text.bytes().position(|byte| {
        if in_string {
            in_string = is_escaped || byte != b'"';
            is_escaped = !is_escaped && byte == b'\\';
            return false;
        }
        match byte {
            b'"' => in_string = true,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth > 0 => depth -= 1,
            b'}' | b']' => return true,
            b',' | b':' => return depth == 0,
            _ => {}
        }
        false
    });
    let (value, rest) = text.split_at(end.unwrap_or(text.len()));
    (value.trim_ascii(), rest)
}

/// Whether a lenient server could take one name for the other. Case, `_` and `-` don't count for it.
fn is_alike(one: &str, other: &str) -> bool {
    fn folded(name: &str) -> impl Iterator<Item = char> {
        let letters = name.chars().filter(|letter| !matches!(letter, '_' | '-'));
        // Both ways, because some letters have only one of the two cases in common, like `s` and `ſ`.
        letters.flat_map(char::to_uppercase).flat_map(char::to_lowercase)
    }
    folded(one).eq(folded(other))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(body: &str) -> Result<Option<String>, MemberError> {
        text_member(body.as_bytes(), "/idempotency_key")
    }

    #[test]
    fn a_text_is_found_wherever_it_stands_and_however_it_is_written() {
        for body in [
            r#"{"idempotency_key":"a,b"}"#,
            r#" { "z" : [1, {"idempotency_key": "no"}], "idempotency_key" : "a\u002cb", "a": "}" } "#,
            r#"{"\u0069dempotency_key":"a,b","a\"b":"{\\\"","b":{}}"#,
        ] {
            assert_eq!(key(body), Ok(Some("a,b".to_owned())), "{body}");
        }
        let nested = r#"{"a/b":{"m~n":{"":"x"}},"b":"y"}"#;
        assert_eq!(text_member(nested.as_bytes(), "/a~1b/m~0n/"), Ok(Some("x".to_owned())));
    }

    #[test]
    fn a_pointer_enters_arrays() {
        let body = br#"{"a":[{"r":"],"},[],["x","y"],"z"],"b":{"0":"o"}}"#;
        for (pointer, text) in [("/a/0/r", "],"), ("/a/2/1", "y"), ("/a/3", "z"), ("/b/0", "o")] {
            assert_eq!(text_member(body, pointer), Ok(Some(text.to_owned())), "{pointer}");
        }
        for pointer in ["/a/1/0", "/a/2/2", "/a/4", "/a/-", "/a/03", "/a/+3", "/a/r", "/a/3/0"] {
            assert_eq!(text_member(body, pointer), Ok(None), "{pointer}");
        }
    }

    #[test]
    fn a_body_without_the_member_has_none() {
        for body in
            ["", "{}", "[]", "7", r#""idempotency_key""#, r#"{"a":{"idempotency_key":"x"}}"#]
        {
            assert_eq!(key(body), Ok(None), "{body}");
        }
    }

    /// The API could read another key than the gateway, and a retry would run again.
    #[test]
    fn a_body_that_servers_could_read_in_two_ways_is_refused() {
        for body in [
            r#"{"idempotency_key":"a","idempotency_key":"b"}"#,
            r#"{"idempotency_key":"a","idempotency_ke\u0079":"b"}"#,
            r#"{"idempotency_key":"a","x":{"y":1,"y":2}}"#,
            r#"{"idempotency_key":"a"} {"idempotency_key":"b"}"#,
            r#"{"idempotency_key":"a",}"#,
            r#"{"idempotency_key":"a\ud800"}"#,
            "\u{feff}\u{feff}{\"idempotency_key\":\"a\"}",
            "idempotency_key=a",
        ] {
            assert_eq!(key(body), Err(MemberError::NotJson), "{body}");
        }
        for name in
            ["Idempotency_Key", "idempotencyKey", "idempotency-key", "idempotency_\u{212a}ey"]
        {
            let both = format!(r#"{{"idempotency_key":"a","{name}":"b"}}"#);
            assert_eq!(key(&both), Err(MemberError::Alike), "{both}");
            assert_eq!(key(&format!(r#"{{"{name}":"b"}}"#)), Err(MemberError::Alike), "{name}");
        }
    }

    #[test]
    fn only_a_string_is_a_text() {
        for value in ["null", "1", "true", r#"["a"]"#, r#"{"a":"b"}"#] {
            let body = format!(r#"{{"idempotency_key":{value}}}"#);
            assert_eq!(key(&body), Err(MemberError::NotText), "{body}");
        }
    }

    proptest! {
        #[test]
        fn any_text_between_any_members_is_found(
            before in "[a-h\\\\\"{}\\[\\],:é]{0,9}", text in "\\PC{0,9}", after in "\\PC{0,9}",
        ) {
            let body = serde_json::json!({
                before: { "x": [&after] }, "idempotency_key": &text, "zz": after,
            });
            prop_assert_eq!(key(&body.to_string()), Ok(Some(text)));
        }
    }
}
