//! Counts the keys, and finds those that are due.
//!
//! A response stays the same until it expires, so it is read once and then remembered. What is
//! remembered is counted, and decides when a key is read again under its lock. It deletes nothing.

use std::{collections::BTreeMap, time::Duration};

use oncegate_core::domain::{KeyId, Timestamp};
use oncegate_ledger::{codec::Stored, lifecycle::expiry::NEVER};

use super::expire::{Due, grace, is_due};
use crate::{
    attempt::stored::Found,
    bulk::{KeyNodes, Keys},
    core::Core,
    paths,
    session::{Session, request_error::RequestError},
};

/// What a pass has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pass {
    pub(crate) in_progress: u64,
    pub(crate) completed: u64,
    pub(crate) unknown: u64,
    pub(crate) bytes: u64,
    pub(crate) deleted: u64,
}

/// The responses that earlier passes have read.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// By shard, each in the order of its tags.
    known: BTreeMap<usize, Vec<Known>>,
    /// The ledger's generation at the last refresh.
    generation: u64,
}

/// What some shards have for the sweeper.
#[derive(Debug, Default)]
pub(super) struct Work {
    pub(super) due: Vec<Due>,
    /// The unknown keys that have not expired, which must have a hint.
    pub(super) unknown: Vec<KeyId>,
    /// What it costs to find and delete them, in reads of a key.
    pub(super) cost: usize,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    /// A part of the key's id. If two keys share it, one may be deleted late.
    tag: u32,
    bytes: u32,
    due_at: Timestamp,
}

/// For one shard, which makes 64 MiB in all. Further keys are read in every pass.
const MAX_KNOWN: usize = 16 * 1024;

/// As many names of a list count as one read of a key.
const NAMES_PER_READ: usize = 8;

/// A pass comes early once this share of the responses is due, and at least this number.
const EARLY_SHARE: usize = 16;
const EARLY_KEYS: usize = 1000;

fn tag(key: &KeyId) -> u32 {
    let [_, _, a, b, c, d, ..] = *key.as_bytes();
    u32::from_be_bytes([a, b, c, d])
}

// === impl Survey ===

impl Survey {
    /// Forgets the responses that may have changed, so that the next pass counts exactly.
    pub(super) fn refresh(&mut self, generation: u64, now: Timestamp) {
        // Any of them may have been released or erased.
        if self.generation != generation {
            *self = Self { generation, ..Self::default() };
        }
        // The key of an expired response can run again.
        let after_grace = now.after(grace());
        for known in self.known.values_mut() {
            known.retain(|it| it.due_at > after_grace);
        }
    }

    /// Adds the keys of `shards` to `seen`, except those that are due.
    pub(super) async fn look(
        &mut self,
        core: &Core,
        session: &Session,
        shards: Vec<(usize, Vec<KeyId>)>,
        seen: &mut Pass,
    ) -> Result<Work, RequestError> {
        let (mut work, mut unread, now) = (Work::default(), Vec::new(), core.time().last_expiry());
        let mut kept = BTreeMap::<usize, Vec<Known>>::new();
        for (shard, keys) in shards {
            let before = self.known.get(&shard).map_or(&[][..], Vec::as_slice);
            let kept = kept.entry(shard).or_default();
            work.cost += keys.len() / NAMES_PER_READ;
            for key in keys {
                match before.binary_search_by_key(&tag(&key), |it| it.tag).map(|at| before[at]) {
                    Ok(known) if known.due_at <= now => work.due.push((key, known.bytes)),
                    Ok(known) => kept.push(known),
                    Err(_) => unread.push(key),
                }
            }
        }
        work.cost += work.due.len() + unread.len();
        // Only the state of an intent, or of a key without a record, depends on its queue.
        let mut open = Vec::new();
        let mut reads = Keys::new(&session.client, &core.layout, &unread)
            .for_heap(core.settings.key_rules.heap());
        while let Some(keys) = reads.next().await? {
            for KeyNodes { key, record, .. } in keys {
                let bytes = record.as_ref().map_or(0, |node| node.stat.data_length.cast_unsigned());
                match record.map(|node| Found::read(&key, node, core)) {
                    Some(Ok(found)) if matches!(found.stored, Stored::Completed(_)) => {
                        if is_due(core, &found) {
                            work.due.push((key, bytes));
                            continue;
                        }
                        let due_at = found.expires_at().map_or(NEVER, |at| at.after(grace()));
                        let shard = kept.entry(usize::from(key.as_bytes()[0])).or_default();
                        shard.push(Known { tag: tag(&key), bytes, due_at });
                    }
                    Some(Ok(_)) | None => open.push(key),
                    Some(Err(_unreadable)) => {}
                }
            }
        }
        for (shard, mut known) in kept {
            seen.completed += known.len() as u64;
            seen.bytes += known.iter().map(|it| u64::from(it.bytes)).sum::<u64>();
            known.truncate(MAX_KNOWN);
            known.sort_unstable_by_key(|it| it.tag);
            known.shrink_to_fit();
            self.known.insert(shard, known);
        }
        let mut reads = Keys::new(&session.client, &core.layout, &open).with_children();
        while let Some(keys) = reads.next().await? {
            for nodes in keys {
                work.due.extend(look_at_open(core, nodes, seen, &mut work.unknown));
            }
        }
        Ok(work)
    }

    /// How long it is from `now` until enough is due for a pass. At most `longest`.
    pub(super) fn pause(&self, now: Timestamp, longest: Duration) -> Duration {
        let (mut all, mut due) = (0, BTreeMap::<u64, usize>::new());
        for known in self.known.values().flatten() {
            all += 1;
            let left = known.due_at.since(now);
            if left < longest {
                *due.entry(left.as_secs()).or_default() += 1;
            }
        }
        let mut missing = EARLY_KEYS.max(all / EARLY_SHARE);
        for (second, keys) in due {
            missing = missing.saturating_sub(keys);
            if missing == 0 {
                return Duration::from_secs(second);
            }
        }
        longest
    }
}

/// Counts a key that had no response, or returns it if it is due. Adds it to `unknown` if it needs a hint.
fn look_at_open(
    core: &Core,
    nodes: KeyNodes,
    seen: &mut Pass,
    unknown: &mut Vec<KeyId>,
) -> Option<Due> {
    let KeyNodes { key, children, record } = nodes;
    let children = children?;
    let Some(node) = record else { return children.is_empty().then_some((key, 0)) };
    let bytes = node.stat.data_length.cast_unsigned();
    let found = Found::read(&key, node, core).ok()?;
    match &found.stored {
        Stored::Intent { intent, .. }
            if paths::find_own(&children, intent.attempt_id).is_some() =>
        {
            seen.in_progress += 1;
        }
        _ if is_due(core, &found) => return Some((key, bytes)),
        Stored::Intent { .. } => {
            seen.unknown += 1;
            if !found.is_expired {
                unknown.push(key);
            }
        }
        Stored::Completed(_) => seen.completed += 1,
    }
    seen.bytes += u64::from(bytes);
    None
}
