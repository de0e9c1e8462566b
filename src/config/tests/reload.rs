//! Checks which changes a reload can apply, and which need a restart.

use std::time::Duration;

use oncegate_core::domain::Timestamp;
use oncegate_ledger::{Conflict, ConflictKind, KeyRules};

use super::support::{MINIMAL, read};

const CATCH_ALL: &str = "  - name: rest\n    match: { path_prefix: / }\n    upstream: payments\n";

/// What to do about a change of keys.
const REBIND: &str = "stop all gateways and run `oncegate keys rebind --config FILE`";

const RETIRE: &str = "keep all settings of the old route, with `mode: retire`, until its keys have expired, or else ";

fn conflicts(old: &str, new: &str) -> Vec<String> {
    read(old).needs_restart(&read(new))
}

#[track_caller]
fn refused(new: &str, conflict: &str) {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    let [message] = <[String; 1]>::try_from(conflicts(&old, new)).unwrap();
    let safe = message
        .strip_prefix(&format!("{conflict}; to change that, "))
        .and_then(|it| it.strip_suffix(REBIND));
    let can_switch = conflict.contains("`scope`") || conflict.contains("`key_secret`");
    assert_eq!(safe.map(|safe| safe.contains("`previous_")), Some(can_switch), "{message}");
}

/// The message must name both ways that keep the keys, before the one that loses them.
#[track_caller]
fn cannot_go_back(new: &str, conflict: &str) {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    let [message] = <[String; 1]>::try_from(conflicts(&old, new)).unwrap();
    let start = format!("{conflict}; a protected path can't go back");
    let places = [&start, "`required: false`", "`mode: retire`", REBIND].map(|it| message.find(it));
    assert!(places[0] == Some(0) && places.is_sorted(), "{message}");
}

#[test]
fn a_route_that_loses_its_protection_is_told_that_it_cannot_go_back() {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    let watching = old.replace("{ scope", "{ mode: watch, scope");
    cannot_go_back(&watching, "route `charges` has `mode: watch`");
    let plain = old.replace("    idempotency: { scope: [X-Api-Key] }\n", "");
    cannot_go_back(&plain, "route `charges` no longer has `idempotency`");
}

#[test]
fn routes_upstreams_and_limits_can_change() {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    assert_eq!(conflicts(&old, &old), [""; 0]);
    let new = old
        .replace("http://127.0.0.1:9000", "http://127.0.0.1:9001")
        .replace("[X-Api-Key]", "[X-Api-Key], retention: { completed: 1h }, required: false")
        + "  - { name: new, match: { path_prefix: /new }, upstream: payments }\n\
           limits: { max_in_flight: 5 }\n\
           drain_timeout: 90s\n\
           log: { level: debug }\n";
    assert_eq!(conflicts(&old, &new), [""; 0]);
}

#[test]
fn a_reload_cannot_change_what_identifies_a_key() {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    let with = |from: &str, to: &str| old.replace(from, to);
    let keys = [
        (with("[X-Api-Key]", "[X-Tenant]"), "route `charges` has another `scope`"),
        (with("{ scope", "{ header: X-Key, scope"), "route `charges` has another `header`"),
        (with("{ scope", "{ namespace: other, scope"), "route `charges` has another `namespace`"),
        (format!("{old}key_secret: correct-horse\n"), "`key_secret` has changed"),
    ];
    for (new, conflict) in &keys {
        refused(new, conflict);
    }
    for (from, to, field) in [
        ("kind: embedded", "timeout: 9s, kind: embedded", "ledger"),
        (":8080", ":8081", "listen"),
        (":9090", ":9091", "admin"),
    ] {
        let conflict = format!("`{field}` has changed; restart to apply");
        assert_eq!(conflicts(&old, &with(from, to)), [conflict]);
    }
}

#[test]
fn a_change_of_the_ledger_that_loses_keys_says_so() {
    let file = "embedded, embedded: { path: ledger.redb }";
    let ensemble = "zookeeper, zookeeper: { servers: ['a:2181'] }";
    for (old, new, loses_keys) in [
        (file, ensemble, true),
        (ensemble, file, true),
        (file, "embedded, embedded: { path: other.redb }", true),
        (file, "embedded, embedded: { durability: memory }", true),
        (ensemble, "zookeeper, zookeeper: { servers: ['a:2181'], root: /other }", true),
        (ensemble, "zookeeper, zookeeper: { servers: ['b:2181'] }", true),
        (ensemble, "zookeeper, zookeeper: { servers: ['a:2181'], sessions: 3 }", false),
    ] {
        let found = conflicts(&MINIMAL.replace(file, old), &MINIMAL.replace(file, new));
        assert_eq!(found[0].contains("retries run again"), loses_keys, "{new}: {found:?}");
    }
}

/// Replaces the stored rules of one configuration by those of another, after some hours.
fn replaced(stored: &[u8], new: &str, hours: u64) -> Result<Vec<u8>, Vec<Conflict>> {
    let now = Timestamp::from_millis(0).after(Duration::from_hours(hours));
    read(new).key_rule_set().replace(stored, now, now)
}

/// Retries of its payments would otherwise run as new requests.
#[test]
fn a_removed_route_counts_until_its_keys_have_expired() {
    let removed = MINIMAL.replace("charges", "refunds");
    let changed = MINIMAL.replace("[X-Api-Key]", "[X-Tenant]");
    let week = MINIMAL.replace("{ scope", "{ retention: { unknown: 7d }, scope");
    let stored = replaced(&read(&week).key_rule_set().text(), &removed, 0).unwrap();
    // Another start changes nothing.
    assert_eq!(replaced(&stored, &removed, 1).unwrap(), stored);

    // A day for a rolling restart, 7 days until an operator decides, and one for that answer.
    let kept = (1 + 7 + 1) * 24;
    let conflicts = replaced(&stored, &changed, kept - 1).unwrap_err();
    assert_eq!(
        conflicts,
        [Conflict::new(ConflictKind::Scope, "route `charges` has another `scope`")]
    );
    assert!(replaced(&stored, &changed, kept).is_ok());
}

#[test]
fn a_removed_route_is_remembered_as_long_as_its_oldest_keys() {
    let long = MINIMAL.replace("{ scope", "{ retention: { completed: 30d, unknown: 7d }, scope");
    let short = long.replace("30d", "1d");
    let changed = MINIMAL.replace("[X-Api-Key]", "[X-Tenant]");
    let stored = replaced(&read(&long).key_rule_set().text(), &short, 0).unwrap();
    let stored = replaced(&stored, &MINIMAL.replace("charges", "refunds"), 1).unwrap();
    assert!(replaced(&stored, &changed, 30 * 24).is_err());
    assert!(replaced(&stored, &changed, 40 * 24).is_ok());
}

#[test]
fn a_configuration_can_come_back_as_it_was() {
    let refunds = "routes:\n  - { name: refunds, match: { path_prefix: /v1/charges/refunds }, \
                   upstream: payments, idempotency: { scope: [X-Api-Key] } }";
    let old = MINIMAL.replace("routes:", refunds);
    assert_ne!(old, MINIMAL);
    let moved = old.replace("/v1", "/v2");
    let stored = replaced(&read(&old).key_rule_set().text(), &moved, 0).unwrap();
    assert!(replaced(&stored, &old, 1).is_ok());
}

/// Without the place, a retry that has its key in the body would run without protection.
#[test]
fn a_place_for_keys_can_be_added_but_not_changed() {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    let from = |place: &str| old.replace("{ scope", &format!("{{ key: {{ from: {place} }}, scope"));
    let (one, other) = (from("/one"), from("/other"));
    assert_eq!(conflicts(&old, &one), [""; 0]);
    for new in [&other, &old] {
        let conflict =
            format!("route `charges` has another `key.from`; to change that, {RETIRE}{REBIND}");
        assert_eq!(conflicts(&one, new), [conflict]);
    }
}

#[test]
fn a_route_cannot_get_another_namespace_by_a_new_name() {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    refused(
        &old.replace("name: charges", "name: payments"),
        "route `payments` gets requests of route `charges` and has another `namespace`",
    );
}

#[test]
fn a_route_with_a_written_namespace_can_be_renamed() {
    let old = format!("{MINIMAL}{CATCH_ALL}").replace("{ scope", "{ namespace: money, scope");
    assert_eq!(conflicts(&old, &old.replace("name: charges", "name: payments")), [""; 0]);
}

#[test]
fn keyed_requests_cannot_fall_to_a_route_that_does_not_protect_them() {
    let old = format!("{MINIMAL}{CATCH_ALL}");
    cannot_go_back(
        &old.replace("/v1/charges }", "/v2/charges }"),
        "route `rest` gets requests of route `charges` and no longer has `idempotency`",
    );
    cannot_go_back(
        &old.replace("/v1/charges }", "/v1/charges, methods: [POST] }"),
        "route `rest` gets requests of route `charges` and no longer has `idempotency`",
    );
}

#[test]
fn a_route_that_was_tried_before_keeps_its_requests() {
    let refunds = "  - name: refunds\n    match: { path_prefix: /v1/charges/refunds }\n    \
                   upstream: payments\n    idempotency: { scope: [X-Api-Key] }\n  - name: charges";
    let old = MINIMAL.replace("  - name: charges", refunds);
    assert_eq!(conflicts(&old, &old), [""; 0]);
    assert_eq!(
        conflicts(MINIMAL, &old),
        [format!(
            "route `refunds` gets requests of route `charges` and has another `namespace`; to change that, {RETIRE}{REBIND}"
        )]
    );
}

#[test]
fn a_route_that_never_gets_a_request_does_not_block_reloads() {
    let hidden = "  - { name: hidden, match: { path_prefix: /v1/charges/x }, upstream: payments, \
                  idempotency: { scope: [X-Api-Key] } }\n";
    let old = format!("{MINIMAL}{hidden}{CATCH_ALL}");
    for new in [&old, &old.replace(hidden, "")] {
        assert_eq!(conflicts(&old, new), [""; 0]);
    }
}
