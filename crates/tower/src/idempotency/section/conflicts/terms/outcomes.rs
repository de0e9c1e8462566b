//! Terms about responses, resends, receipts and probes.

use std::time::Duration;

use http::StatusCode;
use oncegate_core::{
    domain::{Receipt, ReferenceSource, StatusRange},
    settings::{Measure, Value, Words},
};

use crate::{
    arbiter::Disposition,
    idempotency::section::{
        MAX_ATTEMPTS,
        conflicts::{
            facts::Facts,
            term::{
                Place,
                Term::{self, Each, Fact, Where},
            },
        },
        probe_fields::searched_reference,
    },
};

pub(crate) const RETRY: Term =
    Where("unknown_outcome", |_, outcome| outcome.is_section() || outcome.text() == Some("retry"));

/// An `unknown_outcome` other than a webhook's default.
pub(crate) const OWN_UNKNOWN_OUTCOME: Term = Where("unknown_outcome", |facts, _| {
    let attempts = facts.get("unknown_outcome.retry.attempts");
    attempts.and_then(|attempts| attempts.number(Measure::Count)) != Some(MAX_ATTEMPTS.into())
        || facts.get("unknown_outcome.retry.within").is_some()
});

pub(crate) const WITH_RECEIPTS: Term =
    Where("receipts", |_, receipts| receipts.is_section() || receipts.text() == Some("true"));

/// `within` of `retry` or `receipts`, unless it is the default.
pub(crate) const WITHIN: Term = Each(|facts| within(facts).into_iter().map(Place::from).collect());

/// A `retention.unknown` that is not longer.
pub(crate) const EXPIRES_WITHIN: Term = Fact(|facts| expires_before(facts, within(facts).as_ref()));

/// `2xx: release` in `responses`.
pub(crate) const RELEASED_SUCCESS: Term = Where("responses", |_, table| {
    table.entries().iter().any(|(status, then)| {
        StatusRange::read(status) == Some(StatusRange::Class(2)) && then.text() == Some("release")
    })
});

/// `store` for a status other than 2xx.
pub(crate) const STORED_FAILURE: Term = Each(|facts| {
    let mut decisions = facts.get("responses").map_or_default(|table| table.entries());
    let rules = facts.get("response_rules").map_or_default(|list| list.items());
    decisions.extend(
        rules.iter().filter_map(|rule| Some((rule.get("status")?.text()?, rule.get("then")?))),
    );
    decisions.retain(|(status, then)| !status.starts_with('2') && then.text() == Some("store"));
    decisions.into_iter().map(|(_, then)| then.into()).collect()
});

/// `release` for a 5xx or 408, or for a 409 unless its rule names a `header`.
pub(crate) const UNSURE_RELEASE: Term = Each(|facts| {
    find_responses(facts, |status, then, names_header| {
        let is_unsure = matches!(status.as_u16(), 408 | 500..600)
            || status == StatusCode::CONFLICT && !names_header;
        (is_unsure && then == Disposition::Release).then(|| status.as_u16().to_string())
    })
});

/// A rule for responses that differs from what `receipts` does with the status.
pub(crate) const RULE_AGAINST_RECEIPTS: Term = Each(|facts| {
    find_responses(facts, |status, then, _| {
        let code = status.as_u16();
        let why = match (Receipt::keeps(status), then) {
            (true, Disposition::Release | Disposition::Unknown) => {
                "the API keeps it, so each retry would get it again"
            }
            (false, Disposition::Store) => "the API rolls it back, so it must not be final",
            (false, Disposition::Release) if status.is_server_error() && code != 503 => {
                "it can follow a commit, so its key must not become free"
            }
            (true, Disposition::Store) | (false, _) => return None,
        };
        Some(format!("{code}: {why}"))
    })
});

/// A `probe` that searches by the key.
pub(crate) const PROBE_BY_KEY: Term =
    Where("probe", |facts, _| searched_reference(facts.rules).is_none());

/// A `{ref.NAME}` that `references` lacks.
pub(crate) const MISSING_REFERENCE: Term = Fact(|facts| {
    searched_reference(facts.rules)
        .is_some_and(|name| facts.get("references").and_then(|all| all.get(&name)).is_none())
});

/// A `{ref.NAME}` whose source is `scope`.
pub(crate) const SCOPE_REFERENCE: Term = Fact(|facts| {
    let source = |name| ReferenceSource::parse(facts.get("references")?.get(name)?.text()?);
    searched_reference(facts.rules).as_deref().and_then(source) == Some(ReferenceSource::Scope)
});

/// `host_header: endpoint` in the upstream.
pub(crate) const HOST_OF_ENDPOINT: Term =
    Fact(|facts| facts.upstream.is_some_and(|upstream| upstream.names_endpoint));

/// No `match.host`.
pub(crate) const ANY_HOST: Term =
    Fact(|facts| facts.matching.is_some_and(|matching| matching.host.is_none()));

/// A `{scope.NAME}` in `probe.headers` that `scope` lacks.
pub(crate) const SENDS_OTHER_HEADER: Term = Fact(|facts| {
    facts.probe.zip(facts.scope).is_some_and(|(probe, scope)| {
        !probe.scope_headers().iter().all(|sent| scope.headers().any(|own| own == sent))
    })
});

/// A part of `scope` that `probe.headers` doesn't send.
pub(crate) const UNSENT_SCOPE_PART: Term = Fact(|facts| {
    facts.probe.zip(facts.scope).is_some_and(|(probe, scope)| {
        let sent = probe.scope_headers();
        scope.headers().filter(|own| sent.contains(own)).count() != scope.parts().len()
    })
});

/// Finds the shortest time that is allowed.
pub(crate) const RELEASE_AFTER: Term = Each(|facts| {
    let least = u64::try_from(shortest_release(facts).as_millis()).unwrap_or(u64::MAX);
    let place = |value| Place { value, found: Measure::Duration.show(least) };
    facts.get("probe.release_after").into_iter().map(place).collect()
});

/// An upstream whose `request_timeout` is more than half of it.
pub(crate) const SLOW_UPSTREAM: Term = Fact(|facts| {
    let after = facts.get("probe").and_then(|probe| probe.duration("release_after"));
    after.is_some_and(|after| after < shortest_release(facts))
});

/// A `retention.unknown` that is not longer.
pub(crate) const EXPIRES_BEFORE_RELEASE: Term =
    Fact(|facts| expires_before(facts, facts.get("probe.release_after").as_ref()));

fn within<'a>(facts: &Facts<'a>) -> Option<Value<'a>> {
    let receipts = facts.get("receipts").filter(|receipts| !receipts.is_default("within"));
    facts.get("unknown_outcome.retry.within").or_else(|| receipts?.get("within"))
}

fn shortest_release(facts: &Facts<'_>) -> Duration {
    facts.upstream.map_or(Duration::ZERO, |upstream| upstream.request_timeout * 2)
}

/// Whether an unknown key expires before `time` has passed.
fn expires_before(facts: &Facts<'_>, time: Option<&Value<'_>>) -> bool {
    let retention =
        facts.get("retention.unknown").and_then(|field| field.number(Measure::Duration));
    let time = time.and_then(|field| field.number(Measure::Duration));
    retention.zip(time).is_some_and(|(retention, time)| retention <= time)
}

/// Finds the word of each item of `responses` and `response_rules`, if `test` finds something for one
/// of its statuses. `test` also learns whether the item names a header.
fn find_responses<'a>(
    facts: &Facts<'a>,
    test: fn(StatusCode, Disposition, bool) -> Option<String>,
) -> Vec<Place<'a>> {
    let find = |value: Value<'a>, names_header: bool, applies: &dyn Fn(StatusCode) -> bool| {
        let then = Disposition::from_word(value.text()?)?;
        let statuses = (200..600).filter_map(|code| StatusCode::from_u16(code).ok());
        let found = statuses
            .filter(|status| applies(*status))
            .find_map(|status| test(status, then, names_header))?;
        Some(Place { value, found })
    };
    let table = facts.get("responses").map_or_default(|table| table.entries());
    let exact: Vec<_> = table.iter().filter_map(|(status, _)| StatusRange::read(status)).collect();
    let mut places = Vec::new();
    for (status, then) in table {
        let Some(range) = StatusRange::read(status) else { continue };
        // A status comes before its class.
        let is_own = |own| range == own || !exact.contains(&own);
        places.extend(find(then, false, &|status| {
            range.contains(status) && is_own(StatusRange::One(status))
        }));
    }
    // A rule with only a status leaves nothing of it to later rules.
    let mut taken: Vec<StatusRange> = Vec::new();
    for rule in facts.get("response_rules").map_or_default(|list| list.items()) {
        let range = rule.get("status").and_then(|status| StatusRange::read(status.text()?));
        let applies = |status| {
            range.is_none_or(|range| range.contains(status))
                && !taken.iter().any(|range| range.contains(status))
        };
        let names_header = rule.get("header").is_some();
        places.extend(rule.get("then").and_then(|then| find(then, names_header, &applies)));
        if !names_header && rule.get("body").is_none() {
            taken.extend(range);
        }
    }
    places
}
