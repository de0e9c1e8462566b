//! What a route asks its upstream about an unknown outcome, and what the answer must show.

use std::{fmt, sync::Arc, time::Duration};

use http::{HeaderName, HeaderValue, StatusCode, uri::PathAndQuery};
use oncegate_core::{domain::Json, header_value};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

use super::release::Release;

/// The rule of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    pub target: Target,
    pub host: HeaderValue,
    pub headers: Vec<(HeaderName, Template)>,
    /// Where the matching operations are, as a JSON pointer. `None` if the body is the operation.
    pub list: Option<Box<str>>,
    /// In an operation: its idempotency key. `None` if the upstream doesn't show it.
    pub key: Option<Box<str>>,
    /// In an operation: the value that identifies its caller, as in the scope's header. `None` if there
    /// is one caller only, or if the upstream gets the caller's own credentials.
    pub caller: Option<Box<str>>,
    /// In an operation: when it was created, in seconds or milliseconds since 1970, or by RFC 3339.
    pub created: Box<str>,
    /// The first that fits counts.
    pub answers: Vec<Answer>,
    /// The first pause between two questions.
    pub every: Duration,
}

/// The settings of a probe besides its [`Rule`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The most questions per second to the route's upstream. Not zero.
    pub rate: u32,
    /// In a response: what announces another page, besides the common signs.
    pub more: Option<Box<str>>,
    /// Set by `release_after`.
    pub release: Option<Arc<Release>>,
}

/// The answer that retries get for an operation in a certain state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// JSON pointers into the operation, and the values that must be there. At least one.
    pub when: Vec<(Box<str>, Box<str>)>,
    pub status: StatusCode,
}

/// A path and a query with at least one place for the key, or for one reference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target(Box<str>);

/// The value of a header, which can contain places like `{scope.X-Api-Key}`.
#[derive(Clone, PartialEq, Eq)]
pub struct Template(Box<str>);

pub const DEFAULT_RATE: u32 = 50;

/// The place of the key in a [`Target`].
const KEY: &str = "{key}";

/// Begins the place of a reference, like `{ref.order}`.
const REFERENCE: &str = "{ref.";

const SCOPE: &str = "{scope.";

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

// === impl Rule ===

impl Rule {
    /// The headers whose values the gateway has only during a request of the caller.
    pub fn scope_headers(&self) -> Vec<HeaderName> {
        self.headers.iter().flat_map(|(_, template)| template.scope_headers()).collect()
    }

    /// The values that `answers` looks at.
    pub fn states(&self, operation: &Json) -> String {
        /// Characters of a value that an operator needs to recognise it.
        const SHOWN: usize = 40;
        let mut shown: Vec<String> = Vec::new();
        for (pointer, _) in self.answers.iter().flat_map(|answer| &answer.when) {
            let text = operation.pointer(pointer).and_then(Json::as_text);
            let text = text.map_or_else(
                || format!("`{pointer}` is missing"),
                |text| format!("`{pointer}` is {:?}", text.chars().take(SHOWN).collect::<String>()),
            );
            if !shown.contains(&text) {
                shown.push(text);
            }
        }
        shown.join(", ")
    }
}

// === impl Options ===

impl Default for Options {
    fn default() -> Self {
        Self { rate: DEFAULT_RATE, more: None, release: None }
    }
}

// === impl Target ===

impl Target {
    /// `None` if the text has neither `{key}` nor `{ref.NAME}`, has both, or doesn't become a path.
    pub fn parse(text: &str) -> Option<Self> {
        let target = Self(text.into());
        let is_path = text.starts_with('/') && text.contains(target.place());
        let sample = target.with(b"k");
        let has_others = sample.contains(['{', '}', '#']);
        (is_path && !has_others && sample.parse::<PathAndQuery>().is_ok()).then_some(target)
    }

    /// The name of the reference that it searches by, in place of the key.
    pub fn reference(&self) -> Option<&str> {
        self.place().strip_circumfix(REFERENCE, '}')
    }

    fn place(&self) -> &str {
        let rest = self.0.find(REFERENCE).map(|start| &self.0[start..]);
        rest.and_then(|rest| rest.split_inclusive('}').next())
            .filter(|it| it.ends_with('}'))
            .unwrap_or(KEY)
    }

    /// Whether every server reads `value` as it is. In a path, many decode slashes or cut off suffixes,
    /// and then answer 404.
    pub fn carries(&self, value: &[u8]) -> bool {
        let path = self.0.split('?').next().unwrap_or_default();
        !path.contains(self.place())
            || value.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    }

    pub fn with(&self, value: &[u8]) -> String {
        self.0.replace(self.place(), &percent_encode(value, RESERVED).to_string())
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

// === impl Template ===

impl Template {
    /// `None` if a place has no valid name, or the rest isn't the value of a header.
    pub fn parse(text: &str) -> Option<Self> {
        let template = Self(text.into());
        let mut rest = text;
        while let Some((before, place)) = rest.split_once(SCOPE) {
            header_value(before).ok()?;
            let (name, after) = place.split_once('}')?;
            name.parse::<HeaderName>().ok()?;
            rest = after;
        }
        header_value(rest).ok().map(|_| template)
    }

    pub fn scope_headers(&self) -> Vec<HeaderName> {
        let places = self.0.split(SCOPE).skip(1);
        places.filter_map(|place| place.split_once('}')?.0.parse().ok()).collect()
    }

    /// Fills the places with the headers of the caller. `None` if one is missing or has several lines.
    pub fn with(&self, caller: &http::HeaderMap) -> Option<HeaderValue> {
        let mut parts = self.0.split(SCOPE);
        let mut value = parts.next().unwrap_or_default().as_bytes().to_vec();
        for place in parts {
            let (name, after) = place.split_once('}')?;
            let mut lines = caller.get_all(name).iter();
            value.extend_from_slice(lines.next().filter(|_| lines.next().is_none())?.as_bytes());
            value.extend_from_slice(after.as_bytes());
        }
        let mut value = HeaderValue::from_bytes(&value).ok()?;
        value.set_sensitive(true);
        Some(value)
    }
}

impl fmt::Debug for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Template(<hidden>)")
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::*;

    #[test]
    fn a_key_is_one_value_in_the_target_whatever_it_contains() {
        let target = Target::parse("/v1/charges?idempotency_key={key}&limit=2").unwrap();
        let filled = target.with(b"\"a b&c=/#%\xff\"");
        assert_eq!(filled, "/v1/charges?idempotency_key=%22a%20b%26c%3D%2F%23%25%FF%22&limit=2");
        assert_eq!(Target::parse("/by-key/{key}").unwrap().with(b"../x"), "/by-key/..%2Fx");
        let by_order = Target::parse("/v1?order={ref.order}").unwrap();
        assert_eq!(
            (by_order.reference(), &*by_order.with(b"a&b")),
            (Some("order"), "/v1?order=a%26b")
        );
        for wrong in [
            "",
            "/v1",
            "v1/{key}",
            "/{key}/{id}",
            "/{key}#a",
            "/a b/{key}",
            "/{key}/{ref.a}",
            "/{ref.a}/{ref.b}",
            "/{ref.a",
        ] {
            assert_eq!(Target::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_header_takes_its_places_from_the_caller_or_is_not_sent() {
        let template = Template::parse("Bearer {scope.X-Api-Key}!").unwrap();
        assert_eq!(template.scope_headers(), ["x-api-key"]);
        assert_eq!(template.with(&HeaderMap::new()), None);
        let caller = HeaderMap::from_iter([(
            HeaderName::from_static("x-api-key"),
            HeaderValue::from_static("alice"),
        )]);
        let value = template.with(&caller).unwrap();
        assert_eq!(value, "Bearer alice!");
        assert!(value.is_sensitive());
        assert!(!format!("{template:?}").contains("Bearer"));
        for wrong in ["{scope.X-Api-Key", "{scope.a b}", "a\nb"] {
            assert_eq!(Template::parse(wrong), None, "{wrong}");
        }
    }
}
