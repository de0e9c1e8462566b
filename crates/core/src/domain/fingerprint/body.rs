//! Hashes a body by its mode.

use http::{HeaderMap, header::CONTENT_ENCODING};

use super::{
    super::digest::Digest,
    BodyMode, Ignored, Recipe,
    form::{self, Form},
    json,
    multipart::Multipart,
};

/// How a body was read. This is hashed before the body, so that a canonical text never equals a raw
/// body of the same bytes.
#[derive(Clone, Copy)]
enum Counted {
    Nothing,
    Raw,
    Json,
    Form,
    Multipart,
}

/// Hashes what the recipe's mode reads from the body, or the raw body if it can't be read. Returns false in
/// that case, unless the body is empty.
pub(super) fn count(
    digest: &mut Digest,
    headers: &HeaderMap,
    body: &[u8],
    recipe: &Recipe,
) -> bool {
    // A compressed body is not unpacked, because a few bytes can become gigabytes.
    let readable = !headers.contains_key(CONTENT_ENCODING);
    let (is_strict, is_stricter) = (recipe.version >= 2, recipe.version >= Recipe::STRICTER);
    let kept = form::without(body, &recipe.ignored_names(Ignored::field));
    let body = kept.as_deref().filter(|_| readable && form::is_declared(headers)).unwrap_or(body);
    match recipe.mode {
        BodyMode::None => {
            digest.tag(Counted::Nothing.tag());
            return true;
        }
        BodyMode::Json if readable => {
            let skips_bom = recipe.version >= Recipe::SKIPS_BOM;
            let body = if skips_bom { json::without_bom(body) } else { body };
            if let Some(text) = json::canonical(body, &recipe.ignored) {
                digest.tag(Counted::Json.tag());
                digest.bytes(&text);
                return true;
            }
        }
        BodyMode::Form if readable => {
            if let Some(form) = Form::read(headers, body)
                && !(is_strict && form.is_ambiguous())
                && !(is_stricter && form.has_blank_index())
            {
                digest.tag(Counted::Form.tag());
                form.count(digest);
                return true;
            }
        }
        BodyMode::Multipart if readable => {
            if let Some(multipart) = Multipart::read(headers, body)
                && !(is_strict && multipart.has_text_around)
                && !(is_stricter && multipart.has_bare_part())
            {
                digest.tag(Counted::Multipart.tag());
                multipart.count(digest);
                return true;
            }
        }
        BodyMode::Raw | BodyMode::Json | BodyMode::Form | BodyMode::Multipart => {}
    }
    digest.tag(Counted::Raw.tag());
    digest.bytes(body);
    // Raw bodies are meant to be compared this way, but without their ignored fields.
    let has_ignored = !readable && kept.is_some() && form::is_declared(headers);
    body.is_empty() || recipe.mode == BodyMode::Raw && !has_ignored
}

// === impl Counted ===

impl Counted {
    /// Stored fingerprints depend on these numbers, so they never change.
    const fn tag(self) -> u8 {
        match self {
            Self::Nothing => 0,
            Self::Raw => 1,
            Self::Json => 2,
            Self::Form => 3,
            Self::Multipart => 4,
        }
    }
}
