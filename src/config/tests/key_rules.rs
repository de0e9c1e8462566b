//! Which requests a gateway refuses after another one has changed the stored rules.

use std::{collections::BTreeMap, time::Duration};

use http::Request;
use oncegate_core::domain::Timestamp;
use oncegate_ledger::{KeyRules, Side};
use oncegate_tower::key_rules::{KeyRuleSet, census::UnknownKeys, shared::SharedRules};

use crate::config;

const PAY: &str = "name: pay, match: { path_prefix: /pay }, \
    idempotency: { retention: { unknown: 7d }, scope: none }";
pub(super) const REST: &str = "name: rest, match: { path_prefix: / }";

pub(super) fn rules(routes: &[&str]) -> SharedRules {
    SharedRules::of(model(routes).key_rule_set())
}

pub(super) fn model(routes: &[&str]) -> config::Config {
    let routes: Vec<_> = routes.iter().map(|it| format!("{{ upstream: api, {it} }}")).collect();
    let text = format!(
        "listen: {{ address: '127.0.0.1:0' }}\nadmin: {{ address: '127.0.0.1:0' }}\n\
         ledger: {{ kind: zookeeper, zookeeper: {{ servers: ['zk:2181'] }} }}\n\
         upstreams: {{ api: {{ endpoints: ['http://api'] }} }}\nroutes: [{}]",
        routes.join(",")
    );
    let environment = BTreeMap::<String, String>::new();
    config::Setup::parse("x.yaml", text.as_bytes(), &environment).unwrap().config
}

/// Does what a new session does, on this day. Returns whether the ledger accepts the rules.
pub(super) fn agree(stored: &mut Vec<u8>, rules: &SharedRules, day: u64) -> bool {
    let now = Timestamp::from_millis(0).after(Duration::from_hours(24 * day));
    let Ok(text) = rules.replace(stored, now, now) else { return false };
    rules.follow(&text, now);
    *stored = text;
    true
}

/// Returns a gateway with `old` that has opened a session after another one stored `new`.
fn outdated(old: &[&str], new: &[&str]) -> (SharedRules, Vec<u8>) {
    let (old, new) = (rules(old), rules(new));
    let mut stored = old.text();
    for gateway in [&old, &new, &old] {
        assert!(agree(&mut stored, gateway, 0));
    }
    (old, stored)
}

/// Whether the first route refuses this request with a key header, and without one.
pub(super) fn refuses(rules: &SharedRules, method: &str, path: &str) -> [bool; 2] {
    ["idempotency-key", "other"].map(|name| {
        let request = Request::builder().method(method).uri(path).header(name, "k");
        rules.disputes().of_route(0).include(&request.body(()).unwrap())
    })
}

#[test]
fn only_keyed_requests_of_an_added_route_are_refused_until_its_keys_have_expired() {
    let quote = "name: quote, match: { path_prefix: /pay/quote }";
    let (old, mut stored) = outdated(&[REST], &[quote, PAY, REST]);
    for (method, path) in [("GET", "/pay"), ("POST", "/payees"), ("POST", "/pay/quote")] {
        assert_eq!(refuses(&old, method, path), [false, false], "{method} {path}");
    }
    for (day, is_refused) in [(0, true), (8, true), (9, false)] {
        assert!(agree(&mut stored, &old, day));
        assert_eq!(refuses(&old, "POST", "/p%61y/1"), [is_refused, false], "{day}");
    }
}

#[test]
fn every_way_to_protect_more_makes_the_other_gateways_refuse_just_that() {
    let watched = PAY.replace("scope", "mode: watch, scope");
    assert_eq!(refuses(&outdated(&[&watched], &[PAY]).0, "POST", "/pay"), [true, false]);

    let in_body = PAY.replace("scope", "key: { from: /ref }, scope");
    assert_eq!(refuses(&outdated(&[PAY], &[&in_body]).0, "POST", "/pay"), [false, true]);
    assert_eq!(refuses(&outdated(&[REST], &[&in_body]).0, "POST", "/pay"), [true, true]);

    let (old, _) = outdated(&[PAY], &[&PAY.replace("/pay", "/pay, methods: [POST, PATCH, PUT]")]);
    assert_eq!(refuses(&old, "PUT", "/pay"), [true, false]);
    assert_eq!(refuses(&old, "POST", "/pay"), [false, false]);

    let (old, _) = outdated(&["name: exempt, match: { path_prefix: /pay/x }", PAY], &[PAY]);
    assert_eq!(refuses(&old, "POST", "/pay/x"), [true, false]);
}

#[test]
fn a_gateway_can_go_back_and_change_more_but_not_drop_a_route_by_mistake() {
    let (_, mut stored) = outdated(&[REST], &[PAY, REST]);
    assert!(agree(&mut stored, &rules(&[REST]), 0));
    assert!(agree(&mut stored, &rules(&[&PAY.replace("pay", "other"), REST]), 0));

    assert!(!agree(&mut rules(&[PAY, REST]).text(), &rules(&[REST]), 0));
    let watched = PAY.replace("scope", "mode: watch, scope");
    assert!(!agree(&mut outdated(&[&watched], &[PAY]).1, &rules(&[&watched]), 0));
}

#[test]
fn a_gateway_that_lacks_a_path_of_a_list_refuses_just_that_path() {
    let listed = |paths: &str| PAY.replace("path_prefix: /pay", &format!("path: [{paths}]"));
    let (old, _) = outdated(&[&listed("/pay"), REST], &[&listed("/pay, /pay/:id/refund"), REST]);
    let is_refused = |route, path: &str| {
        let request = Request::post(path).header("idempotency-key", "k").body(()).unwrap();
        old.disputes().of_route(route).include(&request)
    };
    assert!(is_refused(1, "/pay/1/refund"));
    assert!(!is_refused(0, "/pay") && !is_refused(1, "/pay/1/cancel"));
}

#[test]
fn only_a_single_prefix_is_stored_in_the_field_that_older_versions_need() {
    for (written, stored) in [
        ("path_prefix: [/pay]", r#""path_prefix":"/pay""#),
        ("path_prefix: [/a, /b]", r#""prefixes":["/a","/b"]"#),
        ("path: /pay/:id", r#""templates":["/pay/:id"]"#),
    ] {
        let rules = rules(&[&PAY.replace("path_prefix: /pay", written)]);
        let mut text = rules.text();
        assert!(agree(&mut text, &rules, 0) && text == rules.text());
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains(&format!(r#""host":null,{stored},"methods""#)), "{text}");
    }
}

const BOTH: &str = "scope: [B], previous_scope: none";

/// The route `pay` with these fields, which can include another `retention`.
fn pay_with(fields: &str) -> String {
    let own = "retention: { unknown: 7d }, scope: none";
    PAY.replace(if fields.contains("retention") { own } else { "scope: none" }, fields)
}

fn scoped(fields: &str) -> KeyRuleSet {
    model(&[&pay_with(fields)]).key_rule_set()
}

fn accepts(stored: &mut Vec<u8>, fields: &str, day: u64) -> bool {
    agree(stored, &rules(&[&pay_with(fields)]), day)
}

fn active(stored: &[u8], fields: &str) -> Option<Side> {
    let rules = scoped(fields);
    rules.generation(stored)?.active(rules.rule_names()[0].as_deref())
}

fn switched(mut stored: Vec<u8>, fields: &str) -> Vec<u8> {
    assert!(accepts(&mut stored, fields, 0));
    while let Some(next) = scoped(fields).switch(&stored, Timestamp::from_millis(0)) {
        stored = next;
    }
    stored
}

#[test]
fn a_change_leaves_no_trace_until_older_builds_are_shut_out() {
    let old = scoped("scope: none");
    let mut stored = old.text();
    assert!(accepts(&mut stored, BOTH, 0));
    assert_eq!(stored, old.text());
    assert_ne!(scoped(BOTH).announcement(), old.announcement());

    let mut stored = scoped(BOTH).switch(&stored, Timestamp::from_millis(0)).unwrap();
    assert!(accepts(&mut stored, "scope: none", 0));

    assert!(serde_json::from_slice::<KeyRuleSet>(&stored).is_err());
    assert_eq!(active(&stored, BOTH), Some(Side::Previous));
    assert_eq!(active(&stored, "scope: none"), Some(Side::Current));
}

#[test]
fn a_request_with_one_id_is_refused_after_a_switch_and_after_going_back() {
    let mut stored = scoped("scope: none").text();
    for fields in [BOTH, "scope: none, previous_scope: [B]"] {
        stored = switched(stored, fields);
        assert_eq!(active(&stored, fields), Some(Side::Current));
        for single in ["scope: none", "scope: [B]"] {
            assert_eq!(active(&stored, single), None);
            assert!(!accepts(&mut stored, single, 0));
        }
    }
}

#[test]
fn the_previous_value_stays_until_its_last_key_has_expired() {
    let stored = switched(scoped("scope: none").text(), BOTH);
    let first_day = |mut stored| (0..99).find(|day| accepts(&mut stored, "scope: [B]", *day));
    assert_eq!(first_day(stored.clone()), Some(9));

    let (rules, later) = (scoped(BOTH), Timestamp::from_millis(0).after(Duration::from_hours(72)));
    let rule_names = rules.rule_names().remove(0).unwrap();
    let retried = rules.prolong(&stored, &rule_names, later).unwrap();
    assert_eq!(rules.prolong(&retried, &rule_names, later), None);
    assert_eq!(first_day(retried), Some(12));

    let forever = switched(stored, &format!("{BOTH}, retention: {{ unknown: never }}"));
    let forgotten = KeyRuleSet::without_previous(&forever).unwrap();
    assert!(!rules.generation(&forgotten).unwrap().has_inactive(&rule_names));
    assert_eq!(first_day(forgotten), Some(0));
    assert_eq!(first_day(forever), None);
}

#[test]
fn the_previous_ids_of_orders_stay_for_a_retention_after_their_last_unknown_key() {
    const ORDERS: &str = "key: { from: /id, client_key: ignore }, \
        retention: { completed: 90d, unknown: never }";
    let on = |day: u64| Timestamp::from_millis(0).after(Duration::from_hours(24 * day));
    let both = format!("{BOTH}, {ORDERS}");
    let mut stored = switched(scoped(&format!("scope: none, {ORDERS}")).text(), &both);
    let first_day = |stored: &[u8]| {
        let (rules, next) = (scoped(&both), KeyRuleSet::without_previous(stored).unwrap());
        (0..999).find(|day| rules.keys_lost(stored, &next, &UnknownKeys::new(), on(*day)).is_none())
    };
    assert_eq!(first_day(&stored), Some(91));

    // The second key began after the first was resolved, so it has a new id.
    for (begun, census, wanted) in [(0, 30, 121), (40, 50, 121)] {
        let rules = SharedRules::of(scoped(&both));
        rules.note_unknown([("pay".into(), on(begun))].into());
        assert!(agree(&mut stored, &rules, census));
        assert_eq!(first_day(&stored), Some(wanted));
    }
}

fn retired(route: &str) -> String {
    route.replace("scope", "mode: retire, scope")
}

/// Whether `doctor` allows the removal on this day. Checks that the ledger agrees with it.
pub(super) fn may_remove(
    stored: &[u8],
    retiring: &SharedRules,
    without: &[&str],
    day: u64,
) -> bool {
    let now = Timestamp::from_millis(0).after(Duration::from_hours(24 * day));
    let is_over = format!("{:?}", retiring.switch_findings(stored, now)).contains("can remove");
    let without = rules(without);
    assert_eq!(agree(&mut stored.to_vec(), &without, day), is_over, "day {day}");
    assert!(without.open_conflicts().is_empty());
    is_over
}

#[test]
fn a_retired_route_can_go_a_retention_after_the_last_gateway_has_protected_it() {
    let other = PAY.replace("pay", "other");
    // The second gateway has a conflict, so it can't store its rules.
    for other_before in [other.clone(), other.replace("scope", "mode: watch, scope")] {
        let (protecting, retiring) =
            (rules(&[PAY, &other_before, REST]), rules(&[&retired(PAY), &other, REST]));
        let mut stored = rules(&[REST]).text();
        for (gateway, day) in
            [(&protecting, 0), (&retiring, 0), (&protecting, 5), (&retiring, 5), (&retiring, 9)]
        {
            assert!(agree(&mut stored, gateway, day));
            assert_eq!(refuses(gateway, "POST", "/pay"), [false, false]);
        }
        assert!(!may_remove(&stored, &retiring, &[&other, REST], 13));
        assert!(may_remove(&stored, &retiring, &[&other, REST], 14));
    }
}

#[test]
fn a_retired_route_ends_the_refusals_of_a_rollback_and_allows_no_second_one() {
    let (_, mut stored) = outdated(&[REST], &[PAY, REST]);
    let retiring = rules(&[&retired(PAY), REST]);
    assert!(agree(&mut stored, &retiring, 1) && retiring.open_conflicts().is_empty());
    assert!(!may_remove(&stored, &retiring, &[REST], 8));
    assert!(may_remove(&stored, &retiring, &[REST], 9));
    // A gateway without its ledger knows only its own rules.
    assert!(!agree(&mut retiring.text(), &rules(&[REST]), 99));
}

#[test]
fn a_retired_part_of_a_route_waits_for_the_keys_of_the_whole() {
    let plain = "name: search, match: { path: /pay/search }";
    let part = format!("{plain}, idempotency: {{ scope: none, namespace: pay }}");
    let (retiring, mut stored) = (rules(&[&retired(&part), PAY]), rules(&[PAY]).text());
    assert!(agree(&mut stored, &retiring, 0) && agree(&mut stored, &retiring, 8));
    assert!(!may_remove(&stored, &retiring, &[plain, PAY], 8));
    assert!(may_remove(&stored, &retiring, &[plain, PAY], 9));
}

#[test]
fn a_retired_route_waits_for_its_unknown_keys() {
    for (unknown, end) in [("never", 11), ("7d", 10)] {
        let pay = PAY.replace("7d", unknown);
        let (retiring, mut stored) = (rules(&[&retired(&pay), REST]), rules(&[&pay, REST]).text());
        for (day, route) in [(0, None), (1, Some("pay")), (8, Some("pay")), (9, None)] {
            retiring.note_unknown(
                route.iter().map(|it| ((*it).into(), Timestamp::from_millis(0))).collect(),
            );
            assert!(agree(&mut stored, &retiring, day));
        }
        assert!(!may_remove(&stored, &retiring, &[REST], end - 1));
        assert!(may_remove(&stored, &retiring, &[REST], end));
    }
}

#[test]
fn the_name_of_a_route_does_not_choose_the_advice() {
    for name in ["pay", "scope", "key_secret"] {
        let with = |settings: &str| {
            let matching = "match: { path_prefix: /pay }";
            model(&[&format!("name: {name}, {matching}, idempotency: {{ {settings} }}")])
        };
        let old = with("scope: none, namespace: a");
        for (settings, advice) in [
            ("scope: none, namespace: b", "with `mode: retire`"),
            ("scope: [B], namespace: a", "into `previous_scope`"),
        ] {
            let conflicts = old.key_conflicts(&with(settings));
            assert!(matches!(&conflicts[..], [only] if only.contains(advice)), "{conflicts:?}");
        }
    }
}
