//! Decides which of the requests that shadow mode has seen a file would still refuse.
//!
//! The report and the switch ask this one function, each with its own file.

mod cure;

use std::{collections::BTreeMap, time::Duration};

use http::Method;
use oncegate_core::domain::{Clock, Timestamp};
use oncegate_ledger::Counts;
use oncegate_tower::{
    counts::{Objection, Observations, Obstacle, Place, Sightings},
    idempotency::{Mode, Protection},
};

use self::cure::Cures;
use super::route_summary::rules_of;
use crate::{
    admin::types::{ByRoute, FixFirst, Obstacles},
    config::{Config, Finder, Route},
    gateway::{Demands, example_of},
};

/// A request counts for this long, so that a nightly job does. It lies within today and yesterday.
const WINDOW: Duration = Duration::from_hours(24);

/// The most rows with a path that a route shows. Each gateway can have seen other paths.
const MAX_ROWS: usize = 20;

/// What a file does with the requests of an obstacle.
enum Standing {
    Cured,
    /// A setting that they failed is another one now.
    Changed,
    Refused,
}

/// The requests that one route of the file would refuse.
#[derive(Default)]
struct Refused {
    rows: BTreeMap<(Objection, Option<Place>), Sightings>,
    under_other_settings: u64,
}

/// What shadow mode has seen lately, by the route that watched. `recent` are the counts of today and yesterday.
pub(super) fn seen_in(recent: &[Counts]) -> ByRoute<Observations> {
    let now = Duration::from_millis(Clock::system().wall().as_millis());
    Observations::in_counts(recent, Timestamp::from_millis(0).after(now.saturating_sub(WINDOW)))
}

/// The good requests that have met all demands of these `rules`. Others say nothing about them.
pub(super) fn good_requests(rules: &Protection, seen: &Observations) -> u64 {
    let demands = Demands::of_good_request(rules);
    seen.good.iter().filter(|(met, _)| demands.are_among(met)).map(|(_, count)| count).sum()
}

/// Keeps only some obstacles. `keep` gets the places in `config` of the route that has watched an obstacle's requests,
/// and of the one that takes them.
pub(super) fn retain(
    seen: &mut ByRoute<Observations>,
    config: &Config,
    keep: impl Fn([Option<usize>; 2]) -> bool,
) {
    let finder = config.finder_after_switch();
    for (watcher, observations) in seen {
        let watcher = config.routes.iter().position(|route| route.name == *watcher);
        observations
            .obstacles
            .retain(|it, _| keep([watcher, routed(&finder, it).map(|(at, _)| at)]));
    }
}

/// The place of the route that takes the requests, and their method. `None` if their path is not known, or if the router
/// refuses it.
fn routed(finder: &Finder<'_>, obstacle: &Obstacle) -> Option<(usize, Method)> {
    // The masked path of an ambiguous request doesn't show where it would go.
    let place = obstacle.place.as_ref().filter(|_| obstacle.objection != Objection::Ambiguous);
    let Place { method, host, path } = place?;
    let (method, host) = (method.parse().ok()?, host.as_deref().unwrap_or_default());
    Some((finder.find(&method, host, &example_of(path)).ok()?, method))
}

/// The obstacles by the route that takes their requests in `config`, whether that watches or protects.
pub(super) fn under(config: &Config, seen: &ByRoute<Observations>) -> ByRoute<Obstacles> {
    let finder = config.finder_after_switch();
    let by_name: BTreeMap<_, _> =
        config.routes.iter().enumerate().map(|(at, route)| (&route.name, at)).collect();
    let mut refused: BTreeMap<usize, Refused> = BTreeMap::new();
    for (watcher, observations) in seen {
        for (obstacle, sightings) in &observations.obstacles {
            let routed = routed(&finder, obstacle);
            let Some(at) = routed.as_ref().map(|it| it.0).or(by_name.get(watcher).copied()) else {
                continue;
            };
            let method = routed.as_ref().map(|it| &it.1);
            match standing(&config.routes[at], method, obstacle, sightings) {
                Standing::Cured => {}
                Standing::Changed => {
                    refused.entry(at).or_default().under_other_settings += sightings.count;
                }
                Standing::Refused => {
                    let row = (obstacle.objection, obstacle.place.clone());
                    refused.entry(at).or_default().rows.entry(row).or_default().add(*sightings);
                }
            }
        }
    }
    let mut cures = Cures::new(config, &finder, seen);
    let routes = refused.into_iter().filter_map(|(at, refused)| {
        let route = &config.routes[at];
        Some((route.name.clone(), refused.shown(route, rules_of(route)?, &mut cures)))
    });
    routes.collect()
}

/// `routed` is the method of the requests, if the file's router gives them to this route. Otherwise it refuses them,
/// or their path is not known.
fn standing(
    route: &Route,
    routed: Option<&Method>,
    obstacle: &Obstacle,
    sightings: &Sightings,
) -> Standing {
    let asks = |rules: &&Protection| {
        rules.mode == Mode::Protect && routed.is_none_or(|method| rules.methods.contains(method))
    };
    let Some(rules) = rules_of(route).filter(asks) else { return Standing::Cured };
    let is_cured = match obstacle.objection {
        Objection::TooLarge => sightings.bytes <= rules.max_request_body,
        // Shadow mode has not looked at the keys of these requests.
        Objection::Spelling if routed.is_some() => return Standing::Changed,
        Objection::Spelling | Objection::Ambiguous | Objection::SizeOrPath => false,
        Objection::KeyMissing
        | Objection::KeyInvalid
        | Objection::ScopeMissing
        | Objection::Unverified
        | Objection::KeyReused => {
            let demands = Demands::of(rules, obstacle.objection);
            if !demands.are_none() && !demands.include(&obstacle.demands) {
                return Standing::Changed;
            }
            demands.are_none()
        }
    };
    if is_cured { Standing::Cured } else { Standing::Refused }
}

// === impl Refused ===

impl Refused {
    /// The most frequent rows come first, and those for all other paths last.
    fn shown(self, route: &Route, rules: &Protection, cures: &mut Cures<'_>) -> Obstacles {
        let (mut rows, mut others): (Vec<_>, Vec<_>) =
            self.rows.into_iter().partition(|((_, place), _)| place.is_some());
        rows.sort_by_key(|(_, sightings)| std::cmp::Reverse(sightings.count));
        others.extend(rows.drain(MAX_ROWS.min(rows.len())..));
        let mut merged: BTreeMap<_, Sightings> = BTreeMap::new();
        for ((objection, _), sightings) in others {
            merged.entry((objection, None)).or_default().add(sightings);
        }
        let rows = rows.into_iter().chain(merged).map(|((objection, place), sightings)| {
            let keyless = place.as_ref().filter(|_| objection == Objection::KeyMissing);
            let unprotected_route = keyless.and_then(|place| cures.unprotected_route(route, place));
            let (method, path) = place.map(|place| (place.method, place.path)).unzip();
            FixFirst {
                method,
                path,
                reason: objection.name().to_owned(),
                count: sightings.count,
                last_seen_at: sightings.last_at.map(Timestamp::to_rfc3339),
                cure: cure::advice(objection, rules, sightings.bytes),
                unprotected_route,
            }
        });
        Obstacles { fix_first: rows.collect(), under_other_settings: self.under_other_settings }
    }
}
