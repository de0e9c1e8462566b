//! The paths of a route in the stored key rules.

use std::{collections::HashSet, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::routing::pattern::PathPattern;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub(super) struct Paths(pub(super) Arc<[PathPattern]>);

/// A route has one of these fields. Older versions need `path_prefix`, so they refuse rules with lists
/// or templates. They would drop a field beside it, and forget which requests have keys.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Stored {
    PathPrefix(String),
    Prefixes(Vec<String>),
    Templates(Vec<String>),
}

// === impl Paths ===

impl Paths {
    pub(super) fn are_among(&self, others: &Self) -> bool {
        let others: HashSet<_> = others.0.iter().collect();
        self.0.iter().all(|path| others.contains(path))
    }
}

impl TryFrom<Stored> for Paths {
    type Error = String;

    fn try_from(stored: Stored) -> Result<Self, String> {
        let paths = match stored {
            Stored::PathPrefix(text) => Ok([PathPattern::prefix(&text)].into()),
            Stored::Prefixes(texts) => Ok(texts.iter().map(|it| PathPattern::prefix(it)).collect()),
            Stored::Templates(texts) => texts.iter().map(|it| PathPattern::template(it)).collect(),
        };
        paths.map(Self).map_err(|mistake| format!("a path {}", mistake.wrong))
    }
}

// === impl Stored ===

impl From<Paths> for Stored {
    fn from(Paths(paths): Paths) -> Self {
        let texts = paths.iter().map(|path| path.text().to_owned());
        match &*paths {
            [only] if only.is_prefix() => Self::PathPrefix(only.text().to_owned()),
            [first, ..] if first.is_prefix() => Self::Prefixes(texts.collect()),
            _ => Self::Templates(texts.collect()),
        }
    }
}
