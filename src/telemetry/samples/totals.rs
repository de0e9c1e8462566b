//! Reads the totals that samples need from the text of `/metrics`, the recorder's only output.

use std::collections::BTreeMap;

use oncegate_core::telemetry::names;

use super::histogram::Histogram;

/// Sums over all routes since the start of the process, except for the gauges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    /// By outcome.
    pub(super) requests: BTreeMap<String, u64>,
    /// By route, without those that have none.
    pub(super) keys_ignored: BTreeMap<String, u64>,
    /// By phase.
    pub(super) ledger: BTreeMap<String, Histogram>,
    /// By name.
    pub(super) upstreams: BTreeMap<String, Calls>,
    pub(super) keys_in_flight: u64,
    pub(super) waiters: u64,
    pub(super) store_bytes: u64,
    /// 0 if it is unknown or infinite.
    pub(super) store_capacity_bytes: u64,
}

/// Calls of one upstream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Calls {
    pub(super) all: Histogram,
    /// Those without a status.
    pub(super) unanswered: u64,
}

/// A line like `name{label="value"} 12`.
struct Line<'a> {
    name: &'a str,
    labels: &'a str,
    value: u64,
}

// === impl Totals ===

impl Totals {
    pub(super) fn read(text: &str) -> Self {
        let mut totals = Self::default();
        for line in text.lines().filter_map(Line::read) {
            totals.add(&line);
        }
        totals
    }

    fn add(&mut self, line: &Line<'_>) {
        let label = |name| line.label(name).to_owned();
        match line.name {
            names::REQUESTS => *self.requests.entry(label("outcome")).or_default() += line.value,
            names::KEYS_IN_FLIGHT => self.keys_in_flight += line.value,
            names::KEYS_IGNORED if line.value > 0 => {
                self.keys_ignored.insert(label("route"), line.value);
            }
            names::WAITERS => self.waiters += line.value,
            names::STORE_SIZE => self.store_bytes = line.value,
            names::STORE_CAPACITY => self.store_capacity_bytes = line.value,
            name => match name.strip_suffix("_bucket") {
                Some(names::LEDGER_DURATION) => {
                    let phase = self.ledger.entry(label("phase")).or_default();
                    phase.add(line.label("le"), line.value);
                }
                Some(names::UPSTREAM_DURATION) => {
                    let calls = self.upstreams.entry(label("upstream")).or_default();
                    calls.all.add(line.label("le"), line.value);
                    if line.label("status_class") == "none" && line.label("le") == "+Inf" {
                        calls.unanswered += line.value;
                    }
                }
                Some(_) | None => {}
            },
        }
    }
}

// === impl Calls ===

impl Calls {
    pub(super) fn since(&self, earlier: &Self) -> Self {
        Self {
            all: self.all.since(&earlier.all),
            unanswered: self.unanswered.saturating_sub(earlier.unanswered),
        }
    }
}

// === impl Line ===

impl<'a> Line<'a> {
    /// `None` for comments and for values that are no whole number, which samples don't need.
    fn read(line: &'a str) -> Option<Self> {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        Some(Self { name, labels, value: value.parse().ok()? })
    }

    /// Names in the configuration have no characters that would be escaped.
    fn label(&self, name: &str) -> &'a str {
        let mut parts = self.labels.split('"');
        while let (Some(label), Some(value)) = (parts.next(), parts.next()) {
            if label.trim_start_matches(',').strip_suffix('=') == Some(name) {
                return value;
            }
        }
        ""
    }
}
