//! Estimates how long an election pauses writes once the ledger is full, and checks that `initLimit` allows it.
//!
//! A new leader writes a snapshot of all nodes before it accepts a follower. A follower waits for `initLimit`
//! ticks. It then gives up, and the next leader writes another snapshot.

#![expect(clippy::cast_precision_loss, reason = "these numbers are estimates")]

#[cfg(test)]
mod tests;

use std::time::Duration;

use oncegate_ledger::Finding;

use super::{
    counters::{Nodes, snapshot_time},
    heap::Heaps,
    reports::{Reports, Seen, Word},
    ticks::Ticks,
};
use crate::heap::{Size, USUAL_RECORD_BYTES, keys_that_fit};

const SUBJECT: &str = "election";

/// The limit must be this many times as long as a snapshot.
const SAFETY_FACTOR: f64 = 3.0;

/// The length of the paths of a key's two nodes, with a short root.
const KEY_PATH_BYTES: u64 = 160;

/// Fewer keys are probably tests, whose size says nothing about that of real responses.
const MIN_SAMPLE_KEYS: u64 = 100;

/// An idle server with a fast disk.
const FAST: Speed = Speed { nodes_per_second: 1_000_000.0, bytes_per_second: 1_000_000_000.0 };

/// A slow core, and an ordinary cloud disk.
const SLOW: Speed = Speed { nodes_per_second: 200_000.0, bytes_per_second: 125_000_000.0 };

/// The most that the votes and the reconnections usually add to the snapshot.
const VOTING_SECONDS: f64 = 2.0;

/// The settings that matter for an election, and that no server reports. Without the last two, a follower
/// tries a new leader for only 0.4 s. So the higher `initLimit` is, the more they matter.
const UNSEEN: &str = "a long transaction log adds to the pause, so check that each server has \
    txnLogSizeLimitInKb, which doctor can't see; also check for leader.maxTimeToWaitForEpoch=2000 \
    and leaderConnectDelayDuringRetryMs=1000, or a new leader that is a moment late stops all \
    writes for the whole initLimit";

/// How many settings [`UNSEEN`] names.
const UNSEEN_SETTINGS: usize = 3;

/// How fast a server writes a snapshot.
struct Speed {
    nodes_per_second: f64,
    bytes_per_second: f64,
}

/// What decides how large the ledger can become.
pub(super) struct Ledger<'a> {
    /// `None` if it could not be read.
    pub(super) size: Option<Size>,
    pub(super) heaps: &'a Heaps,
    /// The most responses that wait for a record store, if they move to one.
    pub(super) max_waiting: Option<u32>,
}

/// How long a follower waits for a new leader.
#[derive(Clone, Copy)]
struct Limit {
    ticks: u32,
    tick: Duration,
}

pub(super) fn of_single_server() -> Finding {
    Finding::ok(SUBJECT, "a single server has no elections")
}

/// Never fails, because the ensemble works until its leader dies.
pub(super) fn finding(ledger: &Ledger<'_>, reports: &Reports) -> Finding {
    let Some(full_keys) = ledger.full_keys() else {
        let reason = ledger.heaps.why_unreported.as_deref().unwrap_or("no server reports its heap");
        let detail = format!(
            "the pause of an election can't be estimated, because the size of a full ledger is \
             unknown: write `ledger.zookeeper.heap`; {reason}"
        );
        return Finding::warn(SUBJECT, detail);
    };
    let counted = reports.read(Word::Mntr, Nodes::read).values;
    let present = counted.into_iter().max_by_key(|nodes| nodes.snapshot_bytes());
    let nodes = present
        .unwrap_or_else(|| ledger.nodes_of(ledger.keys()))
        .plus(ledger.nodes_of(full_keys.saturating_sub(ledger.keys())));

    // The size of that snapshot is unknown, so a quick one proves nothing.
    let measured = reports.read(Word::Mntr, snapshot_time).values.into_iter().max();
    let measured = measured.unwrap_or_default().as_secs_f64();
    let slowest = SLOW.seconds(nodes).max(measured);

    let mut parts = vec![format!(
        "with a full ledger, each new leader pauses all writes for {:.0} to {:.0} s, while it writes \
         a snapshot of {} MB",
        FAST.seconds(nodes).floor(),
        (slowest + VOTING_SECONDS).ceil(),
        nodes.snapshot_bytes().div_ceil(1_000_000)
    )];
    if measured > SLOW.seconds(nodes) && measured >= 1.0 {
        parts.push(format!("a real snapshot has already taken {measured:.0} s"));
    }
    let limits = reports.read(Word::Conf, Limit::read);
    let doubts = doubts(&limits, slowest * SAFETY_FACTOR, ledger.heaps);
    let is_ok = doubts.is_empty();
    parts.extend(doubts);
    if let Some(limit) = Limit::shortest(&limits).filter(|_| is_ok) {
        let Limit { ticks, .. } = limit;
        parts.push(format!("initLimit={ticks} allows {:.0} s, which is enough", limit.seconds()));
    }
    parts.push(UNSEEN.to_owned());
    let detail = parts.join("; ");
    let finding = if is_ok { Finding::ok(SUBJECT, detail) } else { Finding::warn(SUBJECT, detail) };
    finding.with_unseen_settings(UNSEEN_SETTINGS + usize::from(limits.gap.is_some()))
}

/// Lists the reasons why an election may not end.
fn doubts(limits: &Seen<Limit>, needed_seconds: f64, heaps: &Heaps) -> Vec<String> {
    let mut doubts = Vec::new();
    if let Some(limit) = Limit::shortest(limits).filter(|it| it.seconds() < needed_seconds) {
        doubts.push(format!(
            "initLimit={} allows only {:.0} s, so elections may repeat without end: set initLimit \
             to at least {:.0} on each server, or keep fewer keys in ZooKeeper",
            limit.ticks,
            limit.seconds(),
            (needed_seconds / limit.tick.as_secs_f64()).ceil()
        ));
    }
    if let Some(gap) = &limits.gap {
        doubts.push(format!(
            "initLimit times tickTime must be at least {:.0} s, and was not seen, because {gap}",
            needed_seconds.ceil()
        ));
    }
    if let Some(gap) = &heaps.why_uncounted {
        doubts.push(format!("the nodes of other applications were not counted, because {gap}"));
    }
    doubts
}

// === impl Ledger ===

impl Ledger<'_> {
    fn keys(&self) -> u64 {
        self.size.map_or(0, |size| size.keys)
    }

    fn record_bytes(&self) -> u64 {
        let sampled = self.size.filter(|size| size.keys >= MIN_SAMPLE_KEYS);
        sampled.map_or(USUAL_RECORD_BYTES, |size| size.record_bytes)
    }

    /// `None` if no known limit stops the ledger.
    fn full_keys(&self) -> Option<u64> {
        let heap = self.heaps.setting.or(self.heaps.reported);
        let fitting = heap.map(|heap| keys_that_fit(heap, self.record_bytes()));
        [fitting, self.max_waiting.map(u64::from)].into_iter().flatten().min()
    }

    fn nodes_of(&self, keys: u64) -> Nodes {
        Nodes {
            count: keys.saturating_mul(2),
            bytes: keys.saturating_mul(KEY_PATH_BYTES + self.record_bytes()),
        }
    }
}

// === impl Speed ===

impl Speed {
    fn seconds(&self, nodes: Nodes) -> f64 {
        nodes.count as f64 / self.nodes_per_second
            + nodes.snapshot_bytes() as f64 / self.bytes_per_second
    }
}

// === impl Limit ===

impl Limit {
    fn read(configuration: &str) -> Option<Self> {
        let Ticks { tick, init_limit, .. } = Ticks::read(configuration)?;
        Some(Self { ticks: init_limit?, tick })
    }

    /// Any server can become the only follower.
    fn shortest(limits: &Seen<Self>) -> Option<Self> {
        limits.values.iter().copied().min_by_key(|limit| limit.tick.saturating_mul(limit.ticks))
    }

    fn seconds(self) -> f64 {
        self.tick.as_secs_f64() * f64::from(self.ticks)
    }
}
