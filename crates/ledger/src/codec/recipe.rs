//! The stored form of a fingerprint's recipe, which must never change.
//!
//! Each value has it, and its JSON is hashed into the key rule of `keyless`.

use http::HeaderName;
use oncegate_core::domain::{BodyMode, Ignored, Recipe};
use serde::{Deserialize, Serialize};

use super::{DecodeError, head::header_name};

/// A [`Recipe`] as it is stored.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredRecipe<'a> {
    version: u8,
    #[serde(borrow)]
    body: Body<'a>,
    #[serde(borrow)]
    headers: Vec<&'a str>,
    authority: bool,
}

#[derive(Debug, Serialize, Deserialize)]
enum Body<'a> {
    Raw,
    /// The only variant with a list. Since version 4, each mode with ignored parts is stored as this one, and
    /// names itself in the first item.
    Json {
        #[serde(borrow)]
        ignore: Vec<&'a str>,
    },
    Form,
    Multipart,
    None,
}

const LISTED_MODES: [(&str, BodyMode); 4] = [
    ("body:raw", BodyMode::Raw),
    ("body:form", BodyMode::Form),
    ("body:multipart", BodyMode::Multipart),
    ("body:none", BodyMode::None),
];

// === impl StoredRecipe ===

impl<'a> StoredRecipe<'a> {
    pub fn of(recipe: &'a Recipe) -> Self {
        let body = match (recipe.mode, recipe.ignored.is_empty()) {
            (BodyMode::Raw, true) => Body::Raw,
            (BodyMode::Form, true) => Body::Form,
            (BodyMode::Multipart, true) => Body::Multipart,
            (BodyMode::None, true) => Body::None,
            (BodyMode::Json, true) => Body::Json { ignore: Vec::new() },
            (mode, false) => {
                let name = LISTED_MODES.iter().find(|row| row.1 == mode).map(|row| row.0);
                let parts = recipe.ignored.iter().map(Ignored::as_str);
                Body::Json { ignore: name.into_iter().chain(parts).collect() }
            }
        };
        let headers = recipe.headers.iter().map(HeaderName::as_str).collect();
        Self { version: recipe.version, body, headers, authority: recipe.authority }
    }

    /// Refuses recipes of other versions. No request could be compared with them, so every retry would
    /// seem to be a different request.
    pub(super) fn into_domain(self) -> Result<Recipe, DecodeError> {
        let Self { version, body, headers, authority } = self;
        if !Recipe::is_known(version) {
            return Err(DecodeError::Recipe(version));
        }
        let (mode, ignored) = match &body {
            Body::Raw => (BodyMode::Raw, &[][..]),
            Body::Form => (BodyMode::Form, &[][..]),
            Body::Multipart => (BodyMode::Multipart, &[][..]),
            Body::None => (BodyMode::None, &[][..]),
            Body::Json { ignore } => {
                let first = ignore.first().filter(|_| version >= Recipe::IGNORES_FIELDS);
                match LISTED_MODES.iter().find(|(name, _)| Some(name) == first) {
                    Some((_, mode)) => (*mode, &ignore[1..]),
                    None => (BodyMode::Json, &ignore[..]),
                }
            }
        };
        let ignored = ignored.iter().map(|&part| Ignored::new(part.to_owned())).collect();
        let headers = headers.into_iter().map(header_name).collect::<Result<_, _>>()?;
        Ok(Recipe { version, mode, ignored, headers, authority })
    }
}
