//! Compares the names and references of keys with the text of a search.

use std::sync::Arc;

use oncegate_core::domain::{AcceptedKeys, IdempotencyKey, References};
use oncegate_ledger::Entry;

use super::{
    matched::{Fit, Matched, Rank},
    near::Loose,
};
use crate::admin::{Directory, is_listed_apart, types::Likeness, verdict::words::trim};

pub(super) struct Criteria {
    text: String,
    /// The text as a key, without the quotes of a header.
    key: String,
    /// The text as a part of a joined key.
    part: String,
    loose: Loose,
    directory: Arc<dyn Directory>,
}

/// Why a search lists a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Hit {
    Exact(Matched),
    Near(Likeness),
}

/// Whether a search can tell if a key belongs to the order that its text names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Clear,
    /// Its name isn't stored, and no reference shows that it is this order.
    Nameless,
    /// It was encrypted with a secret that this gateway lacks.
    Encrypted,
    /// Its name doesn't match, and nothing says which order it belongs to.
    Orderless,
}

fn unquoted(key: &str) -> Option<IdempotencyKey> {
    key.starts_with('"')
        .then(|| IdempotencyKey::from_written(key.as_bytes(), AcceptedKeys::ANY).ok())?
}

// === impl Criteria ===

impl Criteria {
    pub(super) fn new(text: &str, directory: Arc<dyn Directory>) -> Self {
        let key = unquoted(text).map_or_else(|| text.to_owned(), |it| trim(it.as_str()).to_owned());
        let part = key.replace('%', "%25").replace('/', "%2F");
        Self { text: text.to_owned(), key, part, loose: Loose::new(text), directory }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Says so if a payment with this text as a reference would have been stored without it.
    pub(super) fn blind_spot(&self) -> Option<String> {
        const MAX: usize = References::MAX_LENGTH as usize;
        (self.text.len() > MAX).then(|| {
            format!("References of more than {MAX} bytes are not stored, so only keys can match.")
        })
    }

    pub(super) fn judge(&self, entry: &Entry) -> (Verdict, Option<Hit>) {
        let by_id = self.loose.is_id(entry.key).then_some(Likeness::Id);
        if entry.request.is_none() && entry.annex.is_none() {
            return (Verdict::Nameless, by_id.map(Hit::Near));
        }
        let open = |stored| self.directory.client_key(&entry.key, stored);
        let name = entry.request.as_ref().map(|request| open(&request.key));
        let fit = name.iter().flatten().find_map(|name| self.fit(name, entry));
        let references = self.directory.references(entry);
        let matched =
            Matched::of(&self.text, fit, &references, || self.directory.expects_order(entry));
        if matched.as_ref().is_some_and(Matched::counts) {
            return (Verdict::Clear, matched.map(Hit::Exact));
        }
        let is_near = fit.is_none() && name.iter().flatten().any(|it| self.is_near_name(it, entry))
            || references
                .iter()
                .any(|(name, it)| self.loose.resembles(it) && !is_listed_apart(name));
        // The forwarded key is a reference that is never encrypted.
        let stored = entry.annex().references.as_ref().filter(|_| references.len() <= 1);
        let verdict = match name {
            _ if stored.is_some_and(|stored| open(stored).is_none()) => Verdict::Encrypted,
            Some(None) => Verdict::Encrypted,
            // A request without a key has no name to keep.
            None if !entry.key.is_keyless() || entry.target().is_none() => Verdict::Nameless,
            _ if self.directory.lacks_order_reference(entry, &references) => Verdict::Orderless,
            Some(Some(_)) | None => Verdict::Clear,
        };
        let near = by_id.or(is_near.then_some(Likeness::Spelling));
        // Another spelling of the order says more than an equal amount.
        let exact = matched.filter(|it| it.rank != Rank::Apart || near.is_none());
        (verdict, exact.map(Hit::Exact).or(near.map(Hit::Near)))
    }

    fn is_near_name(&self, name: &str, entry: &Entry) -> bool {
        let is_near_part = |(index, part): (usize, &str)| {
            self.loose.resembles(&part.replace("%2F", "/").replace("%25", "%"))
                && !self.directory.is_part_listed_apart(entry, index)
        };
        self.loose.resembles(name)
            || name.contains('/')
                && name.split('/').enumerate().any(is_near_part)
                && self.directory.has_joined_key(entry)
    }

    /// `stored` is the value of a header.
    fn fit(&self, stored: &str, entry: &Entry) -> Option<Fit> {
        let unquoted = unquoted(stored);
        let name = trim(unquoted.as_ref().map_or(stored, IdempotencyKey::as_str));
        if name == self.key || name == self.text {
            return Some(Fit::Whole);
        }
        let parts = name.contains('/').then(|| name.split('/').map(trim))?;
        let fit = if parts.clone().eq(self.key.split('/').map(trim)) {
            Fit::Whole
        } else {
            let mut equal = parts.enumerate().filter(|(_, part)| *part == self.part);
            equal
                .any(|(index, _)| !self.directory.is_part_listed_apart(entry, index))
                .then_some(Fit::Part)?
        };
        self.directory.has_joined_key(entry).then_some(fit)
    }
}
