//! Unknown keys never expire by default, and each wait for them still gets an end.

use std::time::Duration;

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{KeyRules, stored_rules::switch_at_once};
use oncegate_tower::key_rules::{KeyRuleSet, census::UnknownKeys, shared::SharedRules};

use super::key_rules::{REST, agree, may_remove, model, refuses, rules};

const OLD: &str = "scope: none";
const BOTH: &str = "scope: [B], previous_scope: none";
const WEEK: &str = "retention: { unknown: 7d }";

fn route(name: &str, fields: &[&str]) -> String {
    let fields = fields.join(", ");
    format!("name: {name}, match: {{ path_prefix: /{name} }}, idempotency: {{ {fields} }}")
}

fn pay(fields: &[&str]) -> SharedRules {
    rules(&[&route("pay", fields), REST])
}

fn on(day: u64) -> Timestamp {
    Timestamp::from_millis(0).after(Duration::from_hours(24 * day))
}

/// The route `pay` has a key that has been unknown since day 0.
fn open_key() -> UnknownKeys {
    [("pay".into(), on(0))].into()
}

/// Does what a gateway does on this day. It looks at the `unknown` keys only if its rules ask for that.
fn run(stored: &mut Vec<u8>, gateway: &SharedRules, unknown: UnknownKeys, day: u64) {
    assert!(agree(stored, gateway, day), "day {day}");
    *stored = switch_at_once(gateway, stored.clone(), on(day));
    if gateway.needs_census() {
        gateway.note_unknown(unknown);
        assert!(agree(stored, gateway, day));
    }
}

/// The stored rules after gateways with these fields have run on day 0, one after the other.
fn after(files: &[&[&str]]) -> Vec<u8> {
    let mut stored = pay(files[0]).text();
    for fields in files {
        run(&mut stored, &pay(fields), UnknownKeys::new(), 0);
    }
    stored
}

/// The first day on which `--forget-previous` needs no force.
fn first_day(stored: &[u8], routes: &[&str], unknown: &UnknownKeys) -> Option<u64> {
    let (own, next) = (model(routes).key_rule_set(), KeyRuleSet::without_previous(stored).unwrap());
    (0..100).find(|day| own.keys_lost(stored, &next, unknown, on(*day)).is_none())
}

#[test]
fn the_unknown_keys_of_clients_expire_only_by_a_written_retention() {
    for (fields, unknown) in [
        ("required: true", None),
        ("unknown_outcome: retry", None),
        ("receipts: true", None),
        ("receipts: true, retention: { unknown: never }", None),
        ("receipts: { within: 23h }, retention: { completed: 2d }", None),
        ("receipts: true, retention: { unknown: 2h }", Some(Duration::from_hours(2))),
        ("receipts: { attempts: 5 }, retention: { unknown: 23h }", Some(Duration::from_hours(23))),
    ] {
        let model = model(&[&route("pay", &[OLD, fields])]);
        let rules = model.routes[0].idempotency.as_ref().unwrap();
        assert_eq!(rules.policy.retention.unknown, unknown, "{fields}");
    }
}

#[test]
fn a_previous_value_gets_a_date_whatever_retentions_the_ledger_has_seen() {
    let cases: [(&[&[&str]], u64); 6] = [
        (&[&[OLD], &[BOTH]], 2),
        (&[&[OLD, "retention: { completed: 30d }"], &[OLD], &[BOTH]], 31),
        // The upgrade comes during the change.
        (&[&[OLD, WEEK], &[BOTH, WEEK], &[BOTH]], 9),
        // An upgrade, a rollback and a second upgrade come before it.
        (&[&[OLD, WEEK], &[OLD], &[OLD, WEEK], &[OLD], &[BOTH]], 9),
        (&[&[OLD], &[BOTH], &[BOTH, WEEK]], 9),
        (&[&[OLD], &[OLD, WEEK], &[BOTH, WEEK]], 9),
    ];
    for (files, day) in cases {
        let (stored, last) = (after(files), files[files.len() - 1]);
        let routes = [&*route("pay", last), REST];
        assert_eq!(first_day(&stored, &routes, &UnknownKeys::new()), Some(day), "{files:?}");
        assert_eq!(first_day(&stored, &routes, &open_key()), None, "{files:?}");
        let advice = format!("{:?}", pay(last).switch_findings(&stored, on(0)));
        assert!(advice.contains(&on(day).to_string()), "{advice}");
    }
}

#[test]
fn a_previous_value_stays_for_a_retention_after_its_last_unknown_key() {
    let (mut stored, gateway) = (after(&[&[OLD], &[BOTH]]), pay(&[BOTH]));
    run(&mut stored, &gateway, open_key(), 30);
    run(&mut stored, &gateway, [("pay".into(), on(31))].into(), 31);

    let (both, newer) = (route("pay", &[BOTH]), [("pay".into(), on(31))].into());
    assert_eq!(first_day(&stored, &[&both, REST], &newer), Some(32));
}

#[test]
fn unknown_keys_from_after_a_switch_do_not_move_its_date() {
    let (mut stored, gateway) = (after(&[&[OLD], &[BOTH]]), pay(&[BOTH]));
    let since = |day| UnknownKeys::from([("pay".into(), on(day))]);
    // Each key stays unknown for five days.
    for day in 1..20_u64 {
        run(&mut stored, &gateway, since(day.saturating_sub(5)), day);
    }

    let both = route("pay", &[BOTH]);
    assert_eq!(first_day(&stored, &[&both, REST], &since(2)), Some(7));
    let advice = format!("{:?}", gateway.switch_findings(&stored, on(20)));
    assert!(advice.contains(&on(7).to_string()), "{advice}");
}

#[test]
fn an_old_key_that_is_sent_again_still_counts_as_an_old_one() {
    let (mut stored, gateway) = (after(&[&[OLD], &[BOTH]]), pay(&[BOTH]));
    let both = route("pay", &[BOTH]);
    let rule_names = model(&[&both, REST]).key_rule_set().rule_names().remove(0).unwrap();
    run(&mut stored, &gateway, open_key(), 5);
    stored = gateway.prolong(&stored, &rule_names, on(5)).unwrap();

    assert_eq!(first_day(&stored, &[&both, REST], &[("pay".into(), on(5))].into()), None);
}

#[test]
fn the_date_of_one_route_does_not_end_the_longer_wait_of_another() {
    let routes = |scope| [route("pay", &[scope]), route("refund", &[scope, WEEK])];
    let ([old_pay, old_refund], [pay, refund]) = (routes(OLD), routes(BOTH));
    let mut stored = rules(&[&old_pay, &old_refund]).text();
    run(&mut stored, &rules(&[&pay, &refund]), UnknownKeys::new(), 0);

    assert_eq!(first_day(&stored, &[&pay, &refund], &UnknownKeys::new()), Some(9));
}

#[test]
fn one_gateway_with_never_leaves_no_lasting_mark() {
    let mut stored = after(&[&[OLD, WEEK], &[OLD], &[OLD, WEEK]]);
    run(&mut stored, &pay(&[BOTH, WEEK]), UnknownKeys::new(), 10);

    assert!(!agree(&mut stored, &pay(&["scope: [B]", WEEK]), 18));
    assert!(agree(&mut stored, &pay(&["scope: [B]", WEEK]), 19));
}

#[test]
fn a_rolled_back_route_is_refused_for_a_retention_after_its_last_unknown_key() {
    let (old, mut stored) = (rules(&[REST]), rules(&[REST]).text());
    run(&mut stored, &old, UnknownKeys::new(), 0);
    run(&mut stored, &pay(&[OLD, "retention: { completed: 5d }"]), UnknownKeys::new(), 0);

    for (day, is_open, is_refused) in [
        (0, true, true),
        (40, true, true),
        (41, false, true),
        (46, false, true),
        (47, false, false),
    ] {
        run(&mut stored, &old, if is_open { open_key() } else { UnknownKeys::new() }, day);
        assert_eq!(refuses(&old, "POST", "/pay")[0], is_refused, "day {day}");
    }
    assert!(!old.needs_census());
}

#[test]
fn a_shorter_retention_does_not_shorten_the_wait_for_a_retired_route() {
    let retire = [OLD, "mode: retire"];
    let stored = after(&[&[OLD, "retention: { completed: 30d }"], &retire]);

    assert!(!may_remove(&stored, &pay(&retire), &[REST], 30));
    assert!(may_remove(&stored, &pay(&retire), &[REST], 31));
}

#[test]
fn a_route_that_was_retired_before_a_change_to_never_has_no_date_while_a_key_is_unknown() {
    let mut stored = after(&[&[OLD, WEEK], &[OLD, WEEK, "mode: retire"]]);
    let gateway = pay(&[OLD, "mode: retire"]);
    run(&mut stored, &gateway, open_key(), 1);
    assert!(!may_remove(&stored, &gateway, &[REST], 30));

    run(&mut stored, &gateway, UnknownKeys::new(), 30);
    assert!(!may_remove(&stored, &gateway, &[REST], 31));
    assert!(may_remove(&stored, &gateway, &[REST], 39));
}
