//! A setting that can pay twice or leak is refused unless `allow` names it, and similar safe ones pass.

use crate::{MINIMAL, REPORTS, Report, check_text, folder};

const LEDGER: &str = "{ kind: embedded, embedded: { path: ledger.redb } }";

impl Report {
    /// The names that the errors ask for.
    fn names(&self) -> Vec<&str> {
        let errors = self.messages.lines().filter(|line| !line.contains(": warning: "));
        errors.filter_map(|line| line.rsplit_once(" instead [")?.1.strip_suffix(']')).collect()
    }
}

/// The names that `check` asks for, after it has shown that they suffice.
fn needed(file: &str) -> String {
    let report = check_text(file);
    let mut names = report.names();
    names.dedup();
    assert_eq!(report.passes, names.is_empty(), "{}", report.messages);
    let allowed = check_text(&format!("{file}\nallow: [{}]", names.join(", ")));
    assert!(allowed.passes && !allowed.messages.contains("allow["), "{}", allowed.messages);
    names.join(" ")
}

fn with_rules(rules: &str) -> String {
    MINIMAL.replace("scope: [X-Api-Key]", rules)
}

/// A second route, to `upstream`.
fn with_route(file: &str, upstream: &str, rules: &str) -> String {
    let stripe = "  stripe: { endpoints: ['http://127.0.0.1:9001'] }\nroutes:";
    format!(
        "{}  - {{ name: other, match: {{ path: /other }}, upstream: {upstream}, idempotency: {{ {rules} }} }}",
        file.replace("routes:", stripe)
    )
}

#[test]
fn a_file_passes_with_the_names_that_its_errors_give() {
    let file = std::fs::read_to_string(folder().join("dangers.yaml")).unwrap();
    let names = REPORTS["dangers.yaml"].names();
    let report = check_text(&format!("{file}allow: [{}]", names.join(", ")));
    assert!(names.len() > 12 && report.passes, "{}", report.messages);
}

#[test]
fn only_a_known_constant_secret_and_the_account_beside_it_need_no_statement() {
    for (scope, expected) in [
        ("X-Api-Key", ""),
        ("X-Api-Key, X-Account-Id, 'optional:X-Tenant'", ""),
        ("'optional:X-Api-Key', 'optional:cookie:PHPSESSID'", ""),
        ("'cookie:sessionid'", ""),
        ("X-Account-Id", "scope-forgeable"),
        ("X-Public-Key", "scope-forgeable"),
        ("X-Partner-Ref", "scope-forgeable"),
        ("'cookie:user'", "scope-forgeable"),
        ("X-Account-Id, 'optional:X-Api-Key'", "scope-forgeable"),
        ("'optional:X-Account-Id', 'optional:X-Api-Key'", "scope-forgeable"),
        ("Authorization", "scope-authorization"),
        ("X-Auth", "scope-authorization"),
        ("X-Auth, X-Account-Id", "scope-authorization"),
        ("X-Tenant-Key", "scope-authorization"),
        ("X-Api-Key, X-JWT", "scope-authorization"),
        ("X-Api-Key, User-Agent", "scope-authorization"),
        ("X-Api-Key, X-User-Key", "scope-authorization"),
        ("X-Api-Key, X-Token-User", "scope-authorization"),
        ("X-Api-Key, X-Identity", "scope-authorization"),
        ("X-SessionId", "scope-authorization"),
        ("Cookie", "scope-authorization"),
        ("'cookie:accessToken'", "scope-authorization"),
        ("'cookie:appSession'", "scope-authorization"),
        ("'cookie:shop_session'", "scope-authorization"),
    ] {
        assert_eq!(needed(&with_rules(&format!("scope: [{scope}]"))), expected, "{scope}");
    }
}

fn passes(file: &str, allowed: &str) -> bool {
    check_text(&format!("{file}\nallow: [{allowed}]")).passes
}

#[test]
fn an_unknown_name_takes_either_statement_but_a_token_only_one() {
    for (scope, takes_proxy) in [
        ("Private-Merchant-Id", true),
        ("X-Auth", true),
        ("Authorization", false),
        ("X-Amzn-Oidc-Data", false),
        ("X-Api-Key, X-Device", false),
    ] {
        let file = with_rules(&format!("scope: [{scope}]"));
        assert!(passes(&file, "scope-authorization"), "{scope}");
        assert_eq!(passes(&file, "scope-forgeable"), takes_proxy, "{scope}");
    }
}

#[test]
fn a_stated_secret_vouches_for_the_account_beside_it_but_a_proxys_header_does_not() {
    let file = with_rules("scope: [Private-Merchant-Id, X-Account-Id]");
    assert!(passes(&file, "scope-authorization/payments:private-merchant-id"));
    assert!(!passes(&file, "scope-forgeable/payments:private-merchant-id"));
}

#[test]
fn a_statement_covers_one_header_or_cookie() {
    for (name, first, second, lines) in [
        (
            "scope-authorization",
            "X-Shopify-Access-Token",
            "Authorization",
            ["x-shopify-access-token", "authorization"],
        ),
        ("scope-authorization", "'cookie:a_sid'", "X-Auth", ["cookie:a_sid", "x-auth"]),
        ("scope-authorization", "X-Api-Key, X-Auth", "X-Auth", ["+x-auth", "x-auth"]),
        ("scope-forgeable", "X-Account-Id", "X-User", ["x-account-id", "x-user"]),
    ] {
        let (first, second) = (format!("scope: [{first}]"), format!("scope: [{second}]"));
        assert!(passes(&with_route(&with_rules(&first), "payments", &first), name));

        let file = with_route(&with_rules(&first), "payments", &second);
        let lines = lines.map(|subject| format!("{name}/payments:{subject}"));
        assert_eq!(needed(&file), lines.join(" "));
        for allowed in [name, &format!("{name}/payments"), &format!("{name}, {}", lines[0])] {
            assert!(!passes(&file, allowed), "{allowed}");
        }
        assert!(passes(&file, &format!("{name}, {}", lines.join(", "))));
    }
}

#[test]
fn each_plain_name_can_have_a_subject_of_its_own() {
    let file = with_route(&with_rules("scope: [Authorization]"), "payments", "scope: [X-User]");
    assert!(passes(&file, "scope-authorization, scope-forgeable"));
    assert!(!passes(&file, "scope-authorization") && !passes(&file, "scope-forgeable"));
}

#[test]
fn a_statement_covers_one_path_which_its_route_names() {
    let route = |name: &str, matching: &str| {
        format!(
            "  - {{ name: {name}, match: {{ {matching} }}, upstream: payments, \
             idempotency: {{ scope: [X-Api-Key] }} }}\n"
        )
    };
    let file =
        |routes: &[String]| MINIMAL.replace("routes:\n", &format!("routes:\n{}", routes.concat()));
    let shop = route("shop", "path: /shops/1234/pay, methods: [POST]");
    let same = route("same", "path: /shops/1234/pay, methods: [PATCH]");
    assert_eq!(needed(&file(&[shop.clone(), same])), "path-id");
    let orders = |paths| file(&[shop.clone(), route("orders", &format!("path: [{paths}]"))]);
    let lines = needed(&orders("/orders/5678/pay, /pay"));
    assert!(lines.starts_with("path-id/payments:shop path-id/payments:orders:"), "{lines}");
    let lines = lines.replace(' ', ", ");
    assert!(passes(&orders("/pay, /orders/5678/pay"), &lines));
    assert!(!passes(&orders("/orders/9012/pay, /pay"), &lines));
}

#[test]
fn the_cure_for_a_token_keeps_the_other_parts_and_the_stored_keys() {
    let scope = "scope: [Authorization, 'optional:X-Shop']";
    let error = check_text(&with_rules(scope)).messages;
    let written = |key: &str| error.split('`').find(|it| it.starts_with(key)).unwrap();
    let rules = [written("verifier: "), written("scope: "), written("previous_scope: ")].join(", ");
    assert!(rules.contains(r#"["claim:sub", "optional:x-shop"]"#), "{rules}");
    assert!(rules.ends_with(r#"["authorization", "optional:x-shop"]"#), "{rules}");
    let verifiers = written("verifiers: ").replace("ISS", "'https://id.test'");
    assert_eq!(needed(&(with_rules(&rules) + &verifiers)), "");
}

#[test]
fn keyless_needs_a_payer_in_each_request() {
    for (scope, expected) in [
        ("X-Api-Key", "keyless-scope"),
        ("X-Api-Key, 'optional:cookie:sessionid'", "keyless-scope"),
        ("X-Api-Key, 'cookie:sessionid'", ""),
    ] {
        let rules =
            format!("scope: [{scope}], keyless: {{ window: 9s }}, fingerprint: {{ body: raw }}");
        assert_eq!(needed(&with_rules(&rules)), expected, "{scope}");
    }
}

#[test]
fn what_protects_nothing_or_is_written_out_gets_only_a_warning() {
    for (rules, warning) in [
        ("scope: [Authorization], mode: watch", "switch to `mode: protect` will be refused"),
        ("scope: [Authorization], mode: bypass", "[scope-authorization]"),
        ("scope: [X-Api-Key], previous_scope: [Authorization]", "[scope-authorization]"),
        ("scope: none", "[scope-none]"),
    ] {
        let report = check_text(&with_rules(rules));
        assert!(report.passes && report.messages.contains(warning), "{}", report.messages);
    }
    assert_eq!(needed(&with_rules("scope: [Authorization], mode: retire")), "scope-authorization");
}

#[test]
fn a_statement_about_one_upstream_does_not_cover_another() {
    let token = "scope: [Authorization]";
    let own = with_rules(token);
    assert_eq!(needed(&with_route(&own, "payments", token)), "scope-authorization");
    let both = with_route(&own, "stripe", token);
    assert_eq!(needed(&both), "scope-authorization/payments scope-authorization/stripe");
    for (allowed, missing) in [
        (
            "scope-authorization",
            &["scope-authorization/payments", "scope-authorization/stripe"][..],
        ),
        ("scope-authorization, scope-authorization/stripe", &["scope-authorization/payments"]),
    ] {
        assert_eq!(check_text(&format!("{both}\nallow: [{allowed}]")).names(), missing);
    }

    let watched = with_route(&own, "stripe", "scope: [Authorization], mode: watch");
    let report = check_text(&format!("{watched}\nallow: [scope-authorization]"));
    let is_warned = report.messages.contains("write `scope-authorization/stripe`");
    assert!(report.passes && is_warned, "{}", report.messages);
}

#[test]
fn a_recipe_without_a_scope_makes_no_statement_about_a_claim_that_all_callers_have() {
    let verifier = "verifiers: { shops: { jwt: { issuer: 'https://id.test', audience: pay } } }";
    let own = with_rules("verifier: shops, scope: ['claim:aud']");
    let file = format!("{}\n{verifier}", with_route(&own, "stripe", "scope: none"));
    let names = |allowed| check_text(&format!("{file}\nallow: [{allowed}]")).names().join(" ");
    assert_eq!(names("scope-none"), "scope-none/payments");
    assert_eq!(names("scope-none, scope-none/payments"), "");
}

#[test]
fn a_store_on_another_machine_needs_a_login() {
    for (ledger, expected) in [
        ("zookeeper, zookeeper: { servers: [localhost:1, '[::1]:2', 127.0.0.1:3] }", ""),
        ("zookeeper, zookeeper: { servers: [localhost:1, localhost:2, zk:3] }", "zookeeper-auth"),
        (
            "zookeeper, zookeeper: { servers: zk:1, auth: { scheme: digest, credentials: 'a:b' } }",
            "",
        ),
        (
            "zookeeper, zookeeper: { servers: zk:1, auth: { scheme: digest, credentials: 'a:change-me' } }",
            "zookeeper-auth",
        ),
        ("redis, redis: { hosts: localhost:1 }", ""),
        ("redis, redis: { hosts: redis:1 }", "ledger-auth"),
    ] {
        let file = MINIMAL.replace(LEDGER, &format!("{{ kind: {ledger} }}"));
        assert_eq!(needed(&file), expected, "{ledger}");
    }
}

#[test]
fn only_a_whole_secret_without_braces_is_refused() {
    for (lines, expected) in [
        ("key_secret: $KEY_SECRET", "plain-reference"),
        ("key_secret: $Rand0m-and-long-enough", ""),
        ("key_secret: the-new-long-secret\nprevious_key_secret: $KEY_SECRET", ""),
    ] {
        assert_eq!(needed(&format!("{MINIMAL}{lines}")), expected, "{lines}");
    }
    assert_eq!(needed(&MINIMAL.replace("only-for-this-test", "$TOKEN")), "plain-reference");
    assert_eq!(needed(&MINIMAL.replace("ledger.redb", "$LEDGER")), "");
}

#[test]
fn check_accepts_the_name_for_old_servers_silently() {
    let report = check_text(&format!("{MINIMAL}allow: [zookeeper-version]"));
    assert!(report.passes && !report.messages.contains("zookeeper-version"), "{}", report.messages);
}

#[test]
fn no_error_is_cut_off() {
    let paths: Vec<_> = (0..250).map(|number| format!("'/v{number}/:id'")).collect();
    let unused = |number| format!("  u{number}: {{ endpoints: ['http://127.0.0.1'] }}\n");
    let unused: String = (0..250).map(unused).collect();
    let routes: String = paths
        .iter()
        .enumerate()
        .flat_map(|(number, path)| {
            [
                format!(
                    "  - {{ name: r{number}, match: {{ path_prefix: {path} }}, upstream: payments, "
                ),
                "idempotency: { scope: [X-Api-Key] } }\n".to_owned(),
            ]
        })
        .collect();
    let report = check_text(&MINIMAL.replace("routes:\n", &format!("{unused}routes:\n{routes}")));
    let lines = (0..250).map(|number| format!("path-pattern/payments:r{number}"));
    assert_eq!(report.names(), lines.collect::<Vec<_>>());
    assert_eq!(report.summary, "x.yaml: 250 errors");
}

#[test]
fn a_plain_name_that_was_written_for_something_else_covers_no_rolling_cookie() {
    let with_cookie =
        |rules| with_route(&with_rules(rules), "payments", "scope: ['cookie:appSession']");
    for (rules, allowed) in [
        ("scope: [X-Api-Key], previous_scope: [Authorization]", "scope-authorization"),
        ("scope: [X-Shopify-Access-Token], mode: bypass", "scope-authorization"),
        ("scope: [X-Merchant-Id]", "scope-forgeable, scope-authorization/payments:x-merchant-id"),
    ] {
        assert!(!passes(&with_cookie(rules), allowed), "{rules}");
    }
}

#[test]
fn a_header_that_the_proxy_sets_vouches_for_no_account() {
    let file = with_rules("scope: [X-Tenant-Id, X-Env]");
    let of_proxy = "scope-forgeable/payments:x-env";
    assert!(passes(&file, "scope-authorization"));
    assert!(!passes(&file, "scope-forgeable") && !passes(&file, of_proxy));
    assert!(passes(&file, &format!("{of_proxy}, scope-forgeable/payments:x-tenant-id")));
}
