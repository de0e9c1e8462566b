//! The lines of a search.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{key::Key, notice::Notice, nullable, status::Unprotected};

/// Has one of `match`, `progress` and `end`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SearchLine {
    #[serde(rename = "match", skip_serializing_if = "Option::is_none")]
    pub(crate) found: Option<Key>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) progress: Option<Progress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) end: Option<SearchEnd>,
    /// With `explain`, beside a match or the end. It is about all matches so far.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) summary: Option<SearchSummary>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) seen: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SearchEnd {
    pub(crate) complete: bool,
    pub(crate) seen: u64,
    /// Why the search is incomplete.
    pub(crate) unseen: Vec<String>,
    #[serde(default)]
    pub(crate) was_unprotected: Vec<Unprotected>,
    pub(crate) paid: usize,
    pub(crate) redirected: usize,
    pub(crate) groups: Vec<Group>,
    pub(crate) several_callers: Vec<SharedOrder>,
    pub(crate) near: Vec<Near>,
    pub(crate) more_near: bool,
    /// The keys that have the text only as their amount or their caller.
    pub(crate) apart: Vec<Key>,
    pub(crate) more_apart: bool,
}

/// The matches that may belong to one order of one caller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Group {
    /// `None` for the key.
    #[serde(deserialize_with = "nullable")]
    pub(crate) reference: Option<String>,
    pub(crate) value: String,
    #[serde(deserialize_with = "nullable")]
    pub(crate) caller: Option<String>,
    pub(crate) without_caller: usize,
    pub(crate) ids: Vec<String>,
    pub(crate) paid: usize,
    pub(crate) redirected: usize,
    pub(crate) may_have_run: usize,
    pub(crate) successes: BTreeMap<String, usize>,
}

/// An order that several callers have.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SharedOrder {
    #[serde(deserialize_with = "nullable")]
    pub(crate) reference: Option<String>,
    pub(crate) value: String,
    pub(crate) callers: Vec<String>,
}

/// A key that the person may have meant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Near {
    pub(crate) by: Likeness,
    pub(crate) key: Key,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Likeness {
    /// The text is its id, or the start of it.
    Id,
    /// The text is another spelling of its name or of a reference.
    Spelling,
}

/// What the reader of a search must know.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SearchSummary {
    /// Counts the matches. `None` without any.
    pub(crate) headline: Option<String>,
    pub(crate) notices: Vec<Notice>,
    /// By the id of a match: which other key of its order may have paid.
    pub(crate) before_release: BTreeMap<String, String>,
}
