//! Finds one field in a query or a URL-encoded form, and the fields that a server could take for it.

use percent_encoding::percent_decode;

use super::SourceError;
use crate::domain::fingerprint::form_decoded;

/// The decoded value of the field `wanted`, if all servers agree on it.
pub(super) fn value(text: &[u8], wanted: &str) -> Result<Option<String>, SourceError> {
    let mut found = None;
    for field in text.split(|byte| *byte == b'&') {
        let (name, value) = split(field);
        let (name, value) =
            form_decoded(name).zip(form_decoded(value)).ok_or(SourceError::Escape)?;
        if field.contains(&b';') && mentions(field, wanted) {
            return Err(SourceError::Semicolon);
        }
        if *name == *wanted.as_bytes() {
            if found.replace(value).is_some() {
                return Err(SourceError::Repeated);
            }
        } else if is_alike(&name, wanted) {
            return Err(SourceError::Alike);
        }
    }
    found.map(|value| String::from_utf8(value.into()).map_err(|_| SourceError::NotUtf8)).transpose()
}

/// Only those fields of `text` that can matter to [`value`] for one of the `wanted` names. `None` if
/// an escape is broken.
pub(super) fn relevant(text: &[u8], wanted: &[&str]) -> Option<Vec<u8>> {
    let letters = |name: &str| {
        folded(name)
            .take_while(|it| *it != '\0')
            .filter(|it| it.is_alphanumeric())
            .collect::<String>()
    };
    let wanted: Vec<_> = wanted.iter().map(|name| letters(name)).collect();
    let mut kept = Vec::new();
    for field in text.split(|byte| *byte == b'&') {
        let (name, value) = split(field);
        let (name, _) = form_decoded(name).zip(form_decoded(value))?;
        let name = letters(&String::from_utf8_lossy(&name));
        let is_near = |it: &String| it.starts_with(&name) || name.starts_with(it);
        if field.contains(&b';') || !name.is_empty() && wanted.iter().any(is_near) {
            kept.extend_from_slice(field);
            kept.push(b'&');
        }
    }
    Some(kept)
}

/// Whether any server could find the field `wanted` in a text that may be malformed.
pub(super) fn mentions(text: &[u8], wanted: &str) -> bool {
    text.split(|byte| matches!(byte, b'&' | b';'))
        .any(|field| is_escaped_alike(split(field).0, wanted))
}

/// Like [`is_alike`], for a name that is not decoded yet.
pub(super) fn is_escaped_alike(name: &[u8], wanted: &str) -> bool {
    // ASP.NET reads `%u0061` as `a`.
    name.windows(4).any(|escape| escape.eq_ignore_ascii_case(b"%u00"))
        || is_alike(&std::borrow::Cow::from(percent_decode(name)), wanted)
}

/// Whether a server could read `name` as `wanted`, as a part of it, or as what contains it.
///
/// ASP.NET ignores case. PHP ends a name at a null byte, and turns dots and spaces into underscores.
/// Many frameworks read `id[]`, `id[0]` or `id.a` as a part of `id`.
pub(super) fn is_alike(name: &[u8], wanted: &str) -> bool {
    let name = String::from_utf8_lossy(name.split(|byte| *byte == 0).next().unwrap_or_default());
    contains(&name, wanted) || contains(wanted, &name)
}

/// Whether `inner` has the letters of `outer`, and then ends or goes on with an index.
fn contains(outer: &str, inner: &str) -> bool {
    let is_letter = |letter: &char| letter.is_alphanumeric();
    let is_index = |letter: char| matches!(letter, '[' | '.');
    let mut rest = folded(inner);
    let mut letters = folded(outer).filter(is_letter).peekable();
    letters.peek().is_some()
        && letters.all(|letter| rest.find(is_letter) == Some(letter))
        && rest.find(|next| is_letter(next) || is_index(*next)).is_none_or(is_index)
}

/// Both ways, because some letters have only one of the two cases in common, like `s` and `ſ`.
fn folded(name: &str) -> impl Iterator<Item = char> {
    name.chars().flat_map(char::to_uppercase).flat_map(char::to_lowercase)
}

/// Splits a field into its name and its value.
pub(super) fn split(field: &[u8]) -> (&[u8], &[u8]) {
    let mut halves = field.splitn(2, |byte| *byte == b'=');
    (halves.next().unwrap_or_default(), halves.next().unwrap_or_default())
}
