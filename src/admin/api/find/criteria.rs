//! Compares the names and references of keys with the text of a search.

use std::sync::Arc;

use oncegate_core::domain::{IdempotencyKey, KeyRules, Note, References};
use oncegate_ledger::Entry;

use super::near::{Likeness, Loose};
use crate::admin::{Directory, is_amount};

pub(super) struct Criteria {
    text: String,
    /// The text as a key, without the quotes of a header.
    key: String,
    /// The text as a part of a joined key.
    part: String,
    loose: Loose,
    directory: Arc<dyn Directory>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Match,
    Other,
    /// Its name isn't stored, and no reference matches.
    Nameless,
    /// It was encrypted with a secret that this gateway lacks.
    Encrypted,
    /// Its name doesn't match, and nothing says which order it belongs to.
    Orderless,
}

/// What a key counts as in `paid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Paid {
    Success,
    /// A form gets one after a payment, but also after a refusal.
    Redirect,
}

/// Ignores the white space that orders ignore.
pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}')
}

/// Whether the key has the last response of its request, and that can follow a payment.
/// The event of a webhook is no payment.
pub(super) fn paid(entry: &Entry, directory: &dyn Directory) -> Option<Paid> {
    let paid = match entry.answer.as_ref()?.status.as_u16() {
        200..=299 => Paid::Success,
        302 | 303 => Paid::Redirect,
        _ => return None,
    };
    (!entry.notes().has(Note::NextHop) && !directory.is_event(entry)).then_some(paid)
}

fn unquoted(key: &str) -> Option<IdempotencyKey> {
    key.starts_with('"')
        .then(|| IdempotencyKey::from_written(key.as_bytes(), KeyRules::ANY).ok())?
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

    /// Also says why a key that doesn't match is near the text.
    pub(super) fn judge(&self, entry: &Entry) -> (Verdict, Option<Likeness>) {
        let by_id = self.loose.is_id(entry.key).then_some(Likeness::Id);
        let Some(request) = &entry.request else { return (Verdict::Nameless, by_id) };
        let open = |stored| self.directory.client_key(&entry.key, stored);
        let name = request.line().map(|(.., stored)| open(stored));
        if name.iter().flatten().any(|name| self.is_name(name, entry)) {
            return (Verdict::Match, None);
        }
        let references = self.directory.references(entry);
        if references.iter().any(|(_, value)| trim(value) == self.text) {
            return (Verdict::Match, None);
        }
        let is_near = name.iter().flatten().any(|name| self.is_near_name(name, entry))
            || references.iter().any(|(name, it)| self.loose.resembles(it) && !is_amount(name));
        // The forwarded key is a reference that is never encrypted.
        let annex = (references.len() <= 1).then(|| entry.annex());
        let stored = annex.as_ref().and_then(|annex| annex.references.as_ref());
        let verdict = match name {
            _ if stored.is_some_and(|stored| open(stored).is_none()) => Verdict::Encrypted,
            Some(None) => Verdict::Encrypted,
            // A request without a key has no name to keep.
            None if !entry.key.is_keyless() || request.target().is_none() => Verdict::Nameless,
            _ if self.directory.lacks_order_reference(entry, &references) => Verdict::Orderless,
            Some(Some(_)) | None => Verdict::Other,
        };
        (verdict, by_id.or(is_near.then_some(Likeness::Spelling)))
    }

    fn is_near_name(&self, name: &str, entry: &Entry) -> bool {
        let is_near_part =
            |part: &str| self.loose.resembles(&part.replace("%2F", "/").replace("%25", "%"));
        self.loose.resembles(name)
            || name.contains('/')
                && name.split('/').any(is_near_part)
                && self.directory.has_joined_key(entry)
    }

    /// `stored` is the value of a header.
    fn is_name(&self, stored: &str, entry: &Entry) -> bool {
        let unquoted = unquoted(stored);
        let name = trim(unquoted.as_ref().map_or(stored, IdempotencyKey::as_str));
        if name == self.key || name == self.text {
            return true;
        }
        let parts = name.split('/').map(trim);
        name.contains('/')
            && (parts.clone().any(|part| part == self.part)
                || parts.eq(self.key.split('/').map(trim)))
            && self.directory.has_joined_key(entry)
    }
}
