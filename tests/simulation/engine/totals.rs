//! Sums up the reports of a run, and shows which share of the seeds has reached each branch.

use std::{collections::BTreeMap, fmt::Write, time::Duration};

use super::{
    limits::Limit,
    world::{Count, Report, is_lossy},
};

#[derive(Default)]
pub(super) struct Totals {
    pub(super) seeds: u64,
    lossy_seeds: u64,
    pub(super) simulated: Duration,
    tallies: BTreeMap<(Count, &'static str), Tally>,
    pub(super) failures: Vec<u64>,
}

/// How often one thing has happened, and in how many seeds.
#[derive(Clone, Copy, Default)]
struct Tally {
    times: u64,
    seeds: u64,
    lossy_seeds: u64,
}

#[expect(clippy::cast_precision_loss, reason = "no run has that many seeds")]
fn percent(part: u64, whole: u64) -> f64 {
    100.0 * part as f64 / whole.max(1) as f64
}

// === impl Totals ===

impl Totals {
    pub(super) fn add(&mut self, seed: u64, report: &Report) {
        self.seeds += 1;
        self.lossy_seeds += u64::from(is_lossy(seed));
        self.simulated += report.simulated;
        for (what, times) in &report.counts {
            let tally = self.tallies.entry(*what).or_default();
            tally.times += times;
            tally.seeds += 1;
            tally.lossy_seeds += u64::from(is_lossy(seed));
        }
        if !report.violations.is_empty() {
            self.failures.push(seed);
        }
    }

    pub(super) fn has_reached(&self, name: &str) -> bool {
        self.tally(name).seeds > 0
    }

    pub(super) fn percent_of_lossy_seeds(&self, name: &str) -> f64 {
        percent(self.tally(name).lossy_seeds, self.lossy_seeds)
    }

    /// Has a row for all that has happened, and for each of the `rare` branches and `limits` in any case.
    pub(super) fn table(&self, rare: &[&str], limits: &[&Limit]) -> String {
        let mut table = format!("{:>10} {:>8} {:>8}", "times", "% seeds", "% lossy");
        let mut add_row = |tally: Tally, label: String| {
            let of_all = percent(tally.seeds, self.seeds);
            let of_lossy = percent(tally.lossy_seeds, self.lossy_seeds);
            write!(table, "\n{:>10} {of_all:>8.3} {of_lossy:>8.3}  {label}", tally.times).unwrap();
        };
        for ((kind, name), tally) in &self.tallies {
            if *kind != Count::Excused && !rare.contains(name) {
                add_row(*tally, format!("{kind:?}: {name}"));
            }
        }
        for name in rare {
            if limits.iter().all(|limit| limit.excuse != *name) {
                add_row(self.tally(name), format!("Rare: {name}"));
            }
        }
        for Limit { excuse, page, heading, .. } in limits {
            add_row(self.tally(excuse), format!("Excused: {excuse} (docs/{page}, {heading})"));
        }
        table
    }

    fn tally(&self, name: &str) -> Tally {
        let found = self.tallies.iter().find(|((_, own), _)| *own == name);
        found.map_or_default(|(_, tally)| *tally)
    }
}
