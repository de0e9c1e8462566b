//! The paths of all nodes, and the order of lock nodes.

use std::fmt::{self, Write};

use oncegate_core::domain::{AttemptId, KeyId};

/// The paths below one root.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    root: String,
}

/// The paths of one key.
#[derive(Clone, Debug)]
pub(super) struct KeyPaths {
    pub(super) key: KeyId,
    /// The container of the key's nodes.
    pub(super) node: String,
    pub(super) record: String,
    pub(super) shard: String,
}

/// The sequence number of a lock node, which is its place in the queue.
///
/// The servers count the nodes created under one parent in 32 bits, and after `i32::MAX` comes
/// `i32::MIN`. So two numbers are compared by their distance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sequence(i32);

/// The text before the sequence number: in our names and Curator's, and in kazoo's.
const MARKS: [&str; 2] = ["lock-", "__lock__"];

// === impl Layout ===

impl Layout {
    pub(super) const SHARDS: usize = 256;
    const SWEEPER: &str = "sweeper-";

    pub(super) fn new(root: &str) -> Self {
        Self { root: root.trim_end_matches('/').to_owned() }
    }

    pub(super) fn root(&self) -> &str {
        &self.root
    }

    pub(super) fn shard(&self, number: usize) -> String {
        below(&self.root, format_args!("{number:02x}"))
    }

    pub(super) fn gateways(&self) -> String {
        format!("{}/gateways", self.root)
    }

    /// The parent of the sessions' announcements, which are named like their heartbeats.
    pub(super) fn announced(&self) -> String {
        format!("{}/announced", self.root)
    }

    /// The parent of all hints about unknown keys.
    pub(super) fn hints(&self) -> String {
        format!("{}/unknown", self.root)
    }

    pub(super) fn hint(&self, key: &KeyId) -> String {
        format!("{}/unknown/{key}", self.root)
    }

    /// The parent of what watched routes have counted.
    pub(super) fn watched(&self) -> String {
        format!("{}/watched", self.root)
    }

    /// Says whether completed records have left ZooKeeper.
    pub(super) fn moved(&self) -> String {
        below(&self.root, "moved")
    }

    /// Exists only within the transaction that announces an erasure.
    pub(super) fn erased(&self) -> String {
        format!("{}/erased", self.root)
    }

    /// Shows whether the ledger has lost data. The parent of all witnesses.
    pub(super) fn history(&self) -> String {
        format!("{}/history", self.root)
    }

    pub(super) fn witness(&self, name: impl fmt::Display) -> String {
        format!("{}/history/{name}", self.root)
    }

    pub(super) fn heartbeat(&self, gateway: &str, session: i64) -> String {
        format!("{}/gateways/{gateway}-{session:x}", self.root)
    }

    /// The prefix of the candidates' nodes in the election of the sweeper.
    pub(super) fn election(&self) -> String {
        format!("{}/gateways/{}", self.root, Self::SWEEPER)
    }

    /// Whether a node belongs to a gateway rather than to a key.
    pub(super) fn is_of_gateways(&self, path: &str) -> bool {
        path.strip_prefix(&self.root)
            .is_some_and(|rest| rest.starts_with("/gateways/") || rest.starts_with("/announced/"))
    }

    pub(super) fn key(&self, key: &KeyId) -> KeyPaths {
        let shard = self.shard(usize::from(key.as_bytes()[0]));
        let node = below(&shard, key);
        KeyPaths { key: *key, record: below(&node, "record"), node, shard }
    }
}

// === impl KeyPaths ===

impl KeyPaths {
    /// The path of a lock node, to which the server appends the sequence number. Curator names its
    /// protected locks in the same way, so both queue for the same lock.
    pub(super) fn lock_prefix(&self, attempt: AttemptId) -> String {
        below(&self.node, shown_prefix(attempt))
    }

    pub(super) fn child(&self, name: &str) -> String {
        below(&self.node, name)
    }
}

/// Like `format!("{parent}/{name}")`, which moves its text up to three times while that grows.
fn below(parent: &str, name: impl fmt::Display) -> String {
    /// The longest name is the id of a key.
    const ROOM: usize = 1 + 64;
    let mut path = String::with_capacity(parent.len() + ROOM);
    write!(path, "{parent}/{name}").expect("a string takes all");
    path
}

/// The name of an attempt's lock node, without the sequence number.
pub(super) fn prefix(attempt: AttemptId) -> String {
    shown_prefix(attempt).to_string()
}

fn shown_prefix(attempt: AttemptId) -> impl fmt::Display {
    fmt::from_fn(move |f| write!(f, "_c_{attempt}-lock-"))
}

/// Finds the lock node of this attempt among the children of a key's node.
pub(super) fn find_own(children: &[String], attempt: AttemptId) -> Option<&str> {
    let prefix = prefix(attempt);
    children.iter().map(String::as_str).find(|name| name.starts_with(&prefix))
}

/// Finds the node right before `own` in the queue.
pub(super) fn predecessor(children: &[String], own: Sequence) -> Option<&str> {
    let before = |name: &str| Sequence::of(name).and_then(|sequence| own.distance_to(sequence));
    let queue = children.iter().filter_map(|name| Some((before(name)?, name.as_str())));
    queue.min_by_key(|(distance, _)| *distance).map(|(_, name)| name)
}

/// Finds the lowest node in the queue, which has the lock.
pub(super) fn first(children: &[String]) -> Option<&str> {
    let is_first = |name: &&str| {
        Sequence::of(name).is_some_and(|sequence| predecessor(children, sequence).is_none())
    };
    children.iter().map(String::as_str).find(is_first)
}

/// How many nodes are in the queue.
pub(super) fn contenders(children: &[String]) -> usize {
    children.iter().filter(|name| Sequence::of(name).is_some()).count()
}

/// The last part of a path.
pub(super) fn name_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

// === impl Sequence ===

impl Sequence {
    /// `None` if the node is not a lock.
    #[expect(clippy::cast_possible_truncation, reason = "places are compared modulo 2^32")]
    pub(super) fn of(name: &str) -> Option<Self> {
        MARKS.iter().find_map(|mark| {
            let (_, digits) = name.rsplit_once(mark)?;
            let number: i64 = digits.parse().ok()?;
            // Ten characters or more. The first may be a sign.
            (digits.len() >= 10).then_some(Self(number as i32))
        })
    }

    /// The place of a candidate in the election of the sweeper.
    #[expect(clippy::cast_possible_truncation, reason = "places are compared modulo 2^32")]
    pub(super) fn of_candidate(name: &str) -> Option<Self> {
        let number: i64 = name.strip_prefix(Layout::SWEEPER)?.parse().ok()?;
        Some(Self(number as i32))
    }

    pub(super) fn is_behind(self, other: Self) -> bool {
        self.distance_to(other).is_some()
    }

    /// How far `other` is before this one, if it is.
    fn distance_to(self, other: Self) -> Option<u32> {
        let distance = self.0.wrapping_sub(other.0);
        u32::try_from(distance).ok().filter(|distance| *distance > 0)
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
