//! What can happen to one call, and how a test chooses that call.

use std::fmt;

use bytes::Bytes;

use crate::store::{Batch, Change, Expect, Range, Scan, rows};

/// What happens to one call, on a flaky path or in a trap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    LostRequest,
    LostReply,
    /// The sender gets an error at once, and the server gets the batch later.
    Late,
    SlowRequest,
    SlowReply,
    /// Another transaction has the keys.
    Busy,
    /// The server handles the call, but the sender gets neither a reply nor an error.
    NoReply,
}

/// A call, as a trap sees it.
#[derive(Debug)]
pub struct Call {
    pub process: usize,
    pub is_about_key: bool,
    pub is_write: bool,
    /// What it does, without ids or versions.
    pub text: String,
}

/// What a connection is about to send.
#[derive(Clone, Copy)]
pub(super) enum Sent<'a> {
    Batch(&'a Batch),
    Read(&'a [Bytes]),
    Scan(&'a Scan),
    Other(&'static str),
}

pub(super) struct Trap(pub(super) Choose);

/// Returns what happens to a call. `None` lets it pass.
type Choose = Box<dyn FnMut(Call) -> Option<Mishap> + Send>;

// === impl Trap ===

impl Trap {
    pub(super) fn choose(&mut self, process: usize, sent: Sent<'_>) -> Option<Mishap> {
        let (is_about_key, text) = sent.describe();
        self.0(Call { process, is_about_key, is_write: matches!(sent, Sent::Batch(_)), text })
    }
}

// === impl Sent ===

impl Sent<'_> {
    /// Returns whether the call is about a key, and what it does.
    fn describe(self) -> (bool, String) {
        let is_key = |name: &[u8]| rows::key_of(name).is_some();
        match self {
            Self::Batch(batch) => {
                let keys = batch.changes.iter().filter(|change| is_key(&change.name));
                let changes: Vec<_> = keys.map(describe_change).collect();
                (!changes.is_empty(), format!("write {changes:?}"))
            }
            Self::Read(names) => {
                let kinds: String = names.iter().map(|name| char::from(name[0])).collect();
                (names.iter().any(|name| is_key(name)), format!("read the rows {kinds:?}"))
            }
            Self::Scan(Scan { range: Range::Ranks { from: (..0, _), .. }, .. }) => {
                (true, "scan the intents".to_owned())
            }
            Self::Scan(_) => (false, "scan".to_owned()),
            Self::Other(name) => (false, name.to_owned()),
        }
    }
}

/// Names what a key has before and after the change.
fn describe_change(change: &Change) -> (&'static str, &'static str) {
    let kind = |rank: i64| if rank < 0 { "intent" } else { "record" };
    let before = match change.expect {
        Expect::Version { rank, .. } | Expect::Any { rank } => kind(rank),
        Expect::Absent => "nothing",
        Expect::Nothing => "only a read",
    };
    (before, change.put.as_ref().map_or("nothing", |(rank, _)| kind(*rank)))
}

impl fmt::Debug for Trap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trap")
    }
}
