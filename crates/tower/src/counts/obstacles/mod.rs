//! Keeps the requests that the API has accepted and that protection would refuse, within fixed bounds.
//!
//! They are [rows](Counts::rows) of a day's counts, which releases up to 0.12.0 keep and don't read:
//!
//! | name | number |
//! |---|---|
//! | `shadow since` | when the gateway began to watch the route |
//! | `shadow count LABEL` | how many such requests came |
//! | `shadow last LABEL` | when the last one came |
//! | `shadow bytes LABEL` | their largest body, if that is the reason |
//! | `shadow keyed PATH` | 1, because a request to this path had a key |
//! | `shadow good DEMANDS` | how many requests the API has accepted that satisfied these demands |
//!
//! A label is the reason and the demands, followed by the method, the host and the path. Times are milliseconds
//! since 1970.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Counts, Observed};

/// The most labels with a path that a gateway keeps on a day, for one route and for all. The same limits apply to
/// the paths that had a key.
const MAX_PATHS: usize = 20;
const MAX_PATHS_OF_ALL: usize = 200;

const SINCE: &str = "shadow since";
const COUNT: &str = "shadow count ";
const LAST: &str = "shadow last ";
const BYTES: &str = "shadow bytes ";
const KEYED: &str = "shadow keyed ";
const GOOD: &str = "shadow good ";

/// Matches any host. Among the paths with a key, it means that the limit was reached.
const ANY: &str = "*";

/// Why protection would refuse a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Objection {
    KeyMissing,
    KeyInvalid,
    ScopeMissing,
    Unverified,
    KeyReused,
    TooLarge,
    /// The method and the masked path alone show why the API could take the request for a protected one.
    Spelling,
    /// The cause is in the query, in a header or in a masked part of the path.
    Ambiguous,
    /// Releases up to 0.12.0 count the last three as one.
    SizeOrPath,
}

/// Where a request went. No part has a space.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub method: String,
    /// That of the route, and never the client's.
    pub host: Option<String>,
    /// It is [masked](super::masked_request_path).
    pub path: String,
}

/// A kind of request that keeps a route from being ready for protection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Obstacle {
    pub objection: Objection,
    /// A text without spaces for the settings that the requests did not satisfy. Empty if they are not known.
    pub demands: String,
    /// `None` for all other paths.
    pub place: Option<Place>,
}

/// The requests of an obstacle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sightings {
    pub count: u64,
    /// `None` if only the day is known.
    pub last_at: Option<Timestamp>,
    /// The largest body, if that is the reason.
    pub bytes: u64,
}

/// What shadow mode has seen on one route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observations {
    /// `None` if no gateway has said.
    pub since: Option<Timestamp>,
    pub obstacles: BTreeMap<Obstacle, Sightings>,
    /// The requests that the API has accepted and that protection would have handled, by the demands that they met.
    pub good: BTreeMap<String, u64>,
    /// The [stems](stem_of) of paths below the route's own.
    keyed_paths: BTreeSet<String>,
}

/// What one gateway has seen on one day.
#[derive(Clone, Debug, Default)]
pub(super) struct DayObservations {
    routes: BTreeMap<String, Observations>,
    places: usize,
    keyed_paths: usize,
}

// === impl Objection ===

impl Objection {
    const ALL: [Self; 9] = [
        Self::KeyMissing,
        Self::KeyInvalid,
        Self::ScopeMissing,
        Self::Unverified,
        Self::KeyReused,
        Self::TooLarge,
        Self::Spelling,
        Self::Ambiguous,
        Self::SizeOrPath,
    ];

    /// Its name in the report. Stored counts depend on it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::KeyMissing => "key-missing",
            Self::KeyInvalid => "key-invalid",
            Self::ScopeMissing => "scope-missing",
            Self::Unverified => "unverified",
            Self::KeyReused => "key-reused",
            Self::TooLarge => "too-large",
            Self::Spelling => "spelling",
            Self::Ambiguous => "ambiguous",
            Self::SizeOrPath => "size-or-path",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|objection| objection.name() == name)
    }
}

// === impl Obstacle ===

impl Obstacle {
    fn label(&self) -> String {
        let Self { objection, demands, place } = self;
        let place = place.as_ref().map_or_default(|Place { method, host, path }| {
            format!(" {method} {} {path}", host.as_deref().unwrap_or(ANY))
        });
        format!("{} {demands}{place}", objection.name())
    }

    /// `None` for the label of a newer release.
    fn read(label: &str) -> Option<Self> {
        let parts: Vec<_> = label.split(' ').collect();
        let ([objection, demands], place) = parts.split_first_chunk()?;
        let place = match place {
            [] => None,
            [method, host, path] => Some(Place {
                method: (*method).to_owned(),
                host: (*host != ANY).then(|| (*host).to_owned()),
                path: (*path).to_owned(),
            }),
            _ => return None,
        };
        Some(Self {
            objection: Objection::named(objection)?,
            demands: (*demands).to_owned(),
            place,
        })
    }
}

// === impl Sightings ===

impl Sightings {
    pub fn add(&mut self, other: Self) {
        self.count += other.count;
        self.last_at = self.last_at.max(other.last_at);
        self.bytes = self.bytes.max(other.bytes);
    }
}

// === impl Observations ===

impl Observations {
    /// Adds up the counts of gateways and days, by route. Of each gateway's obstacles, only those count that it has
    /// seen after `oldest`, or at an unknown time.
    pub fn in_counts(all: &[Counts], oldest: Timestamp) -> BTreeMap<String, Self> {
        let mut sums: BTreeMap<String, Self> = BTreeMap::new();
        for (route, part) in all.iter().flat_map(Self::read) {
            let sum = sums.entry(route.to_owned()).or_default();
            sum.since = sum.since.into_iter().chain(part.since).min();
            sum.keyed_paths.extend(part.keyed_paths);
            for (demands, count) in part.good {
                *sum.good.entry(demands).or_default() += count;
            }
            for (obstacle, sightings) in part.obstacles {
                if sightings.last_at.is_none_or(|last| last > oldest) {
                    sum.obstacles.entry(obstacle).or_default().add(sightings);
                }
            }
        }
        sums
    }

    /// Whether a request to this path may have had a key, also in another spelling.
    pub fn may_have_had_key(&self, path: &str) -> bool {
        self.keyed_paths.contains(ANY) || self.keyed_paths.contains(&stem_of(path))
    }

    /// Reads the counts of one gateway on one day.
    fn read(counts: &Counts) -> BTreeMap<&str, Self> {
        let mut routes: BTreeMap<&str, Self> = BTreeMap::new();
        for ((route, name), &number) in &counts.rows {
            if name == SINCE {
                routes.entry(route).or_default().since = Some(Timestamp::from_millis(number));
            } else if let Some(path) = name.strip_prefix(KEYED) {
                routes.entry(route).or_default().keyed_paths.insert(path.to_owned());
            } else if let Some(demands) = name.strip_prefix(GOOD) {
                routes.entry(route).or_default().good.insert(demands.to_owned(), number);
            } else if let Some(label) = name.strip_prefix(COUNT)
                && let Some(obstacle) = Obstacle::read(label)
            {
                let beside = |field| counts.rows.get(&(route.clone(), format!("{field}{label}")));
                let sightings = Sightings {
                    count: number,
                    last_at: beside(LAST).copied().map(Timestamp::from_millis),
                    bytes: beside(BYTES).copied().unwrap_or_default(),
                };
                routes.entry(route).or_default().obstacles.insert(obstacle, sightings);
            }
        }
        for (route, objection, count) in counts_without_paths(counts).filter(|it| it.2 > 0) {
            let own = routes.entry(route).or_default();
            // Otherwise the rows have these requests, except for those that the API has refused.
            if own.since.is_none() {
                let obstacle = Obstacle { objection, demands: String::new(), place: None };
                own.obstacles.insert(obstacle, Sightings { count, ..Sightings::default() });
            }
        }
        routes
    }
}

/// In lower case and without a format like `.json`, because servers can ignore both.
fn stem_of(path: &str) -> String {
    let format = path.rsplit('/').next().and_then(|last| last.find('.').map(|at| &last[at..]));
    path.trim_suffix(format.unwrap_or_default()).to_ascii_lowercase()
}

/// The refusals that each release counts.
fn counts_without_paths(counts: &Counts) -> impl Iterator<Item = (&str, Objection, u64)> {
    let of_routes = counts.routes.iter().flat_map(|(route, it)| {
        [
            (route.as_str(), Objection::KeyMissing, it.without_key),
            (route.as_str(), Objection::ScopeMissing, it.without_scope),
            (route.as_str(), Objection::KeyReused, it.mismatches),
        ]
    });
    let others = counts.of(Observed::WouldRefuse).into_iter();
    of_routes.chain(others.map(|(route, count)| (route, Objection::SizeOrPath, count)))
}

// === impl DayObservations ===

impl DayObservations {
    /// Beyond the limits, the request counts for all other paths.
    pub(super) fn add(&mut self, route: &str, mut obstacle: Obstacle, sighting: Sightings) {
        let own = entry(&mut self.routes, route);
        if let Some(known) = own.obstacles.get_mut(&obstacle) {
            return known.add(sighting);
        }
        let places = own.obstacles.keys().filter(|known| known.place.is_some()).count();
        if places >= MAX_PATHS || self.places >= MAX_PATHS_OF_ALL {
            obstacle.place = None;
        }
        self.places += usize::from(obstacle.place.is_some());
        own.obstacles.entry(obstacle).or_default().add(sighting);
    }

    /// Only a reload can bring other demands, so they need no limit.
    pub(super) fn add_good(&mut self, route: &str, demands: &str) {
        *entry(&mut entry(&mut self.routes, route).good, demands) += 1;
    }

    pub(super) fn add_keyed(&mut self, route: &str, path: &str) {
        let (own, path) = (&mut entry(&mut self.routes, route).keyed_paths, stem_of(path));
        if own.len() < MAX_PATHS && self.keyed_paths < MAX_PATHS_OF_ALL {
            self.keyed_paths += usize::from(own.insert(path));
        } else if !own.contains(&path) {
            own.insert(ANY.to_owned());
        }
    }

    /// Adds the rows to the day's other counts. `watched` says since when the gateway has watched each route.
    pub(super) fn write(&self, counts: &mut Counts, watched: &BTreeMap<String, Timestamp>) {
        // A route without a request gets no entry, so that a file with many routes stores little.
        for (route, since) in watched {
            let has_refusal =
                || counts.observed.contains_key(&(Observed::WouldRefuse, route.clone()));
            if counts.routes.contains_key(route) || has_refusal() {
                counts.rows.insert((route.clone(), SINCE.to_owned()), since.as_millis());
            }
        }
        for (route, own) in &self.routes {
            let mut write = |field: &str, label: &str, number| {
                counts.rows.insert((route.clone(), format!("{field}{label}")), number);
            };
            for (demands, count) in &own.good {
                write(GOOD, demands, *count);
            }
            for path in &own.keyed_paths {
                write(KEYED, path, 1);
            }
            for (obstacle, Sightings { count, last_at, bytes }) in &own.obstacles {
                let label = obstacle.label();
                write(COUNT, &label, *count);
                if let Some(last) = last_at {
                    write(LAST, &label, last.as_millis());
                }
                if *bytes > 0 {
                    write(BYTES, &label, *bytes);
                }
            }
        }
    }
}

/// Copies the name only if it is new.
fn entry<'a, T: Default>(map: &'a mut BTreeMap<String, T>, name: &str) -> &'a mut T {
    if !map.contains_key(name) {
        map.insert(name.to_owned(), T::default());
    }
    map.get_mut(name).expect("it is there now")
}

#[cfg(test)]
mod tests;
