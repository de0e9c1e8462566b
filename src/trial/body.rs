//! Finds the fields of a request, so that a trial can name them.

use std::{collections::BTreeMap, fmt, sync::Arc};

use bytes::Bytes;
use http::{HeaderName, Request, header::CONTENT_TYPE};
use oncegate_core::domain::{Ignored, Recipe, Subject};

use super::names::shown;

/// The values of each name, in their order. A name begins with its place, like `form:`.
pub(super) type Fields = BTreeMap<String, Vec<String>>;

/// Comes before the name of a part.
const PART: &str = "part:";

/// Something that a fingerprint compares.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Part {
    Host,
    Header(HeaderName),
    /// A name of [`Fields`].
    Field(String),
    Pointer(String),
    /// Two multipart bodies differ in nothing else.
    Boundary,
    /// Two bodies have the same fields, but other bytes.
    Spelling,
    /// One that has no remedy of its own.
    Other(&'static str),
}

pub(super) fn content_type(request: &Request<Bytes>) -> &str {
    request.headers().get(CONTENT_TYPE).and_then(|line| line.to_str().ok()).unwrap_or_default()
}

/// The boundary of a multipart request, and where it begins in the `Content-Type`.
pub(super) fn boundary(request: &Request<Bytes>) -> Option<(&str, usize)> {
    const NAME: &str = "boundary=";
    let line = content_type(request);
    let lower = Some(line.to_ascii_lowercase()).filter(|it| it.starts_with("multipart/"))?;
    let at = lower.find(NAME)? + NAME.len();
    let found = match line[at..].strip_prefix('"') {
        Some(quoted) => (quoted.split('"').next()?, at + 1),
        None => (line[at..].split([';', ' ', '\t']).next()?, at),
    };
    Some(found).filter(|(boundary, _)| !boundary.is_empty())
}

/// Whether `recipe` understands the body. Otherwise the gateway compares its bytes.
pub(super) fn is_read(recipe: &Arc<Recipe>, request: &Request<Bytes>) -> bool {
    let subject = Subject {
        method: request.method().clone(),
        authority: Box::default(),
        path: Box::default(),
        query: None,
        headers: request.headers().clone(),
        body: request.body().clone(),
        secret: None,
    };
    !subject.fingerprint_or_bytes(recipe.for_bom(request.body()).as_ref().unwrap_or(recipe)).1
}

/// A field without `=` can be a token, so it counts as a value without a name.
pub(super) fn fields(place: &str, text: &[u8]) -> Fields {
    let mut fields = Fields::new();
    for field in text.split(|byte| *byte == b'&') {
        for (name, value) in form_urlencoded::parse(field) {
            let (name, value) =
                if field.contains(&b'=') { (&*name, &*value) } else { ("", &*name) };
            fields.entry(format!("{place}{name}")).or_default().push(value.to_owned());
        }
    }
    fields
}

pub(super) fn form(request: &Request<Bytes>) -> Option<Fields> {
    let is_form = content_type(request).to_ascii_lowercase().contains("x-www-form-urlencoded");
    is_form.then(|| fields(Ignored::FORM, request.body()))
}

/// Each value begins with the rest of its part's headers.
pub(super) fn multipart(request: &Request<Bytes>) -> Option<Fields> {
    let boundary = format!("--{}", boundary(request)?.0);
    let mut fields = Fields::new();
    for part in String::from_utf8_lossy(request.body()).split(&boundary) {
        let name = part.split_once(" name=\"").and_then(|(_, rest)| rest.split_once('"'));
        if let Some((name, rest)) = name {
            fields.entry(format!("{PART}{name}")).or_default().push(rest.to_owned());
        }
    }
    Some(fields)
}

// === impl Part ===

impl Part {
    /// Whether `fingerprint.ignore` can leave it out.
    pub(super) fn can_be_ignored(&self) -> bool {
        let Self::Field(name) = self else { return matches!(self, Self::Pointer(_)) };
        !name.starts_with(PART) && name.split_once(':').is_some_and(|(_, name)| !name.is_empty())
    }
}

/// Shows a field as `fingerprint.ignore` has it.
impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host => f.write_str("the host"),
            Self::Header(name) => write!(f, "the header {name}"),
            Self::Field(name) => match name.split_once(':').unwrap_or(("", name)) {
                (place, "") => write!(f, "a value without a name in the {place}"),
                (place, name) => write!(f, "`{place}:{}`", shown(name)),
            },
            Self::Pointer(pointer) => write!(f, "`{}`", shown(pointer)),
            Self::Boundary => f.write_str("their multipart boundary"),
            Self::Spelling => f.write_str("the spelling of the body"),
            Self::Other(words) => f.write_str(words),
        }
    }
}
