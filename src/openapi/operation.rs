//! One method on one path of an API.

use std::fmt;

use http::Method;
use oncegate_core::settings::is_invisible;
use oncegate_tower::routing::pattern::{PathMistake, PathPattern};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::declared::Declared;

/// Clients escape these, and all that is not ASCII.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

const CHANGES: &str = "it changes what the key in its path names, so a route would refuse each \
    change but the first";

const ONLY_ONCE: &str = "it runs only once for each key in its path, so a second one that was meant, \
    like another partial refund, gets the first response or 422; remove its route if that can happen";

const NO_PLACEHOLDER: &str =
    "its key is in the path, but not as one placeholder of its own; write a route for it";

#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) method: Method,
    /// With the base path.
    path: String,
    pub(crate) pattern: Result<PathPattern, PathMistake>,
    pub(crate) declared: Declared,
    /// It declares a key, but changes nothing.
    pub(super) is_keyed_read: bool,
}

// === impl Operation ===

impl Operation {
    /// `base` is the path of its server.
    pub(super) fn new(method: Method, base: &str, own: &str, mut declared: Declared) -> Self {
        // Some files add a fragment or a query, to describe one operation twice.
        let path = format!("{base}/{own}");
        let path = path.split(['?', '#']).next().unwrap_or_default();
        let path = with_placeholders(path, |name| format!("{{{}}}", placeholder(name)));
        let path = utf8_percent_encode(&path, ESCAPED).to_string();
        let is_keyed_read = method.is_safe()
            && declared.key.as_ref().is_some_and(|key| key.placeholder().is_none());
        if method.is_safe() {
            declared = Declared { is_unsure: is_keyed_read, ..Declared::default() };
        }
        let template = path.split('/').map(widened).collect::<Vec<_>>().join("/");
        let pattern = PathPattern::template(&template);
        let mut operation = Self { method, path, pattern, declared, is_keyed_read };
        operation.fit_key_in_path(own);
        operation
    }

    /// `own` is its path without the base path, so that all servers have the same keys.
    fn fit_key_in_path(&mut self, own: &str) {
        let Some(key) = &mut self.declared.key else { return };
        let Some(name) = key.placeholder().map(placeholder) else { return };
        let found = self.pattern.iter().flat_map(PathPattern::placeholders);
        if !matches!(self.method, Method::POST | Method::PUT) {
            self.declared.skip(CHANGES);
        } else if found.filter(|(it, ..)| *it == name).count() != 1 {
            self.declared.skip(NO_PLACEHOLDER);
        } else {
            let own = with_placeholders(own, |_| "_".to_owned());
            key.operation = Some(format!("{}/{own}", self.method.as_str().to_lowercase()));
            key.from = Some(format!("path:{name}"));
            if !own.trim_end_matches('/').ends_with('_') {
                self.declared.notes.insert(ONLY_ONCE);
            }
        }
    }

    /// The position of the segment that has its key.
    pub(super) fn key_segment(&self) -> Option<usize> {
        let name = self.declared.key.as_ref()?.placeholder()?;
        Some(self.pattern.as_ref().ok()?.placeholders().find(|it| it.0 == name)?.1)
    }

    pub(super) fn is_keyless_write(&self) -> bool {
        self.declared.key.is_none() && matches!(self.method, Method::POST | Method::PATCH)
    }

    /// Whether its path or its key had a byte of another encoding, so that no request would fit.
    pub(super) fn has_undecoded_byte(&self) -> bool {
        let from = self.declared.key.as_ref().and_then(|key| key.from.as_ref());
        self.path.contains("%EF%BF%BD") || from.is_some_and(|it| it.contains('\u{fffd}'))
    }

    /// With one, the route of a write would match no request, or find no key.
    pub(super) fn invisible_character(&self) -> Option<char> {
        let from = self.declared.key.iter().flat_map(|key| &key.from).flat_map(|it| it.chars());
        let path = percent_decode_str(&self.path).decode_utf8_lossy();
        path.chars()
            .chain(from)
            .find(|it| !it.is_ascii() && is_invisible(*it))
            .filter(|_| !self.method.is_safe())
    }

    /// The path of one of its requests.
    pub(super) fn example(&self) -> String {
        self.filled("1")
    }

    /// The same for two descriptions of the same requests.
    pub(super) fn shape(&self) -> String {
        if self.pattern.is_ok() { self.filled("*") } else { self.to_string() }
    }

    /// Whether its template also matches paths that are not its own.
    pub(super) fn is_widened(&self) -> bool {
        self.pattern.as_ref().is_ok_and(|it| it.text() != self.path)
    }

    /// Of two templates that match a request, the one with more fixed text wins, from left to right.
    pub(crate) fn precision(&self) -> Vec<usize> {
        self.pattern.as_ref().map_or_default(|it| fixed_lengths(&it.example()))
    }

    /// The same for its path as the file has it.
    pub(super) fn written_precision(&self) -> Vec<usize> {
        fixed_lengths(&self.filled("*"))
    }

    /// `value` is for the placeholders of a path that is no template as it stands.
    fn filled(&self, value: &str) -> String {
        let exact = self.pattern.as_ref().ok().filter(|it| it.text() == self.path);
        exact.map_or_else(
            || with_placeholders(&self.path, |_| value.to_owned()),
            PathPattern::example,
        )
    }

    /// Whether its path already has the `base` path of an endpoint.
    pub(super) fn is_below(&self, base: &str) -> bool {
        !base.is_empty() && self.path.strip_prefix(base).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Adds another description of the same requests, so that none of either is refused.
    pub(super) fn join(&mut self, other: Declared) {
        let own = &mut self.declared;
        own.is_unsure |= other.is_unsure;
        own.takes_multipart |= other.takes_multipart;
        own.is_public &= other.is_public;
        own.has_security &= other.has_security;
        own.remark = own.remark.take().or(other.remark);
        own.choice = own.choice.take().or(other.choice);
        own.notes.extend(other.notes);
        for (name, required) in &mut own.headers {
            *required &= other.headers.get(name) == Some(&true);
        }
        for name in other.headers.into_keys() {
            own.headers.entry(name).or_default();
        }
        match (&mut own.key, other.key) {
            (Some(key), Some(other))
                if (&key.header, &key.from) == (&other.header, &other.from) =>
            {
                key.required &= other.required;
                key.max_length = key.max_length.zip(other.max_length).map(|(a, b)| a.max(b));
            }
            (Some(key), Some(other)) => {
                key.required = false;
                own.remark = Some(other.unread());
                own.is_partly_keyed = true;
            }
            (key, other) => {
                *key = key.take().or(other);
                if let Some(key) = key {
                    key.required = false;
                    own.is_partly_keyed = true;
                }
            }
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

/// The bytes of fixed text in each segment of a `path` that has `*` for its placeholders. A segment
/// without one ranks above all others.
fn fixed_lengths(path: &str) -> Vec<usize> {
    let length = |segment: &str| match segment.matches('*').count() {
        0 => usize::MAX,
        placeholders => segment.len() - placeholders,
    };
    path.split('/').map(length).collect()
}

/// The name that a placeholder has in a route.
fn placeholder(name: &str) -> String {
    // `{rest+}` and `{rest*}` stand for several segments, and must remain mistakes.
    name.replace(|c: char| !c.is_ascii_alphanumeric() && !"-+*".contains(c), "_")
}

/// A template has a placeholder only at the start of a segment. So `v{version}` becomes `{version}`.
fn widened(segment: &str) -> &str {
    let first =
        segment.find('{').zip(segment.find('}')).and_then(|(at, end)| segment.get(at..=end));
    first
        .filter(|first| segment.strip_prefix(first).is_none_or(|it| it.contains('{')))
        .unwrap_or(segment)
}

/// Replaces each `{name}`.
fn with_placeholders(mut path: &str, replacement: impl Fn(&str) -> String) -> String {
    let mut result = String::new();
    while let Some((before, rest)) = path.split_once('{')
        && let Some((name, after)) = rest.split_once('}').filter(|(name, _)| !name.contains('/'))
    {
        result.extend([before, &replacement(name)]);
        path = after;
    }
    result + path
}
