//! Reads of many nodes in one request, and how many of them a session may ask for at once.
//!
//! Nothing limits the size of a reply, and heartbeats and payments wait behind it. So a session has only one
//! batch of such reads in flight, which is called a *round*. The size and the duration of the last reply
//! decide how many keys the next round has.

use std::time::Duration;

use tokio::{
    sync::{Mutex, MutexGuard},
    time::Instant,
};
use zookeeper_client::{Error, MultiReadResult, Stat};

use super::limits::MIN_BYTES;

/// What a node holds.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) data: Vec<u8>,
    pub(crate) stat: Stat,
}

/// What to read of the node at a path.
#[derive(Clone, Debug)]
pub(crate) enum Read {
    Data(String),
    Children(String),
}

/// The result of a [`Read`].
#[derive(Debug)]
pub(crate) enum Content {
    Node(Node),
    Names(Vec<String>),
    Missing,
}

/// How many keys the next round of a session may have.
#[derive(Debug)]
pub(crate) struct Rounds(Mutex<usize>);

/// The right to send a round.
pub(crate) struct Turn<'a> {
    keys: MutexGuard<'a, usize>,
    since: Instant,
}

pub(crate) const FIRST_KEYS: usize = 32;
const MAX_KEYS: usize = 512;

/// The most bytes that the replies of one round should have. The next constant limits their time.
pub(crate) const MAX_ROUND_BYTES: usize = 2 << 20;
const MAX_ROUND_TIME: Duration = Duration::from_millis(250);

/// Splits `reads` into requests that every ensemble accepts.
pub(super) fn requests(reads: &[Read]) -> impl Iterator<Item = &[Read]> {
    // The header and the lengths.
    const OVERHEAD: usize = 16;
    let length = |(Read::Data(path) | Read::Children(path)): &Read| path.len();
    let longest = reads.iter().map(length).max().unwrap_or_default();
    reads.chunks((MIN_BYTES / (longest + OVERHEAD)).max(1))
}

// === impl Content ===

impl Content {
    pub(super) fn of(result: MultiReadResult) -> Result<Self, Error> {
        match result {
            MultiReadResult::Data { data, stat } => Ok(Self::Node(Node { data, stat })),
            MultiReadResult::Children { children } => Ok(Self::Names(children)),
            MultiReadResult::Error { err: Error::NoNode } => Ok(Self::Missing),
            MultiReadResult::Error { err } => Err(err),
            _ => Err(Error::UnexpectedError("a read has an unknown result".to_owned())),
        }
    }

    pub(crate) fn into_node(self) -> Option<Node> {
        if let Self::Node(node) = self { Some(node) } else { None }
    }

    pub(crate) fn into_names(self) -> Option<Vec<String>> {
        if let Self::Names(names) = self { Some(names) } else { None }
    }

    fn size(&self) -> usize {
        match self {
            Self::Node(node) => node.data.len(),
            Self::Names(names) => names.iter().map(String::len).sum(),
            Self::Missing => 0,
        }
    }
}

// === impl Rounds ===

impl Rounds {
    pub(super) fn new() -> Self {
        Self(Mutex::new(FIRST_KEYS))
    }

    pub(crate) async fn turn(&self) -> Turn<'_> {
        let keys = self.0.lock().await;
        Turn { keys, since: Instant::now() }
    }
}

// === impl Turn ===

impl Turn<'_> {
    pub(crate) fn keys(&self) -> usize {
        *self.keys
    }

    /// Sets the size of the next round from the `reply` for this number of `keys`. Returns how many
    /// such keys fit a round.
    pub(crate) fn adapt(&mut self, keys: usize, reply: Option<&[Content]>) -> usize {
        let bytes: usize = reply.unwrap_or_default().iter().map(Content::size).sum();
        let fitting = (MAX_ROUND_BYTES * keys / bytes.max(1)).clamp(1, MAX_KEYS);
        let is_slow = reply.is_none() || self.since.elapsed() > MAX_ROUND_TIME;
        let wanted = if is_slow {
            (*self.keys / 2).max(FIRST_KEYS).min(*self.keys)
        } else {
            (2 * keys).max(*self.keys)
        };
        *self.keys = wanted.min(fitting);
        fitting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn sizes(rounds: &Rounds, bytes: usize, time: Duration) -> [usize; 6] {
        let mut sizes = [0; 6];
        for size in &mut sizes {
            let mut turn = rounds.turn().await;
            *size = turn.keys();
            tokio::time::sleep(time).await;
            turn.adapt(*size, Some(&[Content::Names(vec!["x".repeat(*size * bytes)])]));
        }
        sizes
    }

    #[tokio::test(start_paused = true)]
    async fn rounds_grow_until_their_replies_are_large_or_slow() {
        let rounds = Rounds::new();
        assert_eq!(sizes(&rounds, 3000, Duration::ZERO).await, [32, 64, 128, 256, 512, 512]);
        assert_eq!(sizes(&rounds, 3000, 2 * MAX_ROUND_TIME).await, [512, 256, 128, 64, 32, 32]);
        assert_eq!(sizes(&rounds, 512 << 10, Duration::ZERO).await, [32, 4, 4, 4, 4, 4]);
    }
}
