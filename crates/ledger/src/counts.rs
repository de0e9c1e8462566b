//! What a gateway counts on one day for the report, and the JSON in which ledgers store that.

use std::{collections::BTreeMap, ops::AddAssign};

use serde::{Deserialize, Serialize};

/// The counts of a day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredCounts", into = "StoredCounts")]
pub struct Counts {
    /// By the name of a watched route.
    pub routes: BTreeMap<String, RouteCounts>,
    /// By their kind and their route.
    pub observed: BTreeMap<(Observed, String), u64>,
    /// The numbers in the report's tables, by their route and the name of their row.
    pub rows: BTreeMap<(String, String), u64>,
    /// The rows that a newer release has put into other stored entries. A rewrite keeps them.
    newer_rows: BTreeMap<String, StoredRows>,
}

/// What protection would have done on a route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteCounts {
    /// All requests that it would have handled.
    pub requests: u64,
    /// They ran although an equal request had run before.
    pub duplicates: u64,
    /// They used the key of a different request.
    pub mismatches: u64,
    pub without_key: u64,
    pub without_scope: u64,
}

/// Something that is counted on watched routes, on protected ones, or on both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Observed {
    PossibleDuplicates,
    EqualWithoutKey,
    EqualWithOtherKey,
    WouldRefuse,
    WouldBeUnknown,
    NotReplayable,
    ComparedAsBytes,
    DuplicatesStopped,
}

/// Has an entry for each watched route. An [`Observed`] count is the `requests` of an entry like
/// `charges (would refuse)`, which no route can be named. A route's rows are in its entry for stopped duplicates.
#[derive(Serialize, Deserialize)]
struct StoredCounts(BTreeMap<String, StoredEntry>);

#[derive(Default, Serialize, Deserialize)]
struct StoredEntry {
    #[serde(flatten)]
    counts: RouteCounts,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    rows: StoredRows,
}

type StoredRows = BTreeMap<String, u64>;

// === impl Observed ===

impl Observed {
    const ALL: [Self; 8] = [
        Self::PossibleDuplicates,
        Self::ComparedAsBytes,
        Self::DuplicatesStopped,
        Self::EqualWithoutKey,
        Self::EqualWithOtherKey,
        Self::WouldRefuse,
        Self::WouldBeUnknown,
        Self::NotReplayable,
    ];

    /// Its name in the report. Stored counts depend on it.
    pub const fn member(self) -> &'static str {
        match self {
            Self::PossibleDuplicates => "possible_duplicates",
            Self::EqualWithoutKey => "equal_without_key",
            Self::EqualWithOtherKey => "equal_with_other_key",
            Self::WouldRefuse => "would_refuse",
            Self::WouldBeUnknown => "would_be_unknown",
            Self::NotReplayable => "not_replayable",
            Self::ComparedAsBytes => "compared_as_bytes",
            Self::DuplicatesStopped => "duplicates_stopped",
        }
    }

    /// What follows the route in the name of a stored entry.
    fn suffix(self) -> String {
        format!(" ({})", self.member().replace('_', " "))
    }
}

// === impl Counts ===

impl Counts {
    /// The counts of one kind, by route.
    pub fn of(&self, kind: Observed) -> BTreeMap<&str, u64> {
        let counts = self.observed.iter().filter(|((own, _), _)| *own == kind);
        counts.map(|((_, route), count)| (route.as_str(), *count)).collect()
    }

    /// As it is stored.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a vector takes all, and the keys are text")
    }

    /// Counts that can't be read are left out: they may be those of a newer version.
    pub fn read(json: &[u8]) -> Self {
        serde_json::from_slice(json).unwrap_or_default()
    }
}

impl From<Counts> for StoredCounts {
    fn from(all: Counts) -> Self {
        let mut entries: BTreeMap<String, StoredEntry> = BTreeMap::new();
        for (route, counts) in all.routes {
            entries.entry(route).or_default().counts = counts;
        }
        for ((kind, route), count) in all.observed {
            entries.entry(route + &kind.suffix()).or_default().counts.requests = count;
        }
        let suffix = Observed::DuplicatesStopped.suffix();
        for ((route, row), number) in all.rows {
            entries.entry(route + &suffix).or_default().rows.insert(row, number);
        }
        for (name, rows) in all.newer_rows {
            entries.entry(name).or_default().rows = rows;
        }
        Self(entries)
    }
}

impl From<StoredCounts> for Counts {
    fn from(stored: StoredCounts) -> Self {
        let (mut all, suffixes) = (Self::default(), Observed::ALL.map(|it| (it, it.suffix())));
        for (name, StoredEntry { counts, rows }) in stored.0 {
            let observed = suffixes
                .iter()
                .find_map(|(kind, suffix)| Some((*kind, name.strip_suffix(suffix)?)));
            // An entry can exist only for its rows.
            if rows.is_empty() || counts != RouteCounts::default() {
                if let Some((kind, route)) = observed {
                    all.observed.insert((kind, route.to_owned()), counts.requests);
                } else {
                    all.routes.insert(name.clone(), counts);
                }
            }
            if let Some((Observed::DuplicatesStopped, route)) = observed {
                let rows = rows.into_iter();
                all.rows.extend(rows.map(|(row, number)| ((route.to_owned(), row), number)));
            } else if !rows.is_empty() {
                all.newer_rows.insert(name, rows);
            }
        }
        all
    }
}

/// Leaves out the rows, because some of them are times.
impl AddAssign<Self> for Counts {
    fn add_assign(&mut self, other: Self) {
        for (route, counts) in other.routes {
            let sum = self.routes.entry(route).or_default();
            sum.requests += counts.requests;
            sum.duplicates += counts.duplicates;
            sum.mismatches += counts.mismatches;
            sum.without_key += counts.without_key;
            sum.without_scope += counts.without_scope;
        }
        for (name, count) in other.observed {
            *self.observed.entry(name).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The JSON of entries with these names, `requests` and further members.
    fn stored(entries: &[(&str, u64, &str)]) -> String {
        let others = r#""duplicates":0,"mismatches":0,"without_key":0,"without_scope":0"#;
        let entries = entries.iter().map(|(name, requests, rows)| {
            format!(r#""{name}":{{"requests":{requests},{others}{rows}}}"#)
        });
        format!("{{{}}}", entries.collect::<Vec<_>>().join(","))
    }

    #[test]
    fn counts_keep_their_stored_bytes() {
        let mut counts = Counts::default();
        counts.routes.insert("a".into(), RouteCounts { requests: 9, ..RouteCounts::default() });
        counts.observed.extend(Observed::ALL.map(|kind| (kind, "a".into())).into_iter().zip(1..));
        counts.rows.insert(("a".into(), "held 400".into()), 10);
        counts.rows.insert(("a-b".into(), "held 302 /thanks".into()), 11);
        let json = stored(&[
            ("a", 9, ""),
            ("a (compared as bytes)", 2, ""),
            ("a (duplicates stopped)", 3, r#","rows":{"held 400":10}"#),
            ("a (equal with other key)", 5, ""),
            ("a (equal without key)", 4, ""),
            ("a (not replayable)", 8, ""),
            ("a (possible duplicates)", 1, ""),
            ("a (would be unknown)", 7, ""),
            ("a (would refuse)", 6, ""),
            ("a-b (duplicates stopped)", 0, r#","rows":{"held 302 /thanks":11}"#),
        ]);

        assert_eq!(String::from_utf8(counts.to_json()).unwrap(), json);
        assert_eq!(Counts::read(json.as_bytes()), counts);
    }

    #[test]
    fn a_rewrite_keeps_the_entries_and_rows_of_a_newer_release() {
        let rows = r#","rows":{"new 1":2}"#;
        let json = stored(&[("a", 0, rows), ("a (new)", 3, ""), ("a (would refuse)", 4, rows)]);
        assert_eq!(String::from_utf8(Counts::read(json.as_bytes()).to_json()).unwrap(), json);
    }
}
