//! Compares the ledger's size and its forecast with the servers' heap.

#![expect(clippy::cast_precision_loss, reason = "these numbers are estimates")]

use oncegate_ledger::{
    Finding,
    forecast::{Capacity, Forecast, NEARLY_FULL},
};

use crate::heap::{KEY_OVERHEAD, MARGIN, capacity};

/// Half of the heap that Kafka gives ZooKeeper.
const LARGE: u64 = 256 << 20;

const SUBJECT: &str = "heap";

const WRITE_IT: &str = "write `ledger.zookeeper.heap`, or the servers can run out of memory";

/// What is known about the heap, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Heaps {
    pub(super) setting: Option<u64>,
    /// The smallest that a server reports.
    pub(super) reported: Option<u64>,
}

// === impl Heaps ===

impl Heaps {
    /// The server's heap, if the setting is above it. Java can report an eighth less than its `-Xmx`.
    fn below_setting(self) -> Option<u64> {
        self.reported.filter(|reported| self.setting.is_some_and(|it| it / 8 * 7 > *reported))
    }

    fn room(self) -> Option<u64> {
        self.below_setting().or(self.setting).or(self.reported).map(capacity)
    }

    /// `size` is `None` if it could not be read. A small ledger without the setting gets no finding.
    pub(super) fn of_size(self, size: Option<u64>) -> Option<Finding> {
        let warn = |detail: String| Some(Finding::warn(SUBJECT, detail));
        if let Some(reported) = self.below_setting() {
            return warn(format!(
                "a server has only {} MiB, so it can run out of memory before new keys are \
                 refused; lower `ledger.zookeeper.heap`",
                reported >> 20
            ));
        }
        let Some(size) = size else {
            return self.setting.and_then(|_| warn("the ledger's size could not be read".into()));
        };
        let takes = format!("the ledger takes about {} MiB", size.div_ceil(1 << 20));
        let Some(room) = self.room() else {
            return warn(format!("{takes} of an unknown heap; {WRITE_IT}"))
                .filter(|_| size > LARGE);
        };
        let found =
            format!("{takes}, and two thirds of the heap are {} MiB", room.div_ceil(1 << 20));
        match (size as f64 > room as f64 * NEARLY_FULL, self.setting) {
            (true, Some(_)) => warn(format!(
                "{found}; new keys {} 503, so give the servers a larger heap and then raise \
                 `ledger.zookeeper.heap`, or add a record store",
                if size >= room { "get" } else { "may soon get" }
            )),
            (true, None) => warn(format!("{found}; {WRITE_IT}")),
            (false, setting) => setting.map(|_| Finding::ok(SUBJECT, found)),
        }
    }

    pub(super) fn of_forecast(self, found: Forecast) -> Finding {
        let (found, bytes) = (Forecast { keys: found.keys * MARGIN, ..found }, self.room());
        let name = if bytes.is_some() { "the heap" } else { "two thirds of the heap" };
        let finding = found.finding(KEY_OVERHEAD, Capacity { name, bytes });
        if bytes.is_none() && found.bytes(KEY_OVERHEAD) > LARGE as f64 {
            return Finding::warn(finding.subject, format!("{}, and {WRITE_IT}", finding.detail));
        }
        finding
    }
}

#[cfg(test)]
mod tests {
    use oncegate_ledger::Severity::{Ok, Warn};

    use super::*;

    #[test]
    fn a_large_ledger_is_only_ok_beside_a_known_heap() {
        for (setting, reported, size, of_size, of_forecast) in [
            (None, None, 200, None, Ok),
            (None, None, 300, Some(Warn), Warn),
            (None, Some(4096), 300, None, Ok),
            (None, Some(512), 300, Some(Warn), Warn),
            (Some(512), Some(455), 200, Some(Ok), Ok),
            (Some(512), None, 300, Some(Warn), Warn),
            (Some(4096), Some(512), 1, Some(Warn), Ok),
        ] {
            let [setting, reported] = [setting, reported].map(|it| it.map(|it: u64| it << 20));
            let (heaps, size) = (Heaps { setting, reported }, size << 20);
            let keys = size as f64 / 1000.0;
            let forecast = Forecast { keys_per_second: 1.0, keys, bytes_per_key: 150.0 };
            assert_eq!(heaps.of_size(Some(size)).map(|it| it.severity), of_size, "{size}");
            assert_eq!(heaps.of_forecast(forecast).severity, of_forecast, "{size}");
        }
    }
}
