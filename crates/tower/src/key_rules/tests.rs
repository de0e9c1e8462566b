//! Which requests wait after a gateway has stored a new rule, and for how long, and which rollbacks start.

use std::time::Duration;

use http::{Method, Request};
use oncegate_core::domain::{CallerRule, KeyPart, KeySources, Timestamp};
use oncegate_ledger::KeyRules;
use tokio::time::{Instant, advance};

use super::{
    KeyRuleSet, RouteView,
    shared::{Rollout, SharedRules},
};
use crate::{
    idempotency::Protection,
    routing::{Delay, Matcher, pattern::PathPattern},
};

type Change = fn(&mut Protection, &mut Vec<&str>);

const SAME: Change = |_, _| {};
const REFUNDS: Change = |_, paths| paths.push("/refund");
const IN_BODY: Change = |rules, _| {
    rules.key_from = Some(KeySources::new(vec![KeyPart::parse("/order").unwrap()]));
};

/// A method, a path, and whether the request has a key header.
type Sample = (&'static str, &'static str, bool);

const WITHOUT_HEADER: Sample = ("POST", "/pay", false);

fn rules(change: Change) -> SharedRules {
    SharedRules::of(key_rule_set(change))
}

/// A protected route at `/pay` with this change, and a route for all other requests.
fn key_rule_set(change: Change) -> KeyRuleSet {
    let scope = CallerRule::of_headers([http::HeaderName::from_static("x-api-key")]);
    let (mut rules, mut paths) = (Protection::for_tests("pay", scope), vec!["/pay"]);
    change(&mut rules, &mut paths);
    let below = |paths: &[&str]| Matcher {
        host: None,
        paths: paths.iter().map(|it| PathPattern::prefix(it)).collect(),
        methods: None,
    };
    let (own, all) = (below(&paths), below(&["/"]));
    let pay = RouteView { name: "pay", matching: &own, protection: Some(&rules), watched: None };
    let rest = RouteView { name: "rest", matching: &all, protection: None, watched: None };
    KeyRuleSet::new(None, &[pay, rest])
}

fn second(number: u64) -> Timestamp {
    Timestamp::from_millis(number * 1000)
}

fn agree(stored: &mut Vec<u8>, rules: &SharedRules, at: u64) {
    *stored = rules.replace(stored, second(at), second(at)).unwrap();
    rules.follow(stored, second(at));
}

fn delay(rules: &SharedRules, (method, path, has_header): Sample) -> Option<Delay> {
    let name = if has_header { "idempotency-key" } else { "other" };
    let request = Request::builder().method(method).uri(path).header(name, "k");
    let mut request = request.body(()).unwrap();
    rules.disputes().of_route(0).delay(&mut request);
    request.extensions_mut().remove()
}

/// How many seconds a request waits. `None` if it is refused.
async fn wait(rules: &SharedRules, request: Sample) -> Option<u64> {
    let started = Instant::now();
    if let Some(delay) = delay(rules, request) {
        delay.wait().await.ok()?;
        assert!(delay.is_over());
    }
    Some(started.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn only_the_requests_that_a_rule_newly_protects_wait() {
    let usual = ("POST", "/pay", true);
    let cases: [(Change, Sample, Sample); 4] = [
        (IN_BODY, WITHOUT_HEADER, usual),
        (|rules, _| rules.order.replaces_key = true, usual, ("PUT", "/pay", true)),
        (|rules, _| rules.methods.push(Method::PUT), ("PUT", "/pay", true), usual),
        (|_, paths| paths.push("/refund"), ("POST", "/refund", true), usual),
    ];
    for (change, new, old) in cases {
        let own = rules(change);
        agree(&mut rules(SAME).text(), &own, 0);
        assert_eq!(wait(&own, old).await, Some(0), "{old:?}");
        assert_eq!(wait(&own, new).await, Some(3), "{new:?}");
        assert_eq!(wait(&own, new).await, Some(0), "{new:?}");
        assert!(delay(&own, new).is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_gateway_waits_only_while_the_rule_is_new() {
    let mut stored = rules(SAME).text();
    agree(&mut stored, &rules(IN_BODY), 100);
    for (at, seconds) in [(100, 3), (104, 2), (106, 0)] {
        let (next, before) = (rules(IN_BODY), stored.clone());
        agree(&mut stored, &next, at);
        assert_eq!(wait(&next, WITHOUT_HEADER).await, Some(seconds));
        next.follow(&stored, second(at));
        assert_eq!(wait(&next, WITHOUT_HEADER).await, Some(0));
        assert_eq!(stored, before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_does_not_wait_beside_a_gateway_that_refuses_already() {
    let (old, mut stored) = (rules(SAME), rules(SAME).text());
    agree(&mut stored, &old, 0);
    agree(&mut stored, &rules(IN_BODY), 0);
    agree(&mut stored, &old, 100);
    let restarted = rules(IN_BODY);
    agree(&mut stored, &restarted, 101);
    assert_eq!(wait(&restarted, WITHOUT_HEADER).await, Some(0));
}

#[tokio::test(start_paused = true)]
async fn the_wait_begins_only_when_the_ledger_has_the_rule() {
    let (own, old) = (rules(IN_BODY), rules(SAME).text());
    let early = delay(&own, WITHOUT_HEADER).unwrap();
    early.wait().await.unwrap();
    own.follow(&old, second(0));
    assert_eq!(wait(&own, WITHOUT_HEADER).await, None);
    assert_eq!(wait(&own, ("POST", "/pay", true)).await, Some(0));

    let written = own.replace(&old, second(0), second(0)).unwrap();
    advance(Duration::from_mins(1)).await;
    own.follow(&written, second(60));

    assert!(!early.is_over());
    assert_eq!(wait(&own, WITHOUT_HEADER).await, Some(3));
}

#[tokio::test(start_paused = true)]
async fn a_rolling_update_starts_a_rollback_only_if_the_ledger_has_accepted_it() {
    let pod = |change| SharedRules::in_rollout(key_rule_set(change), Rollout::Rolling);
    let (running, mut stored) = (pod(SAME), pod(SAME).text());
    agree(&mut stored, &running, 0);
    agree(&mut stored, &pod(REFUNDS), 0);

    pod(SAME).replace(&stored, second(1), second(1)).unwrap_err();

    // The upgrade has failed, so the old pods stay, and renew their rules.
    agree(&mut stored, &running, 3600);
    let restarted = pod(SAME);
    agree(&mut stored, &restarted, 3601);
    assert!(!restarted.disputes().of_route(1).is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_only_gateway_delays_nothing_and_refuses_until_the_keys_have_expired() {
    let pod = |change| SharedRules::in_rollout(key_rule_set(change), Rollout::Recreate);
    let (new, old, mut stored) = (pod(REFUNDS), pod(SAME), pod(SAME).text());
    agree(&mut stored, &new, 0);
    assert!(delay(&new, ("POST", "/refund", true)).is_none());

    for (day, is_refused) in [(0, true), (8, true), (10, false)] {
        agree(&mut stored, &old, day * 86_400);
        assert_eq!(!old.disputes().of_route(1).is_empty(), is_refused, "day {day}");
    }
}
