//! Finds out how large the servers' heap is, and what the ledger and the ensemble's other users hold in it.

use std::time::Duration;

use tokio::time::timeout;

use super::{
    Client, Examination, autopurge,
    counters::Nodes,
    heap::Heaps,
    reports::{Reports, Word},
};
use crate::{
    heap::{Size, measure},
    session::ask::{number, value},
};

/// How much longer than `ledger.timeout` the measuring may take.
const MEASURE_TIME: Duration = Duration::from_secs(3);

// === impl Examination ===

impl Examination<'_> {
    /// `None` if the ledger can't be read.
    pub(super) async fn size(&self, client: &Client) -> Option<Size> {
        let time_limit = MEASURE_TIME + self.settings.timeout;
        timeout(time_limit, measure(client, &self.layout)).await.ok()?.ok()
    }

    /// Compares the ledger's `size` with the servers' heap and with their folders.
    pub(super) fn memory(&mut self, reports: &Reports, size: Option<Size>) -> Heaps {
        let reported = reports.read(Word::Envi, max_heap);
        let counted = reports.read(Word::Mntr, Nodes::read);
        let all_nodes = counted.values.into_iter().map(Nodes::heap_bytes).max();
        let own_nodes = size.map(|size| size.nodes);

        let heaps = Heaps {
            setting: self.settings.key_rules.heap(),
            reported: reported.values.into_iter().min(),
            others: all_nodes.zip(own_nodes).map(|(all, own)| all.saturating_sub(own)),
            why_unreported: reported.gap,
            // All servers have the same nodes, so one count is enough.
            why_uncounted: counted.gap.filter(|_| all_nodes.is_none()),
        };
        self.findings.extend(heaps.of_size(size.map(Size::total)));
        let known_nodes = all_nodes.or(own_nodes).unwrap_or_default();
        self.findings.push(autopurge::finding(reports, known_nodes));
        heaps
    }
}

/// Reads the response to `envi`.
fn max_heap(environment: &str) -> Option<u64> {
    let mebibytes = number(value(environment, "os.memory.max=")?.strip_suffix("MB")?)?;
    mebibytes.checked_mul(1 << 20).filter(|bytes| *bytes > 0)
}
