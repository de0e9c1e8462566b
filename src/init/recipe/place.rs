//! Finds the place of new routes among those of a file.

use oncegate_tower::routing::Matcher;

use crate::config::{Route, Setup};

pub(super) const ELSEWHERE: &str = "or write a file for another gateway with --config";

/// The index of the route before which the `new` ones belong.
pub(super) fn place_of(
    setup: &Setup,
    new: &[Route],
    upstream: Option<&str>,
    notes: &mut String,
) -> Result<usize, String> {
    let overlaps = |old: &Matcher| new.iter().any(|new| new.matching.overlaps(old));
    let has_host = new.iter().any(|new| new.matching.host.is_some());
    let is_of_other_api = |old: &Route| {
        let is_same = Some(&*setup.upstream_of(old).name) == upstream;
        old.matching.host.is_some() && !has_host && !is_same
    };
    let is_covered = |old: &Matcher| new.iter().any(|new| new.matching.covers(old));
    // A route for some of the new paths is an exception, and stays in front.
    let is_exception =
        |old: &Matcher| is_covered(old) && new.iter().all(|new| !old.covers(&new.matching));
    let all = || setup.routes.iter().map(|route| &route.matching);
    let index = setup.routes.iter().position(|old| {
        overlaps(&old.matching) && !is_exception(&old.matching) && !is_of_other_api(old)
    });
    let index = index.or_else(|| all().position(overlaps)).unwrap_or_default();
    // Nobody sends requests to a host that the file doesn't have yet.
    let is_new_host = new
        .iter()
        .all(|new| new.matching.host.is_some() && all().all(|old| old.host != new.matching.host));
    for (at, old) in setup.routes.iter().enumerate() {
        let name = &old.name;
        let mut note = |start, end| notes.extend(["note: ", start, " `", name, "`", end, "\n"]);
        let methods = Some(old.keyed_methods().to_vec());
        let is_protected =
            old.idempotency.is_some() && overlaps(&Matcher { methods, ..old.matching.clone() });
        if at >= index && is_protected && !is_new_host {
            return Err(format!(
                "the route `{name}` already protects some of these requests, and their retries \
                 would run again under a new route; change that route as docs/use-cases/pay-each-order-once.md#move-a-running-route describes, {ELSEWHERE}"
            ));
        } else if at >= index && is_covered(&old.matching) {
            note("delete the route", ", which gets no more requests");
        } else if at < index && overlaps(&old.matching) && !is_of_other_api(old) {
            note("the route", " comes first, and keeps its requests");
        } else if at >= index && overlaps(&old.matching) && !is_new_host {
            note(
                "the recipe takes requests from the route",
                ", but not its settings, like `upstream` and `cors_origins`",
            );
        }
    }
    Ok(index)
}
