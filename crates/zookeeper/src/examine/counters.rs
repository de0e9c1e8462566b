//! Reads a server's response to `mntr`.

use std::time::Duration;

use crate::session::ask::number;

/// What a node takes in a server's heap besides its path and its value, in bytes.
const HEAP_OVERHEAD: u64 = 350;

/// What it takes in a snapshot besides those: its metadata, and the lengths of both.
const SNAPSHOT_OVERHEAD: u64 = 76;

/// Some of a server's nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Nodes {
    pub(super) count: u64,
    /// The total length of their paths and values.
    pub(super) bytes: u64,
}

// === impl Nodes ===

impl Nodes {
    /// Reads all nodes of the server.
    pub(super) fn read(counters: &str) -> Option<Self> {
        // Even an empty server has a few nodes.
        let count = counter(counters, "znode_count").filter(|count| *count > 0)?;
        Some(Self { count, bytes: counter(counters, "approximate_data_size")? })
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            count: self.count.saturating_add(other.count),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    pub(super) fn heap_bytes(self) -> u64 {
        self.bytes.saturating_add(self.count.saturating_mul(HEAP_OVERHEAD))
    }

    pub(super) fn snapshot_bytes(self) -> u64 {
        self.bytes.saturating_add(self.count.saturating_mul(SNAPSHOT_OVERHEAD))
    }
}

/// The time of the server's slowest snapshot since its start. With ZooKeeper's Prometheus exporter, a server
/// reports no maximum, so this is the mean.
pub(super) fn snapshot_time(counters: &str) -> Option<Duration> {
    let mean = || {
        counter(counters, "snapshottime_sum")?.checked_div(counter(counters, "snapshottime_count")?)
    };
    counter(counters, "max_snapshottime").or_else(mean).map(Duration::from_millis)
}

/// A line has the server's prefix, the counter's name, a tab and the number.
fn counter(counters: &str, name: &str) -> Option<u64> {
    let mut lines = counters.lines().filter_map(|line| line.split_once('_')?.1.split_once('\t'));
    let (_, text) = lines.find(|(own_name, _)| *own_name == name)?;
    number(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nodes_of_a_server_count_with_their_overhead() {
        let counters = "zk_version\t3.9.6\nzk_znode_count\t10\nzk_approximate_data_size\t500\n";
        assert_eq!(Nodes::read(counters).map(Nodes::heap_bytes), Some(4000));
        let refusal = "mntr is not executed because it is not in the whitelist.\n";
        assert_eq!(Nodes::read(refusal), None);
    }

    #[test]
    fn the_counters_of_the_prometheus_exporter_are_read() {
        let counters = "zk_znode_count\t56.0\nzk_approximate_data_size\t4.5000694E7\n\
                        zk_snapshottime{quantile=\"0.5\"}\tNaN\nzk_snapshottime_count\t2.0\n\
                        zk_snapshottime_sum\t9000.0\n";
        assert_eq!(Nodes::read(counters), Some(Nodes { count: 56, bytes: 45_000_694 }));
        assert_eq!(snapshot_time(counters), Some(Duration::from_millis(4500)));
        assert_eq!(snapshot_time(&counters.replace("\t2.0", "\t0.0")), None);
    }
}
