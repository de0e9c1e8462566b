//! Decides for which keys a missing row counts, and finds signs that an export lacks payments.

use super::{
    MIN_CONTROLS,
    evidence::Evidence,
    incident::Incident,
    list::Key,
    periods::{MINUTE, Periods, Span, utc},
    text::{counted, number, quoted},
};

const MAX_LINES_SHOWN: usize = 20;

#[derive(Debug)]
pub(super) struct Completeness<'a> {
    evidence: &'a Evidence<'a>,
    incident: &'a Incident<'a>,
    missing_controls: Vec<&'a Key>,
    /// The times of those controls.
    missing: Periods,
    /// The times of those that are before or after the export.
    beyond: Periods,
    strays: Periods,
    /// The signs of a filter or a limit, which can hide a payment at any time.
    general_doubts: Vec<String>,
    has_stray_without_time: bool,
}

fn times<'a>(keys: impl IntoIterator<Item = &'a Key>) -> Periods {
    keys.into_iter().map(|key| Span::at(key.since)).collect()
}

// === impl Completeness ===

impl<'a> Completeness<'a> {
    /// Expects no row for the controls that are excused.
    pub(super) fn new(evidence: &'a Evidence<'a>, is_excused: impl Fn(&Key) -> bool) -> Self {
        let missing = evidence.missing_controls.iter().copied().filter(|key| !is_excused(key));
        let missing: Vec<_> = missing.collect();
        let inside =
            evidence.matched.iter().map(|times| Span::new(times[0], times[times.len() - 1]));
        let inside: Periods = inside.collect();
        let mut completeness = Self {
            evidence,
            incident: evidence.incident,
            missing: times(missing.iter().copied()),
            beyond: times(missing.iter().copied().filter(|key| !inside.contain(key.since))),
            missing_controls: missing,
            strays: evidence.strays.iter().flat_map(|stray| &stray.spans).copied().collect(),
            general_doubts: Vec::new(),
            has_stray_without_time: evidence.strays.iter().any(|stray| stray.spans.is_empty()),
        };
        completeness.general_doubts = completeness.find_general_doubts(&inside);
        completeness
    }

    /// Whether the key's time is in the export, with all the controls around it.
    pub(super) fn covers(&self, key: &Key) -> bool {
        self.spans(self.incident.reach(key)) && !self.beyond.touch(self.incident.surroundings(key))
    }

    fn covered(&self) -> impl Iterator<Item = &'a Key> {
        self.incident.open.iter().copied().filter(|key| self.covers(key))
    }

    /// Whether one file has enough controls on each side.
    fn spans(&self, span: Span) -> bool {
        self.evidence.matched.iter().any(|times| {
            times[MIN_CONTROLS - 1] < span.start && span.end < times[times.len() - MIN_CONTROLS]
        })
    }

    /// Whether the export spans the key's own attempt, but not the rest of its outage.
    pub(super) fn ends_during_outage(&self, key: &Key) -> bool {
        self.spans(self.incident.attempt(key)) && !self.spans(self.incident.reach(key))
    }

    pub(super) fn why_outside(&self, key: &Key) -> &'static str {
        if self.ends_during_outage(key) {
            "its outage goes on beyond the export, and a stalled server can still run it"
        } else {
            "outside the export's time, or too near its start or end"
        }
    }

    /// Says which export would cover these keys. `None` without a key.
    pub(super) fn needed_time(&self, keys: &[&Key]) -> Option<String> {
        let incident = self.incident;
        let join =
            |one: Span, other: Span| Span::new(one.start.min(other.start), one.end.max(other.end));
        let reach = keys.iter().map(|key| incident.reach(key)).reduce(join)?;
        let around = keys.iter().map(|key| incident.surroundings(key)).reduce(join)?;
        Some(format!(
            "one file must span {} to {}, with {MIN_CONTROLS} controls before {} and {MIN_CONTROLS} after {}",
            utc(around.start - incident.timeout),
            utc(around.end + MINUTE),
            utc(reach.start),
            utc(reach.end),
        ))
    }

    /// Whether a doubt concerns this covered key. A single row concerns only the keys near it.
    pub(super) fn is_doubted(&self, key: &Key) -> bool {
        !self.general_doubts.is_empty()
            || self.has_stray_without_time
            || self.missing.touch(self.incident.surroundings(key))
            || self.strays.touch(self.incident.stray_time(key))
    }

    /// The reasons to think that the export lacks the payment of any covered key.
    pub(super) fn doubts(&self) -> Vec<String> {
        if self.covered().next().is_none() {
            return vec!["no key is within the export's time".to_owned()];
        }
        let own = self.doubt_about_controls().into_iter().chain(self.doubt_about_strays());
        own.chain(self.general_doubts.iter().cloned()).collect()
    }

    fn around_covered(&self) -> Periods {
        self.covered().map(|key| self.incident.surroundings(key)).collect()
    }

    fn reference(&self, key: &Key) -> String {
        quoted(self.incident.orders.list.text(key.reference))
    }

    fn doubt_about_controls(&self) -> Option<String> {
        let around = self.around_covered();
        let missing: Vec<_> =
            self.missing_controls.iter().filter(|key| around.contain(key.since)).collect();
        Some(format!(
            "{} of {} controls are missing, such as {}; export all payments",
            number(missing.len()),
            number(self.incident.controls.len()),
            self.reference(missing.first()?),
        ))
    }

    fn doubt_about_strays(&self) -> Option<String> {
        let near: Periods = self.covered().map(|key| self.incident.stray_time(key)).collect();
        let strays: Vec<_> = self.evidence.strays.iter().filter(|it| it.may_be_in(&near)).collect();
        let shown = strays.iter().take(MAX_LINES_SHOWN).map(|stray| {
            let remark = if stray.spans.is_empty() { " (its time is unreadable)" } else { "" };
            self.evidence.export.line_of(stray.row) + remark
        });
        let mut lines: Vec<_> = shown.collect();
        if strays.len() > MAX_LINES_SHOWN {
            lines.push(format!("and {} more", number(strays.len() - MAX_LINES_SHOWN)));
        }
        (!strays.is_empty()).then(|| {
            format!(
                "{} to no key, but such a row can be a key's payment; find out whose it is: {}",
                counted(strays.len(), "row belongs", "rows belong"),
                lines.join(", "),
            )
        })
    }

    fn find_general_doubts(&self, inside: &Periods) -> Vec<String> {
        let (evidence, around) = (self.evidence, self.around_covered());
        let is_lacking = |key: &&&Key| {
            around.contain(key.since) && inside.contain(key.since) && evidence.of(key).is_empty()
        };
        let lacking: Vec<_> = self.incident.declined.iter().filter(is_lacking).collect();
        let mut doubts = Vec::from_iter(lacking.first().map(|key| {
            let keys = counted(lacking.len(), "key that got a 402 is", "keys that got a 402 are");
            format!("{keys} missing, such as {}; export all statuses", self.reference(key))
        }));
        doubts.extend(evidence.sorted_by_status.iter().map(|file| {
            format!(
                "{} is sorted by status, so a row limit would hide whole statuses; export it in \
                 the order of time",
                file.path.display()
            )
        }));
        let (source, different) = (evidence.export.source, evidence.export.different_rows);
        match source.rows {
            Some(rows) if rows == different => {}
            Some(rows) => doubts.push(format!(
                "the source has {} rows, but the export has {} different ones; export and count \
                 the same time again, and never take --rows from the file",
                number(rows),
                number(different),
            )),
            None => doubts.push(format!(
                "a page may be missing; give a separate count, like COUNT(*), with --rows {}=COUNT",
                source.name
            )),
        }
        doubts
    }
}
