//! Judges the open keys of one route against all its exports.

mod charges;
mod decision;
mod elsewhere;
mod notes;
mod reading;
mod verdict;

pub(super) use self::{decision::Decision, reading::Sighting};
use self::{elsewhere::Elsewhere, reading::Reading};
use super::{
    Unusable,
    export::Sources,
    incident::Incident,
    list::Key,
    orders::Orders,
    periods::Millis,
    plan::{Plan, Route},
    steps::Sequence,
    window::Window,
};
use crate::admin::types::State;

const MISSING: &str = "this run has no such --export";
const TOO_QUIET: &str = "too few payments of that time can show that the export is complete";
const HAS_ERROR: &str = "an error kept this route from being judged";
const COUNT_ALL_ROWS: &str = "--rows must be above 0 to judge these keys; count all rows of the \
    export's time at the source";

/// One route, with all that is known before its exports are read.
pub(super) struct Case<'a> {
    pub(super) plan: &'a Plan,
    pub(super) route: &'a Route,
    pub(super) orders: &'a Orders<'a>,
    /// All keys of the route.
    pub(super) own: &'a [&'a Key],
    pub(super) timeout: Millis,
    pub(super) window: Window,
}

/// A key of the window that may have charged although its client saw no success.
pub(super) struct Judged<'a> {
    pub(super) key: &'a Key,
    /// `None` for a key that nobody can resolve or release.
    pub(super) decision: Option<Decision<'a>>,
    /// In the order of the route's exports.
    pub(super) sightings: &'a [&'a Sighting],
}

/// What the user must know about a route.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) unknown: usize,
    pub(super) stored_5xx: usize,
    /// These and `doubts` each come with the name of their export.
    pub(super) notes: Vec<(String, Vec<String>)>,
    pub(super) doubts: Vec<(String, String)>,
    pub(super) error: Option<String>,
}

// === impl Case ===

impl Case<'_> {
    pub(super) fn judge(&self, sources: &Sources, mut add: impl FnMut(Judged<'_>)) -> Summary {
        let in_window = || self.own.iter().copied().filter(|key| self.window.has(key));
        for (key, why) in in_window().filter_map(|key| Some((key, self.why_beyond_exports(key)?))) {
            let sighting = Sighting::blind(why);
            add(Judged {
                key,
                decision: None,
                sightings: &vec![&sighting; self.route.exports.len()],
            });
        }
        let open: Vec<_> = in_window().filter(|key| key.is_open()).collect();
        let stored_5xx = open.iter().filter(|key| key.has_5xx()).count();
        let mut summary =
            Summary { unknown: open.len() - stored_5xx, stored_5xx, ..Summary::default() };
        if open.is_empty() {
            return summary;
        }
        let readings = self.read(&open, sources).unwrap_or_else(|error| {
            summary.error = Some(error);
            self.route.exports.iter().map(|_| Reading::blind(open.len(), HAS_ERROR)).collect()
        });
        for (layout, reading) in self.route.exports.iter().zip(&readings) {
            summary.notes.push((layout.name.clone(), reading.notes.clone()));
            summary
                .doubts
                .extend(reading.doubts.iter().map(|doubt| (layout.name.clone(), doubt.clone())));
        }
        let elsewhere = Elsewhere::new(self.orders.list, self.route, self.plan, sources);
        for (at, key) in open.into_iter().enumerate() {
            let sightings: Vec<_> = readings.iter().map(|reading| &reading.sightings[at]).collect();
            let decision = decision::decide(key, self.orders, self.route, &sightings);
            let decision = elsewhere.review(key, &sightings, decision);
            add(Judged { key, decision: Some(decision), sightings: &sightings });
        }
        summary
    }

    /// Why a key that is not open may still have charged.
    fn why_beyond_exports(&self, key: &Key) -> Option<&'static str> {
        // Such a key can end with a time that the next window has passed.
        if key.state == State::InProgress && self.window.until.is_some() {
            return Some("its request is still in progress");
        }
        key.was_refused_late().then_some("the API refused it, but an earlier attempt may have paid")
    }

    /// One for each export of the route.
    fn read(&self, open: &[&Key], sources: &Sources) -> Result<Vec<Reading>, String> {
        let (incident, sequence) =
            (Incident::new(self.orders, self.own, open, self.timeout), Sequence::new(self.orders));
        let mut readings = Vec::new();
        for layout in &self.route.exports {
            let reading = match (sources.get(&layout.name), &incident) {
                (None, _) => Ok(Reading::blind(open.len(), MISSING)),
                (Some(source), _) if source.rows == Some(0) => {
                    Err(Unusable::TooFewControls(COUNT_ALL_ROWS.to_owned()))
                }
                (Some(_), Err(unusable)) => Err(unusable.clone()),
                (Some(source), Ok(incident)) => {
                    Reading::new(incident, &sequence, (self.plan, sources), (source, layout))
                }
            };
            readings.push(match reading {
                Ok(reading) => reading,
                // A run that waits for more payments could lose its stored 5xx, which expire.
                Err(Unusable::TooFewControls(why)) if self.window.is_quiet(self.own) => {
                    let notes = vec![format!("If you expected more payments: {why}")];
                    Reading { notes, ..Reading::blind(open.len(), TOO_QUIET) }
                }
                Err(Unusable::TooFewControls(why) | Unusable::Other(why)) => {
                    return Err(format!(
                        "route {}, export {}: {why}",
                        self.route.name, layout.name
                    ));
                }
            });
        }
        Ok(readings)
    }
}
