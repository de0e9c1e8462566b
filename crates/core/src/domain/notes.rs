//! The gateway's own notes on a stored response, and what becomes of each.

use std::fmt;

use http::{HeaderName, HeaderValue};

/// What a note is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteKind {
    /// When the API sent the stored `Set-Cookie` lines, in milliseconds since 1970.
    CookiesAt,
    /// The encrypted head.
    Sealed,
    /// Marks the tombstone that an operator has made.
    Erased,
    /// The references of a 5xx. They are added after encryption, and belong to one key id.
    References,
    /// Marks a client's key among orders.
    ClientKey,
    /// The request that may follow a redirect. It may have run, and is only found through this note.
    NextHop,
    /// The operator who resolved the key.
    DecidedBy,
    /// A short text for the API's response to a watched request.
    Watched,
    /// Says nothing, and reaches no client.
    Unused,
}

/// The notes of one response, in their stored order. Most responses have none.
#[derive(Clone, Default)]
pub struct Notes(Box<[Noted]>);

/// One note of a response.
#[derive(Clone)]
pub struct Noted {
    pub kind: NoteKind,
    /// Empty for a mark. `None` if it can't be read.
    pub content: Option<Box<[u8]>>,
    /// How many header lines the response had before it.
    pub place: usize,
    /// What the codec has read, if it would write something else. So a rewrite keeps a damaged note.
    pub original: Option<Box<(HeaderName, HeaderValue)>>,
}

// === impl NoteKind ===

impl NoteKind {
    /// These stay readable when the response is encrypted, and stay when an operator erases it.
    pub(super) const LASTING: [Self; 3] = [Self::ClientKey, Self::NextHop, Self::DecidedBy];

    /// These stay when the body is dropped, in this order.
    pub(super) const OF_TOMBSTONE: [Self; 4] =
        [Self::Sealed, Self::References, Self::ClientKey, Self::NextHop];
}

// === impl Notes ===

impl Notes {
    pub fn all(&self) -> &[Noted] {
        &self.0
    }

    pub fn get(&self, kind: NoteKind) -> Option<&Noted> {
        self.0.iter().find(|note| note.kind == kind)
    }

    /// Also true for a note that can't be read.
    pub fn has(&self, kind: NoteKind) -> bool {
        self.get(kind).is_some()
    }

    pub fn text(&self, kind: NoteKind) -> Option<&str> {
        str::from_utf8(self.get(kind)?.content.as_deref()?).ok()
    }

    /// Adds a note behind the others.
    pub fn push(&mut self, note: Noted) {
        self.0 = std::mem::take(&mut self.0).into_iter().chain([note]).collect();
    }

    /// A note of the same kind is replaced, and leaves its place to the new one.
    pub(super) fn set(&mut self, note: Noted) {
        match self.0.iter_mut().find(|old| old.kind == note.kind) {
            Some(old) => *old = Noted { place: old.place, ..note },
            None => self.push(note),
        }
    }

    pub(super) fn only(&self, stays: impl Fn(NoteKind) -> bool) -> Self {
        self.0.iter().filter(|note| stays(note.kind)).cloned().collect()
    }

    /// About how many bytes they take in a ledger.
    pub fn stored_bytes(&self) -> usize {
        /// For the kind of a note.
        const OVERHEAD: usize = 20;
        let bytes = |note: &Noted| {
            let original = note.original.as_deref();
            OVERHEAD
                + note.content.as_deref().map_or(0, <[u8]>::len)
                + original.map_or(0, |(name, value)| name.as_str().len() + value.len())
        };
        self.0.iter().map(bytes).sum()
    }
}

impl FromIterator<Noted> for Notes {
    fn from_iter<I: IntoIterator<Item = Noted>>(notes: I) -> Self {
        Self(notes.into_iter().collect())
    }
}

impl PartialEq for Notes {
    /// Ignores their order, as that of headers is ignored. An attempt must recognize the response that it has stored.
    fn eq(&self, other: &Self) -> bool {
        let covers = |one: &Self, other: &Self| {
            one.0.iter().all(|note| {
                other.0.iter().any(|it| it.kind == note.kind && it.content == note.content)
            })
        };
        covers(self, other) && covers(other, self)
    }
}

impl Eq for Notes {}

impl fmt::Debug for Notes {
    /// Hides their contents, which can name a person or a payment.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|note| note.kind)).finish()
    }
}
