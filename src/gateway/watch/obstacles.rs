//! Counts the requests that the API has accepted, and that protection would refuse.

use http::{Method, StatusCode};
use oncegate_tower::{
    counts::{MASK, Objection, Obstacle, Place, Tally, masked_request_path},
    idempotency::{Protection, identify::Reason},
    routing::{Matcher, path},
};

use super::Demands;

/// Longer methods, and those with other characters than letters, count for all other paths.
const MAX_METHOD: usize = 16;

/// The objections that a change of the settings can end.
const WITH_DEMANDS: [Objection; 5] = [
    Objection::KeyMissing,
    Objection::KeyInvalid,
    Objection::ScopeMissing,
    Objection::Unverified,
    Objection::KeyReused,
];

/// Counts for one watched route.
#[derive(Debug)]
pub(super) struct Obstacles {
    tally: Tally,
    route: String,
    matching: Matcher,
    demands: [(Objection, Demands); WITH_DEMANDS.len()],
    all_demands: Demands,
}

/// A request that the API has refused fails with or without protection.
pub(super) fn is_accepted(status: StatusCode) -> bool {
    status.is_success() || status.is_redirection()
}

pub(super) const fn objection(reason: Reason) -> Objection {
    match reason {
        Reason::KeyMissing => Objection::KeyMissing,
        Reason::KeyInvalid => Objection::KeyInvalid,
        Reason::Caller => Objection::ScopeMissing,
        Reason::Unverified => Objection::Unverified,
    }
}

/// A path that the router takes for each path with this masked form.
pub(crate) fn example_of(masked: &str) -> String {
    masked.replace(MASK, "0")
}

// === impl Obstacles ===

impl Obstacles {
    pub(super) fn new(tally: Tally, settings: &Protection, matching: Matcher) -> Self {
        tally.watch(&settings.route);
        let demands = WITH_DEMANDS.map(|objection| (objection, Demands::of(settings, objection)));
        let all_demands = Demands::of_good_request(settings);
        Self { tally, route: settings.route.to_string(), matching, demands, all_demands }
    }

    /// `None` if the request counts for all other paths. `path` is as the client sent it.
    pub(super) fn place(&self, method: &Method, path: &str) -> Option<Place> {
        let method = method.as_str();
        if method.len() > MAX_METHOD || !method.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            return None;
        }
        let path = masked_request_path(&path::decoded(path), &self.matching.paths)?;
        let host = self.matching.host.as_deref().map(str::to_owned);
        Some(Place { method: method.to_owned(), host, path })
    }

    /// `bytes` is the size of the body, if that is the reason.
    pub(super) fn count(&self, objection: Objection, place: Option<Place>, bytes: u64) {
        let demands = self.demands.iter().find(|(own, _)| *own == objection);
        let demands = demands.map_or_default(|(_, demands)| demands.text().to_owned());
        self.tally.count_obstacle(&self.route, Obstacle { objection, demands, place }, bytes);
    }

    pub(super) fn count_good(&self) {
        self.tally.count_good(&self.route, self.all_demands.text());
    }

    /// Notes a request that may have had a key. Its path may pay, so the report must not offer to unprotect it. The
    /// report never offers that for a masked path, or for one that the route names.
    pub(super) fn note_key(&self, path: &str) {
        let paths = &self.matching.paths;
        if paths.iter().any(|own| !own.is_prefix() || own.text() == path) {
            return;
        }
        let masked = masked_request_path(&path::decoded(path), paths);
        if let Some(masked) = masked.filter(|masked| !masked.contains(MASK)) {
            self.tally.note_keyed_path(&self.route, &masked);
        }
    }
}
