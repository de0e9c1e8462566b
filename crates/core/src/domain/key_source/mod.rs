//! Reads a key from the path, the query or the body, if every server finds the same one there.
//!
//! If the API took another key from a request, the gateway would not recognise its retry.

mod charsets;
mod content;
mod fields;
mod padding;
mod path;
#[cfg(test)]
mod tests;
mod values;

use std::{fmt, sync::Arc};

use http::HeaderMap;

use self::content::Content;
pub use self::path::PathValues;
pub(super) use self::values::Values;
use super::{
    fingerprint::{Document, Found, MemberError, is_json_pointer},
    key::{AcceptedKeys, IdempotencyKey, KeyError},
    scope::ScopePart,
};

/// Where requests have their key, besides the header. Several parts make one key together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySources(Arc<[KeyPart]>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyPart {
    pub source: KeySource,
    /// Whether its absence counts as a value of its own.
    pub is_optional: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KeySource {
    /// A JSON pointer into the body.
    Json(Box<str>),
    /// The decoded name of a parameter.
    Query(Box<str>),
    /// The decoded name of a field in a URL-encoded body.
    Form(Box<str>),
    /// The name of a placeholder in the route's paths.
    Path(Box<str>),
}

/// What a key is read from.
#[derive(Clone, Copy)]
pub struct KeyCarrier<'a> {
    pub path: &'a PathValues,
    pub query: &'a str,
    pub headers: &'a HeaderMap,
    pub body: &'a [u8],
}

/// Why a key can't be read. It contains nothing from the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error("it is neither a string nor an integer")]
    NotScalar,
    #[error("the body has an array or a string in place of an object")]
    Wrapped,
    #[error("the body is compressed")]
    Compressed,
    #[error("the body is not application/x-www-form-urlencoded")]
    NotForm,
    #[error("the body has a charset that servers read differently; send UTF-8")]
    Charset,
    #[error("a percent sign is not followed by two hexadecimal digits")]
    Escape,
    #[error("its name appears twice")]
    Repeated,
    #[error("the request has a similar name, which some servers would read as the same")]
    Alike,
    #[error("some servers split its field at the semicolon; write that as %3B")]
    Semicolon,
    #[error("its name is also used in the {0}, where some servers would look for it")]
    Elsewhere(&'static str),
    #[error("one of its parts is missing")]
    Incomplete,
    /// All requests of a route have the parts in its path, so these don't show that a key was meant.
    #[error("one of its parts is missing")]
    OnlyPath,
    #[error("it is not UTF-8")]
    NotUtf8,
    #[error("it has {0}, which servers read differently")]
    Ambiguous(&'static str),
}

// === impl KeySources ===

impl KeySources {
    /// Each part takes another pass over the request.
    pub const MAX_PARTS: usize = 8;

    pub fn new(parts: Vec<KeyPart>) -> Self {
        Self(parts.into())
    }

    /// The parts without which a request has no key.
    pub fn needed(&self) -> impl Iterator<Item = &KeySource> {
        self.0.iter().filter(|part| !part.is_optional).map(|part| &part.source)
    }

    /// Where the part with this index comes from.
    pub fn source(&self, index: usize) -> Option<&KeySource> {
        self.0.get(index).map(|part| &part.source)
    }

    /// Whether the key consists of several parts.
    pub fn is_joined(&self) -> bool {
        self.0.len() > 1
    }

    /// The parts, as in the configuration.
    pub fn names(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }

    /// One text that differs for all different sources. The ledger stores it with the key rules.
    pub fn to_text(&self) -> String {
        match &self.names()[..] {
            [only] => only.clone(),
            names => serde_json::Value::from(names).to_string(),
        }
    }

    /// Whether `query` lacks a part of the key that belongs there.
    pub fn is_lost_in(&self, query: &str) -> bool {
        self.needed().any(|part| {
            matches!(part, KeySource::Query(name) if !fields::mentions(query.as_bytes(), name))
        })
    }

    /// Returns `None` if the request has no part of a key. `rules` apply to each part.
    ///
    /// If a key is not `required`, such a request runs without protection, so `None` needs more proof.
    pub fn read(
        &self,
        request: KeyCarrier<'_>,
        rules: AcceptedKeys,
        required: bool,
    ) -> Result<Option<IdempotencyKey>, SourceError> {
        let (query, content) = (request.query.as_bytes(), Content::of(request));
        let mut keys = Vec::new();
        for KeyPart { source, is_optional } in &*self.0 {
            let value = match source {
                KeySource::Json(pointer) => {
                    let value = in_json(content.json()?, pointer, required && !is_optional)?;
                    // A route with one required pointer has always relied on the JSON alone.
                    if !required || self.is_joined() {
                        check_beside_json(query, &content, pointer, value.as_deref())?;
                    }
                    value
                }
                KeySource::Query(name) => {
                    let value = fields::value(query, name)?;
                    if content.has_field(name)?
                        || content.has_other_member(name, value.as_deref())?
                    {
                        return Err(SourceError::Elsewhere("body"));
                    }
                    content.unambiguous(value)?
                }
                KeySource::Form(name) if fields::mentions(query, name) => {
                    return Err(SourceError::Elsewhere("query"));
                }
                KeySource::Form(name) => {
                    content.unambiguous(fields::value(content.form()?, name)?)?
                }
                KeySource::Path(name) => Some(request.path.get(name)?.to_owned()),
            };
            let value = value.filter(|text| !is_optional || !text.is_empty());
            keys.push(value.map(|text| IdempotencyKey::from_content(&text, rules)).transpose()?);
        }
        let mut found =
            self.0.iter().zip(&keys).filter(|(part, key)| !part.is_optional && key.is_some());
        match found.clone().count() {
            0 => Ok(None),
            count if count < self.needed().count() => {
                let is_only_path = found.all(|(part, _)| matches!(part.source, KeySource::Path(_)));
                Err(if is_only_path { SourceError::OnlyPath } else { SourceError::Incomplete })
            }
            _ if keys.len() == 1 => Ok(keys.pop().flatten()),
            _ => Ok(Some(join(&keys)?)),
        }
    }
}

impl fmt::Display for KeySources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, part) in self.0.iter().enumerate() {
            let and = if index == 0 { "" } else { " and " };
            match &part.source {
                KeySource::Json(pointer) => write!(f, "{and}{pointer} in the body")?,
                KeySource::Query(name) => write!(f, "{and}{name} in the query")?,
                KeySource::Form(name) => write!(f, "{and}{name} in the form")?,
                KeySource::Path(name) => write!(f, "{and}{name} in the path")?,
            }
        }
        Ok(())
    }
}

/// Key ids depend on this form, so it never changes. Operators type it to look a key up.
fn join(parts: &[Option<IdempotencyKey>]) -> Result<IdempotencyKey, KeyError> {
    let escaped = |part: &IdempotencyKey| part.as_str().replace('%', "%25").replace('/', "%2F");
    let parts: Vec<_> = parts.iter().map(|it| it.as_ref().map_or_default(escaped)).collect();
    IdempotencyKey::from_content(&parts.join("/"), AcceptedKeys::ANY)
}

fn in_json(
    document: Document<'_>,
    pointer: &str,
    required: bool,
) -> Result<Option<String>, SourceError> {
    match document.find(pointer)? {
        // GraphQL servers accept a batch of requests, and variables as JSON within a string.
        Found::Wrapped if !required => Err(SourceError::Wrapped),
        Found::Value("null") if !required => Ok(None),
        Found::Nothing | Found::Wrapped => Ok(None),
        Found::Value(json) => scalar(json).map(Some).ok_or(SourceError::NotScalar),
    }
}

/// The text of a string, or the digits of an integer. Servers disagree on whether `1.0`, `1e0` and `-0`
/// are integers.
fn scalar(json: &str) -> Option<String> {
    let digits = json.trim_prefix('-');
    if digits.bytes().all(|byte| byte.is_ascii_digit()) && json != "-0" {
        return Some(json.to_owned());
    }
    serde_json::from_str(json).ok()
}

/// Many frameworks merge the query and the body into one set of parameters.
fn check_beside_json(
    query: &[u8],
    content: &Content<'_>,
    pointer: &str,
    value: Option<&str>,
) -> Result<(), SourceError> {
    let mut steps = pointer.split('/').skip(1).map(|it| it.replace("~1", "/").replace("~0", "~"));
    let first = steps.next().unwrap_or_default();
    let name = steps.fold(first, |name, step| format!("{name}[{step}]"));
    let is_same = || fields::value(query, &name).is_ok_and(|other| other.as_deref() == value);
    if fields::mentions(query, &name) && !is_same() {
        return Err(SourceError::Elsewhere("query"));
    }
    content.check_charset()?;
    if content.has_field(&name)? { Err(SourceError::Elsewhere("form")) } else { Ok(()) }
}

// === impl KeyPart ===

impl KeyPart {
    /// Reads a part as the configuration has it.
    pub fn parse(text: &str) -> Option<Self> {
        let optional = text.strip_prefix(ScopePart::OPTIONAL);
        let source = KeySource::parse(optional.unwrap_or(text))?;
        Some(Self { source, is_optional: optional.is_some() })
    }
}

impl From<KeySource> for KeyPart {
    fn from(source: KeySource) -> Self {
        Self { source, is_optional: false }
    }
}

impl fmt::Display for KeyPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_optional { ScopePart::OPTIONAL } else { "" };
        write!(f, "{prefix}{}", self.source)
    }
}

// === impl KeySource ===

impl KeySource {
    /// Bytes of the name of a field.
    const MAX_NAME: usize = 128;

    /// Reads a source as the configuration has it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text.starts_with('/') {
            return is_json_pointer(text).then(|| Self::Json(text.into()));
        }
        let (kind, name) = text.split_once(':')?;
        let is_name = name.len() <= Self::MAX_NAME
            && name.bytes().any(|byte| byte.is_ascii_alphanumeric())
            && name.bytes().all(|byte| byte.is_ascii_graphic() && !b"%&+;=#".contains(&byte));
        match kind {
            "query" if is_name => Some(Self::Query(name.into())),
            "form" if is_name => Some(Self::Form(name.into())),
            "path" if is_name => Some(Self::Path(name.into())),
            _ => None,
        }
    }

    /// Whether each request with both parts would be refused.
    pub fn excludes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Json(_), Self::Form(_)) | (Self::Form(_), Self::Json(_)) => true,
            (Self::Json(_) | Self::Path(_), _) | (_, Self::Json(_) | Self::Path(_)) => false,
            (Self::Query(own) | Self::Form(own), Self::Query(other) | Self::Form(other)) => {
                fields::is_alike(own.as_bytes(), other)
            }
        }
    }
}

impl fmt::Display for KeySource {
    /// As in the configuration.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json(pointer) => f.write_str(pointer),
            Self::Query(name) => write!(f, "query:{name}"),
            Self::Form(name) => write!(f, "form:{name}"),
            Self::Path(name) => write!(f, "path:{name}"),
        }
    }
}
