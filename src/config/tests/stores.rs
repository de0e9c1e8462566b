//! Checks what the sections of PostgreSQL, Redis and etcd mean. `tests/config` has their errors.

use std::{assert_matches, collections::BTreeMap, time::Duration};

use oncegate_core::{domain::Secret, tls::NameCheck};
use oncegate_databases::{
    AfterRestart, Database, Options,
    drivers::{etcd, redis},
};
use oncegate_ledger::Password;
use oncegate_tower::common::LedgerKind;
use serde_json::json;

use crate::config::{self, Setup};

const URL: &str = "postgres://shop:pa55word@localhost:6432/payments";

fn file(ledger: &str) -> String {
    format!(
        "listen: {{ address: ':8080' }}\n\
         admin: {{ address: 'localhost:9090' }}\n\
         ledger: {{ {ledger} }}\n\
         upstreams: {{ api: {{ endpoints: 'http://api' }} }}\n\
         routes:\n\
         - name: all\n  match: {{ path_prefix: / }}\n  upstream: api\n  \
           idempotency: {{ scope: X-Api-Key, namespace: all, on_session_loss: settle }}\n"
    )
}

fn environment() -> BTreeMap<String, String> {
    BTreeMap::from([("URL".to_owned(), URL.to_owned())])
}

fn load(ledger: &str) -> Setup {
    let loaded = Setup::parse("x.yaml", file(ledger).as_bytes(), &environment());
    loaded.unwrap_or_else(|errors| panic!("{}", config::render_errors(&errors)))
}

fn section(kind: &str, fields: &str) -> Setup {
    load(&format!("kind: {kind}, {kind}: {{ {fields} }}"))
}

fn store(kind: &str, fields: &str) -> (Database, Options) {
    let LedgerKind::Shared(shared) = section(kind, fields).config.ledger.kind else {
        panic!("{kind} is not a shared ledger");
    };
    (shared.database, shared.options)
}

#[test]
fn a_url_means_the_same_as_its_parts() {
    let parts = "hosts: localhost:6432, database: payments, user: shop, password: pa55word";
    assert_eq!(store("postgres", "url: '${URL}'"), store("postgres", parts));
    let beside = "url: 'postgres://localhost:6432/payments', user: shop, password: pa55word";
    assert_eq!(store("postgres", beside), store("postgres", parts));

    let records = |fields| {
        let zookeeper = "kind: zookeeper, zookeeper: { servers: zk:2181 }";
        load(&format!("{zookeeper}, records: {{ postgres: {{ {fields} }} }}")).config
    };
    assert_eq!(records("url: '${URL}'"), records(parts));
}

#[test]
fn each_setting_reaches_its_driver() {
    let login = "hosts: [a:1, b:2], user: me, password: pw, sessions: 3, session_timeout: 4s";
    let (hosts, user) = (vec!["a:1".to_owned(), "b:2".to_owned()], Some("me".to_owned()));
    let password = Some(Password::new(Secret::new(b"pw".as_slice())));
    let options = Options {
        sessions: 3,
        session_timeout: Duration::from_secs(4),
        after_restart: AfterRestart::Verify,
        write_back: 64 << 20,
    };
    let redis = redis::Settings {
        hosts: hosts.clone(),
        prefix: "shop:keys".to_owned(),
        database: 0,
        user: user.clone(),
        password: password.clone(),
        tls: None,
        name_check: NameCheck::Host,
        min_replicas: 1,
        durability: redis::Durability::Unchecked,
    };
    let fields = format!("{login}, prefix: 'shop:keys', min_replicas: 1, durability: unchecked");
    assert_eq!(store("redis", &fields), (Database::Redis(redis), options));

    let prefix = "/shop/keys".to_owned();
    let etcd = etcd::Settings {
        hosts,
        prefix,
        user,
        password,
        tls: None,
        name_check: NameCheck::Host,
        quota: 8 << 30,
        known: etcd::Known::default(),
    };
    let fields = format!("{login}, prefix: /shop/keys, quota: 8GiB, after_restart: trust");
    let options = Options { after_restart: AfterRestart::Trust, write_back: 0, ..options };
    assert_eq!(store("etcd", &fields), (Database::Etcd(etcd), options));
}

#[test]
fn the_cas_of_the_system_never_count_without_a_host_name() {
    for (kind, place) in
        [("postgres", "url: '${URL}'"), ("postgres", "hosts: a:1"), ("redis", "hosts: a:1")]
    {
        for (fields, wrong) in [
            ("verify: ca", "needed to accept any name"),
            ("server_name: 'shop:payments'", "is not a host name"),
            ("verify: ca, server_name: db", "has no effect"),
        ] {
            let text = file(&format!("kind: {kind}, {kind}: {{ {place}, tls: {{ {fields} }} }}"));
            let errors = Setup::parse("x.yaml", text.as_bytes(), &environment()).unwrap_err();
            assert!(config::render_errors(&errors).contains(wrong), "{kind}: {fields}");
        }
    }
}

#[test]
fn the_effective_configuration_has_the_defaults_and_no_secret() {
    let setup = section("postgres", "url: '${URL}'");
    let postgres = json!({
        "url": "<hidden>", "sessions": 2, "session_timeout": "12s", "after_restart": "verify",
    });
    let ledger =
        json!({ "kind": "postgres", "timeout": "5s", "write_back": "64MiB", "postgres": postgres });
    assert_eq!(setup.effective()["ledger"], ledger);
    assert!(!format!("{setup:?}").contains("pa55word"));

    for kind in ["postgres", "redis", "etcd"] {
        let setup = section(kind, "hosts: a:1, user: me, password: pa55word");
        assert_eq!(setup.effective()["ledger"][kind]["password"], "<hidden>");
        assert!(!format!("{setup:?}").contains("pa55word"));
    }
}

#[test]
fn risky_settings_get_their_warnings() {
    for (kind, fields, expected) in [
        ("postgres", "url: '${URL}'", ""),
        ("postgres", "url: 'postgres://db/a?sslmode=verify-full'", ""),
        ("postgres", "hosts: [localhost:1, db:1]", "ledger-without-tls"),
        ("postgres", "hosts: '[::1]:1', after_restart: trust", "ledger-trust"),
        ("redis", "hosts: localhost:1, durability: unchecked", "ledger-unchecked"),
        ("redis", "hosts: redis:1, password: pw, tls: {}", ""),
        ("redis", "url: 'rediss://:pw@redis'", ""),
        ("redis", "url: 'redis://redis'", "ledger-without-tls ledger-auth"),
        ("redis", "hosts: localhost:1, min_replicas: 1, after_restart: trust", "ledger-trust"),
        ("redis", "hosts: redis:1, tls: {}", "ledger-auth"),
        ("etcd", "hosts: etcd:1", "ledger-without-tls ledger-auth"),
    ] {
        let setup = section(kind, fields);
        let warnings = setup.warnings.iter().filter(|it| it.field().starts_with("ledger"));
        let names = warnings.filter_map(|it| it.text().rsplit_once('[')?.1.strip_suffix(']'));
        let dangers = setup.dangers.iter().filter(|it| it.error.field().starts_with("ledger"));
        let names = names.chain(dangers.map(|it| &*it.usual().line));
        assert_eq!(names.collect::<Vec<_>>().join(" "), expected, "{kind}: {fields}");
    }
}

#[test]
fn a_reload_gives_a_new_password_to_the_running_ledger() {
    let records = "kind: zookeeper, zookeeper: { servers: zk:2181 }, records: { postgres:";
    for ledger in [
        "kind: postgres, postgres: { url: 'postgres://me:WORD@a/b' }".to_owned(),
        "kind: postgres, postgres: { hosts: a:1, user: me, password: WORD }".to_owned(),
        "kind: redis, redis: { hosts: a:1, user: me, password: WORD }".to_owned(),
        "kind: etcd, etcd: { hosts: a:1, user: me, password: WORD }".to_owned(),
        format!("{records} {{ url: 'postgres://me:WORD@a/b' }} }}"),
        format!("{records} {{ hosts: a:1, user: me, password: WORD }} }}"),
    ] {
        let with = |password| load(&ledger.replace("WORD", password));
        let running = with("first");
        let mut in_effect = running.clone();
        for password in ["second", "third"] {
            let mut new = with(password);
            assert_eq!(in_effect.needs_restart(&new), [""; 0], "{ledger}");
            assert_ne!(running.ledger, new.ledger, "a comparison applies nothing");
            new.config.ledger.hand_passwords_to(&in_effect.ledger);
            assert_eq!(running.ledger, with(password).ledger, "{ledger}");
            in_effect = new;
        }
        let other_user = load(&ledger.replace("me", "you"));
        assert_eq!(running.needs_restart(&other_user).len(), 1, "{ledger}");
    }
}

#[test]
fn a_reload_refuses_a_new_digest_password_because_it_is_the_identity() {
    let with = |password: &str| {
        let auth = format!("{{ scheme: digest, credentials: 'me:{password}' }}");
        section("zookeeper", &format!("servers: zk:2181, auth: {auth}"))
    };
    assert_eq!(with("old").needs_restart(&with("new")).len(), 1);
}

#[test]
fn a_reload_refuses_other_changes_and_says_whether_a_restart_keeps_the_keys() {
    let old = section("redis", "hosts: a:1");
    assert_eq!(old.needs_restart(&section("redis", "hosts: [a:1], sessions: 2")), [""; 0]);
    for (kind, fields, ending) in [
        ("redis", "hosts: a:1, sessions: 3", "restart to apply"),
        ("redis", "hosts: a:1, password: new", "restart to apply"),
        ("redis", "hosts: b:1", "are another cluster, the stored keys stay behind, and their"),
        ("redis", "hosts: a:1, prefix: other", "names another place"),
        ("postgres", "hosts: a:1", "names another place"),
    ] {
        let [conflict] = old.needs_restart(&section(kind, fields)).try_into().unwrap();
        assert!(conflict.contains(ending), "{fields}: {conflict}");
        assert_eq!(conflict.contains("run again"), ending != "restart to apply", "{conflict}");
    }
}

fn errors(ledger: &str) -> String {
    let errors = Setup::parse("x.yaml", file(ledger).as_bytes(), &environment()).unwrap_err();
    config::render_errors(&errors)
}

#[test]
fn a_url_of_redis_says_the_same_as_its_fields() {
    for (url, fields) in [
        ("redis://cache", "hosts: cache:6379"),
        ("redis://:p%40ss@cache:7/", "hosts: cache:7, password: p@ss"),
        (
            " rediss://me:pw@[::1]:7,b:8/0 ",
            "hosts: ['[::1]:7', b:8], user: me, password: pw, tls: {}",
        ),
    ] {
        assert_eq!(store("redis", &format!("url: '{url}'")), store("redis", fields), "{url}");
    }
    let setup = section("redis", "url: 'redis://me:pa55word@cache/3', prefix: '{pay}:keys'");
    assert_eq!(setup.effective()["ledger"]["redis"]["url"], "<hidden>");
    assert!(!format!("{setup:?}").contains("pa55word"));
    let in_database = section("redis", "url: 'redis://cache/3'");
    assert_eq!(in_database.plan().backend().place(), "redis 3/oncegate");
}

#[test]
fn mistakes_in_a_url_of_redis_are_named_without_its_password() {
    for (fields, wrong) in [
        ("url: 'https://:pa55word@cache'", "is not a URL of Redis"),
        ("url: 'redis://:pa55word@cache/zero'", "database that is not a number"),
        ("url: 'rediss://:pa55word@cache?ssl_cert_reqs=none'", "has parameters"),
        ("url: 'redis://pa55word@cache'", "has a user, but no password"),
        ("url: 'redis://:pa55/word@cache'", "percent-encode"),
        ("url: 'redis://:pa55word@cache', password: other", "differs from the one in `url`"),
        ("url: 'redis://:pa55word@cache', hosts: a:1", "can't be used with `url`"),
        ("url: 'rediss://:pa55word@cache', tls: { verify: ca }", "needed to accept any name"),
        ("hosts: a:1, prefix: 'a{}'", "is not a prefix"),
        ("hosts: a:1, prefix: '{a}{b}'", "is not a prefix"),
    ] {
        let said = errors(&format!("kind: redis, redis: {{ {fields} }}"));
        assert!(said.contains(wrong) && !said.contains("pa55"), "{fields}: {said}");
    }
}

#[test]
fn only_ledgers_whose_failovers_lose_writes_have_write_back() {
    for (size, bytes) in [("off", 0), ("1GiB", 1 << 30)] {
        let text = file(&format!("kind: redis, write_back: {size}, redis: {{ hosts: a:1 }}"));
        let setup = Setup::parse("x.yaml", text.as_bytes(), &environment()).unwrap();
        assert_matches!(&setup.ledger.kind, LedgerKind::Shared(it) if it.options.write_back == bytes);
    }
    assert!(
        errors("kind: etcd, write_back: 1GiB, etcd: { hosts: a:1 }").contains("only works with")
    );
    assert_eq!(section("etcd", "hosts: a:1").effective()["ledger"].get("write_back"), None);
}

#[test]
fn pgsslmode_gets_a_warning_if_it_asks_for_more_than_the_file() {
    for (mode, query, is_warned) in [
        ("verify-full", "gssencmode=disable", true),
        ("require", "sslmode=disable", true),
        ("verify-full", "sslmode=require", false),
        ("prefer", "", false),
    ] {
        let text =
            file(&format!("kind: postgres, postgres: {{ url: 'postgres://localhost/a?{query}' }}"));
        let environment = BTreeMap::from([("PGSSLMODE".to_owned(), mode.to_owned())]);
        let warnings = Setup::parse("x.yaml", text.as_bytes(), &environment).unwrap().warnings;
        assert_eq!(
            warnings.iter().any(|it| it.text().contains("clear text; write `sslmode")),
            is_warned,
            "{mode}"
        );
    }
}
