//! What a verifier knows about a caller, and what the configuration requires of it.

use std::fmt;

use http::HeaderMap;
use oncegate_core::domain::Json;

/// Verified statements about a caller. They never reach a log.
pub(crate) enum Claims {
    /// A token's payload, or the response to an introspection.
    Json(Json),
    /// The response of a `forward_auth` service.
    Headers(HeaderMap),
}

/// Names of claims, each with a value that it must equal or list. Numbers and booleans are text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Require(pub(crate) Vec<(String, String)>);

// === impl Claims ===

impl Claims {
    /// A claim that can identify a caller: an integer, or a string that isn't empty. A name with a
    /// leading `/` is a JSON pointer.
    pub(crate) fn identity(&self, name: &str) -> Option<&str> {
        let text = match self {
            Self::Headers(headers) => single_line(headers, name),
            Self::Json(claims) => match member(claims, name)? {
                Json::String(text) => Some(text.as_str()),
                Json::Number(digits) => Some(&**digits).filter(|it| !it.contains(['.', 'e'])),
                Json::Null | Json::Bool(_) | Json::Array(_) | Json::Object(_) => None,
            },
        };
        text.filter(|text| !text.is_empty())
    }

    /// Whether the claim is there, and neither null nor empty. It may be there, too, if a list or a text
    /// is in the way of its pointer.
    pub(crate) fn contains(&self, name: &str) -> bool {
        match self {
            Self::Headers(headers) => headers.get_all(name).iter().any(|line| !line.is_empty()),
            Self::Json(claims) => match member(claims, name) {
                Some(value) => *value != Json::Null && value != "",
                None => name.starts_with('/') && is_obstructed(claims, name),
            },
        }
    }

    fn has(&self, name: &str, wanted: &str) -> bool {
        let is_list = matches!(name.trim_prefix('/'), "scope" | "scp");
        let has_word = |word: &str| {
            let is_in =
                |text: &str| text == word || is_list && text.split(' ').any(|it| it == word);
            match self {
                Self::Headers(headers) => single_line(headers, name).is_some_and(is_in),
                Self::Json(claims) => member(claims, name)
                    .is_some_and(|value| listed(value).iter().filter_map(Json::as_text).any(is_in)),
            }
        };
        if is_list { wanted.split(' ').all(has_word) } else { has_word(wanted) }
    }
}

impl fmt::Debug for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Claims(<hidden>)")
    }
}

// === impl Require ===

impl Require {
    pub(crate) fn is_met_by(&self, claims: &Claims) -> bool {
        self.0.iter().all(|(name, value)| claims.has(name, value))
    }
}

/// The items of an array, or else the value itself.
pub(super) fn listed(value: &Json) -> &[Json] {
    value.as_array().unwrap_or(std::slice::from_ref(value))
}

/// A member, unless it is null or empty. Many issuers write those for what they don't set.
pub(super) fn present<'a>(object: &'a Json, name: &str) -> Option<&'a Json> {
    object.get(name).filter(|value| !is_blank(value))
}

fn is_blank(value: &Json) -> bool {
    match value {
        Json::Null => true,
        Json::String(text) => text.is_empty(),
        Json::Array(items) => items.is_empty(),
        Json::Object(members) => members.is_empty(),
        Json::Bool(_) | Json::Number(_) => false,
    }
}

/// Whether a `pointer` that leads to nothing ends at a value of another shape than it expects.
fn is_obstructed(claims: &Json, pointer: &str) -> bool {
    let mut cuts = pointer.rmatch_indices('/').map(|(at, _)| pointer.split_at(at));
    let last = cuts.find_map(|(before, rest)| Some((claims.pointer(before)?, &rest[1..])));
    last.is_some_and(|(value, rest)| {
        let is_index = rest.split('/').next().is_some_and(|step| step.parse::<usize>().is_ok());
        let is_expected = value.is_object() || value.as_array().is_some() && is_index;
        !is_expected && !is_blank(value)
    })
}

fn member<'a>(claims: &'a Json, name: &str) -> Option<&'a Json> {
    if name.starts_with('/') { claims.pointer(name) } else { claims.get(name) }
}

fn single_line<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut lines = headers.get_all(name).iter();
    let line = lines.next().filter(|_| lines.next().is_none())?;
    str::from_utf8(line.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_integer_or_a_string_identifies_a_caller() {
        for sub in [json!(42), json!("42")] {
            assert_eq!(Claims::Json(json!({ "sub": sub }).into()).identity("sub"), Some("42"));
        }
        let large = Json::parse(br#"{"sub":123456789012345678901234567890}"#).unwrap();
        assert_eq!(Claims::Json(large).identity("sub"), Some("123456789012345678901234567890"));
        for sub in [json!(4.2), json!(""), json!(null), json!(true), json!(["42"])] {
            assert_eq!(Claims::Json(json!({ "sub": sub }).into()).identity("sub"), None);
        }
    }

    #[test]
    fn a_required_claim_equals_or_lists_its_value() {
        let claims = Claims::Json(Json::from(json!({
            "scope": "read pay", "scp": ["pay"], "team": "a b", "live": true,
            "realm": { "roles": ["clerk"] },
        })));
        for (name, met, unmet) in [
            ("scope", "pay", "pa"),
            ("scope", "pay read", "pay refund"),
            ("scp", "pay", "read"),
            ("team", "a b", "a"),
            ("live", "true", "false"),
            ("/realm/roles", "clerk", "Clerk"),
        ] {
            assert!(claims.has(name, met) && !claims.has(name, unmet), "{name}");
        }
        assert!(!claims.has("absent", "null"));
    }
}
