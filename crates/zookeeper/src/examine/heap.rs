//! Compares the ledger's size and its forecast with the servers' heap.

#![expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "these numbers are estimates, and none is negative"
)]

use oncegate_ledger::{
    Finding, Severity,
    forecast::{Capacity, Forecast, NEARLY_FULL},
};

use crate::heap::{KEY_OVERHEAD, MARGIN, cache::CACHED_RECORDS, capacity};

/// Half of the heap that Kafka gives ZooKeeper.
const LARGE: u64 = 256 << 20;

const SUBJECT: &str = "heap";

const WRITE_IT: &str = "write `ledger.zookeeper.heap`, or the servers can run out of memory";

/// What is known about the heap, in bytes.
#[derive(Default)]
pub(super) struct Heaps {
    pub(super) setting: Option<u64>,
    /// The smallest that a server reports.
    pub(super) reported: Option<u64>,
    /// What the nodes outside this ledger take, such as those of other applications and ledgers.
    pub(super) others: Option<u64>,
    /// Why a server's heap is unknown, if one is.
    pub(super) why_unreported: Option<String>,
    /// Why no server has counted its nodes, if none has.
    pub(super) why_uncounted: Option<String>,
}

// === impl Heaps ===

impl Heaps {
    /// The reported heap, less what others are known to hold.
    fn available(&self) -> Option<u64> {
        Some(self.reported?.saturating_sub(self.others.unwrap_or_default()))
    }

    /// The available heap, if the setting is above it. Java can report an eighth less than its `-Xmx`.
    fn below_setting(&self) -> Option<u64> {
        self.available().filter(|available| self.setting.is_some_and(|it| it / 8 * 7 > *available))
    }

    fn room(&self) -> Option<u64> {
        self.below_setting().or(self.setting).or(self.available()).map(capacity)
    }

    /// Says that a server has less heap than the setting promises, if that is known.
    fn shortage(&self) -> Option<String> {
        let available_mib = self.below_setting()? >> 20;
        let others_mib = self.others.unwrap_or_default() >> 20;
        let found = if others_mib == 0 {
            format!("a server has only {available_mib} MiB")
        } else {
            format!(
                "other users of the ensemble hold about {others_mib} MiB, and leave a server only \
                 {available_mib} MiB"
            )
        };
        Some(format!(
            "{found}, so it can run out of memory before new keys are refused; lower \
             `ledger.zookeeper.heap`, or give the servers a larger heap"
        ))
    }

    /// Says why the setting may be too high, although no shortage is known.
    fn doubt(&self) -> Option<String> {
        if let Some(gap) = &self.why_unreported {
            let others = match self.others.unwrap_or_default() >> 20 {
                0 => String::new(),
                mebibytes => format!("other users of the ensemble hold about {mebibytes} MiB; "),
            };
            return Some(format!(
                "{others}a server may have less heap than `ledger.zookeeper.heap` and run out of \
                 memory; its heap was not seen, because {gap}"
            ));
        }
        let gap = self.why_uncounted.as_ref()?;
        Some(format!(
            "what other users of the ensemble hold could not be subtracted, because {gap}"
        ))
    }

    /// `size` is `None` if it could not be read. A small ledger without the setting gets no finding.
    pub(super) fn of_size(&self, size: Option<u64>) -> Option<Finding> {
        let warn = |detail: String| Some(Finding::warn(SUBJECT, detail));
        if let Some(shortage) = self.shortage() {
            return warn(shortage);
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
            (false, Some(_)) => match self.doubt() {
                Some(doubt) => warn(format!("{found}; {doubt}")),
                None => Some(Finding::ok(SUBJECT, found)),
            },
            (false, None) => None,
        }
    }

    pub(super) fn of_forecast(&self, found: Forecast) -> Finding {
        let cached_bytes = found.keys.min(f64::from(CACHED_RECORDS)) * found.bytes_per_key;
        let bytes = self.room().map(|room| room.saturating_sub(cached_bytes as u64));
        let found = Forecast { keys: found.keys * MARGIN, ..found };
        let name = if bytes.is_none() {
            "two thirds of the heap"
        } else if self.setting.is_none() && self.others.is_none() {
            "the heap, if it has no other users,"
        } else {
            "the heap"
        };
        let finding = found.finding(KEY_OVERHEAD, Capacity { name, bytes });
        if bytes.is_none() && found.bytes(KEY_OVERHEAD) > LARGE as f64 {
            let detail = format!("{}, and {WRITE_IT}", finding.detail);
            return Finding { severity: Severity::Warn, detail, ..finding };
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
            let heaps = Heaps { setting, reported, others: Some(0), ..Heaps::default() };
            let size = size << 20;
            let keys = size as f64 / 1000.0;
            let forecast = Forecast { keys_per_second: 1.0, keys, bytes_per_key: 150.0 };
            assert_eq!(heaps.of_size(Some(size)).map(|it| it.severity), of_size, "{size}");
            assert_eq!(heaps.of_forecast(forecast).severity, of_forecast, "{size}");
        }
    }

    #[test]
    fn what_others_hold_is_subtracted_or_said_to_be_unknown() {
        for (setting, reported, others, severity, words) in [
            (512, Some(512), Some(256), Warn, "hold about 256 MiB, and leave a server only 256"),
            (256, Some(512), Some(256), Ok, "two thirds of the heap are 171 MiB"),
            (512, Some(512), None, Warn, "add mntr"),
            (512, None, Some(256), Warn, "add envi"),
            (512, None, Some(0), Warn, "its heap was not seen"),
        ] {
            let bytes = |mebibytes: u64| mebibytes << 20;
            let heaps = Heaps {
                setting: Some(bytes(setting)),
                reported: reported.map(bytes),
                others: others.map(bytes),
                why_unreported: reported.is_none().then(|| "add envi".to_owned()),
                why_uncounted: others.is_none().then(|| "add mntr".to_owned()),
            };
            let found = heaps.of_size(Some(bytes(1))).unwrap();
            assert!(found.severity == severity && found.detail.contains(words), "{found:?}");
        }
    }
}
