//! Checks how a valid file is read: defaults, words, and references to the environment.

use std::{sync::Arc, time::Duration};

use http::{HeaderName, Method, StatusCode};
use oncegate_core::{
    domain::{BodyMode, CallerRule, KeyFormat, Retention, Secret},
    telemetry::KeyNaming,
};
use oncegate_embedded::Durability;
use oncegate_ledger::Takeover;
use oncegate_tower::{
    arbiter::Disposition,
    common::{LedgerKind, Lending},
    message::{ErrorFormat, headers::TrustedProxies},
};

use super::support::{MINIMAL, read, read_in, rules_of, with_rules};
use crate::{
    gateway::proxy::{Balance, Endpoint},
    telemetry::log::Format,
};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);

#[test]
fn settings_that_are_left_out_have_the_documented_defaults() {
    let config = read(MINIMAL);
    assert_eq!(config.gateway_id, "gateway");
    assert_eq!(config.listen.limits.header_timeout, 10 * SECOND);
    assert_eq!(config.listen.body_timeout, 30 * SECOND);
    assert_eq!(config.listen.limits.max_connections, 10_000);
    assert_eq!(config.listen.limits.max_header_size, 64 << 10);
    assert_eq!(config.listen.limits.max_connection_age, 3600 * SECOND);
    assert!(config.listen.http2);
    assert_eq!(config.listen.trusted_proxies, TrustedProxies::default());
    assert_eq!(config.ledger.timeout, 5 * SECOND);
    let path = "ledger.redb".into();
    assert_eq!(config.ledger.kind, LedgerKind::Embedded(Durability::Fsync { path }));
    assert_eq!(config.limits.max_in_flight, 10_000);
    assert_eq!(config.limits.max_in_flight_per_scope, 1_000);
    assert_eq!(config.limits.max_waiters_per_key, 100);
    assert_eq!(config.limits.buffered_bodies, 512 << 20);
    assert_eq!(config.limits.buffered_bodies_per_scope, 128 << 20);
    assert_eq!(config.limits.replay_cache, 64 << 20);
    assert_eq!(config.key_secret, None);
    assert_eq!(config.drain_delay, Duration::ZERO);
    assert_eq!(config.drain_timeout, 90 * SECOND);
    assert_eq!(config.log.format, Format::Json);
    assert_eq!(config.log.level, tracing::Level::INFO);
    assert_eq!(config.log.keys, KeyNaming::Plain);

    let upstream = config.upstream_of(&config.routes[0]);
    assert_eq!(&*upstream.name, "payments");
    assert_eq!(upstream.endpoints, [Endpoint { host: "127.0.0.1".to_owned(), port: 9000 }]);
    assert_eq!(upstream.balance, Balance::LeastRequests);
    assert_eq!(upstream.connect_timeout, 2 * SECOND);
    assert_eq!(upstream.request_timeout, 80 * SECOND);
    assert_eq!(upstream.idle_timeout, SECOND);
    assert_eq!(upstream.stream_timeout, 60 * SECOND);
}

#[test]
fn a_health_check_has_a_path_and_defaults_for_the_rest() {
    let health = |fields: &str| {
        let section = format!("9000'], health: {{ path: /healthz, {fields} }}");
        let config = read(&MINIMAL.replace("9000']", &section));
        config.upstreams[0].health.clone().unwrap()
    };
    let check = health("");
    assert_eq!((check.path.as_str(), &check.host), ("/healthz", &None));
    assert_eq!((check.status.to_string(), check.interval), ("200".to_owned(), 5 * SECOND));
    assert_eq!(check.timeout, 2 * SECOND);
    assert_eq!(health("interval: 1s").timeout, SECOND);
    assert_eq!(health("status: 2xx").status.to_string(), "2xx");
}

#[test]
fn idempotency_has_the_defaults_of_the_documentation() {
    let rules = rules_of(read(MINIMAL));
    assert_eq!(rules.header, "idempotency-key");
    assert!(rules.required);
    let scope = HeaderName::from_static("x-api-key");
    assert_eq!(rules.scope, CallerRule::of_headers([scope]));
    assert_eq!(&*rules.namespace, "charges");
    assert_eq!((rules.key.max_length, rules.key.format), (255, KeyFormat::Any));
    assert_eq!(rules.recipe.mode, BodyMode::Raw);
    assert_eq!(rules.recipe.headers, [http::header::AUTHORIZATION]);
    assert_eq!(rules.wait, Some(10 * SECOND));
    assert_eq!(rules.policy.takeover, Takeover::Never);
    assert_eq!(rules.policy.settles_within, None);
    let retention = Retention { completed: DAY, unknown: None };
    assert_eq!(rules.policy.retention, retention);
    assert_eq!(rules.max_request_body, 1 << 20);
    assert_eq!(rules.max_stored_body, 64 << 10);
    assert_eq!(rules.policy.responses, Arc::default());
    assert!(rules.forward_key);
    assert_eq!(rules.replay_header, "idempotent-replayed");
    assert!(rules.drop_headers.is_empty());
}

#[test]
fn each_word_of_each_choice_means_what_it_says() {
    let unknown = |words| with_rules(&format!("unknown_outcome: {words}")).policy.takeover;
    assert_eq!(unknown("reject"), Takeover::Never);
    assert_eq!(unknown("retry"), Takeover::UpTo(3));
    assert_eq!(unknown("{ retry: {} }"), Takeover::UpTo(3));
    assert_eq!(unknown("{ retry: { attempts: 5 } }"), Takeover::UpTo(5));

    let wait = |words| with_rules(&format!("in_progress: {words}")).wait;
    assert_eq!(wait("reject"), None);
    assert_eq!(wait("{ wait: 250ms }"), Some(SECOND / 4));

    let body = |words| with_rules(&format!("fingerprint: {{ {words} }}")).recipe.mode;
    assert_eq!(body("body: raw"), BodyMode::Raw);
    assert_eq!(body("body: form"), BodyMode::Form);
    assert_eq!(body("body: multipart"), BodyMode::Multipart);
    assert_eq!(body("body: none"), BodyMode::None);
    assert_eq!(body("body: json"), BodyMode::Json);
    let ignoring = with_rules("fingerprint: { body: json, ignore: ['query:t', /a, /b~0c] }");
    let ignored: Vec<_> = ignoring.recipe.ignored.iter().map(ToString::to_string).collect();
    assert_eq!(ignored, ["/a", "/b~0c", "query:t"]);

    let week = with_rules("retention: { unknown: 7d }").policy.retention;
    assert_eq!(week, Retention { completed: DAY, unknown: Some(7 * DAY) });
    assert!(!with_rules("forward_key: strip").forward_key);
    assert_eq!(with_rules("key: { format: uuid }").key.format, KeyFormat::Uuid);
    assert!(with_rules("scope_missing: anonymous").scope.anonymous);
    assert!(!with_rules("required: false").required);
}

#[test]
fn each_word_outside_of_routes_means_what_it_says() {
    let memory = read(&MINIMAL.replace("path: ledger.redb", "durability: memory"));
    assert_eq!(memory.ledger.kind, LedgerKind::Embedded(Durability::Memory));
    let robin = MINIMAL.replace("{ endpoints", "{ balance: round_robin, endpoints");
    assert_eq!(read(&robin).upstreams[0].balance, Balance::RoundRobin);
    let log = |words: &str| read(&format!("{MINIMAL}log: {{ {words} }}\n")).config.log;
    assert_eq!(log("format: text").format, Format::Text);
    assert_eq!(log("keys: hashed").keys, KeyNaming::Hashed);
    for level in ["error", "warn", "info", "debug", "trace"] {
        assert_eq!(log(&format!("level: {level}")).level.as_str().to_lowercase(), level);
    }
}

#[test]
fn the_errors_of_a_route_have_the_format_that_it_names() {
    assert_eq!(read(MINIMAL).routes[0].errors, ErrorFormat::Problem);
    for (word, format) in [
        ("problem", ErrorFormat::Problem),
        ("stripe", ErrorFormat::Stripe),
        ("acp", ErrorFormat::Acp),
    ] {
        let config =
            read(&MINIMAL.replace("    upstream:", &format!("    errors: {word}\n    upstream:")));
        assert_eq!(config.routes[0].errors, format);
        assert_eq!(read(&config.effective().to_string()).routes[0].errors, format);
    }
}

#[test]
fn an_exact_status_beats_its_class() {
    let rules = with_rules("responses: { 404: release, 4xx: unknown, 5xx: store }");
    let responses = &rules.policy.responses;
    let says = |status| responses.disposition(StatusCode::from_u16(status).unwrap(), false, 1);
    assert_eq!(says(404), Disposition::Release);
    assert_eq!(says(400), Disposition::Unknown);
    assert_eq!(says(503), Disposition::Store);
    assert_eq!(says(302), Disposition::Store);
}

#[test]
fn only_the_methods_of_the_route_are_keyed_or_else_post_and_patch() {
    let route = &read(MINIMAL).routes[0];
    assert!(route.is_keyed(&Method::POST) && route.is_keyed(&Method::PATCH));
    assert!(!route.is_keyed(&Method::GET) && !route.is_keyed(&Method::PUT));

    let put = MINIMAL.replace("/v1/charges }", "/v1/charges, methods: [PUT] }");
    let route = &read(&put).routes[0];
    assert!(route.is_keyed(&Method::PUT) && !route.is_keyed(&Method::POST));
}

#[test]
fn prefixes_cover_whole_segments() {
    let matching = |prefix: &str, more: &str| {
        let fields = format!("{{ path_prefix: {prefix}{more} }}");
        read(&MINIMAL.replace("{ path_prefix: /v1/charges }", &fields))
            .config
            .routes
            .remove(0)
            .matching
    };
    let charges = matching("/v1/charges", "");
    assert!(charges.covers(&matching("/v1/charges/x", "")));
    assert!(!charges.covers(&matching("/v1/charges-old", "")));
    assert!(!charges.overlaps(&matching("/v1/charges-old", "")));
    assert!(!charges.covers(&matching("/v1", "")));
    assert!(charges.overlaps(&matching("/v1", "")));
    assert!(matching("/", "").covers(&charges));
    assert_eq!(matching("/v1/charges/", ""), charges, "a slash at the end says nothing more");

    let post = matching("/v1/charges", ", methods: [POST]");
    assert!(charges.covers(&post) && !post.covers(&charges) && post.overlaps(&charges));
    assert!(!post.overlaps(&matching("/v1/charges", ", methods: [PUT]")));
    let host = matching("/v1/charges", ", host: A.Example");
    assert_eq!(host.host.as_deref(), Some("a.example"));
    assert!(charges.covers(&host) && !host.covers(&charges));
    assert!(!host.overlaps(&matching("/v1/charges", ", host: b.example")));
}

#[test]
fn endpoints_come_apart_into_host_and_port() {
    let endpoint = |url: &str| {
        let config = read(&MINIMAL.replace("http://127.0.0.1:9000", url));
        let endpoint = config.upstreams[0].endpoints[0].clone();
        (endpoint.host.clone(), endpoint.port, endpoint.to_string())
    };
    let parts = |host: &str, port, authority: &str| (host.to_owned(), port, authority.to_owned());
    assert_eq!(endpoint("http://Pay.Example/"), parts("pay.example", 80, "pay.example:80"));
    assert_eq!(endpoint("HTTP://pay_1:9000"), parts("pay_1", 9000, "pay_1:9000"));
    assert_eq!(endpoint("http://[::1]:9000"), parts("::1", 9000, "[::1]:9000"));
    assert_eq!(endpoint("http://[::1]"), parts("::1", 80, "[::1]:80"));
}

#[test]
fn references_are_replaced_before_a_value_is_read_quoted_or_plain() {
    let text = MINIMAL
        .replace("'127.0.0.1:8080'", "\"127.0.0.1:${PORT}\", max_connections: '${MANY}'")
        .replace("[X-Api-Key]", "[X-Api-Key], max_stored_body: \"${SIZE}KiB\"")
        + "drain_timeout: ${DRAIN:-50s}\ngateway_id: ${NAME}-$a\n";
    let text = text.replace("-$a", "-a");
    let pairs = [("PORT", "8000"), ("MANY", "7"), ("SIZE", "2"), ("NAME", "gw")];
    let config = read_in(&text, &pairs);
    assert_eq!(config.listen.address.port(), 8000);
    assert_eq!(config.listen.limits.max_connections, 7);
    assert_eq!(config.drain_timeout, 50 * SECOND);
    assert_eq!(config.gateway_id, "gw-a");
    assert_eq!(rules_of(config).max_stored_body, 2048);
}

#[test]
fn a_default_replaces_an_unset_or_empty_variable() {
    let text = format!("{MINIMAL}gateway_id: ${{NAME:-other}}\n");
    assert_eq!(read_in(&text, &[]).gateway_id, "other");
    assert_eq!(read_in(&text, &[("NAME", "")]).gateway_id, "other");
    assert_eq!(read_in(&text, &[("NAME", "mine")]).gateway_id, "mine");
}

#[test]
fn values_from_the_environment_are_plain_text() {
    let text = format!("{MINIMAL}key_secret: ${{SECRET}}\n");
    for value in ["a:{b},[c]#d-e", "${SECRET}", "&anchor-*alias"] {
        let config = read_in(&text, &[("SECRET", value)]);
        assert_eq!(config.key_secret.as_ref().unwrap().expose(), value.as_bytes());
    }
}

#[test]
fn two_dollars_make_a_plain_reference() {
    let text = format!("{MINIMAL}key_secret: $${{SECRET}}$$$$${{}}$x\n");
    let config = read_in(&text, &[("SECRET", "not this")]);
    assert_eq!(config.key_secret.as_ref().unwrap().expose(), b"${SECRET}$$$${}$x");
}

#[test]
fn debug_shows_no_secret() {
    let text = MINIMAL.replace("9090'", "9090', token: tell-nobody") + "key_secret: tell-nobody\n";
    let shown = format!("{:?}", read(&text));
    assert!(!shown.contains("tell-nobody"), "{shown}");
}

#[test]
fn line_ends_and_byte_order_marks_of_other_systems_change_nothing() {
    let windows = format!("\u{feff}{}", MINIMAL.replace('\n', "\r\n"));
    assert_eq!(read(&windows).config, read(MINIMAL).config);
}

const PROBED: &str = "[X-Api-Key], probe: { request: 'GET /v1/charges?key={key}', host: api.example.com, \
     headers: { Authorization: Bearer top-secret }, list: /data, key: /key, caller: /account, \
     created: /created, answers: [{ when: { /status: ok, /paid: true }, status: 201 }] } }";

#[test]
fn the_credentials_of_a_probe_are_not_shown() {
    let config = read(&MINIMAL.replace("[X-Api-Key] }", PROBED));
    let rules = config.routes[0].idempotency.as_ref().unwrap();
    assert!(rules.store_key);
    assert!(!config.effective().to_string().contains("top-secret"));
    assert!(!format!("{config:?}").contains("top-secret"));
}

#[test]
fn the_configuration_in_effect_reads_again_as_the_same_without_its_secrets() {
    let full =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/config/payments.yaml"));
    let full = full.map(|text| text.replace("token: ${ONCEGATE_ADMIN_TOKEN}", ""));
    let memory = MINIMAL.replace("path: ledger.redb", "durability: memory");
    let secrets = format!(
        "{}key_secret: top-secret\n",
        MINIMAL.replace("9090'", "9090', token: very-secret")
    );
    let rules = MINIMAL.replace(
        "[X-Api-Key] }",
        "none, unknown_outcome: { retry: { attempts: 5 } }, in_progress: reject, forward_key: strip, \
         fingerprint: { body: form, headers: [X-A] }, retention: { completed: 90m, unknown: never }, \
         responses: { '404': release, 5xx: unknown, '409': store }, drop_headers: [X-B] }",
    );
    let proxies = MINIMAL
        .replace("listen: {", "listen: { trusted_proxies: [10.0.0.0/8], proxy_headers: [X-User],");
    assert_ne!(proxies, MINIMAL);
    let confirmed = format!(
        "{}  - {{ name: rest, match: {{ path_prefix: / }}, upstream: payments, unprotected: allowed }}\n",
        MINIMAL.replace("/v1/charges }", "/v1/charges, host: api.example.com }")
    );
    let probe = MINIMAL.replace("[X-Api-Key] }", PROBED).replace("Bearer top-secret", "<hidden>");
    for text in [MINIMAL, &memory, &secrets, &rules, &proxies, &confirmed, &probe, &full.unwrap()] {
        let setup = read(text);

        let (shown, mut config) = (setup.effective().to_string(), setup.config);

        assert!(!shown.contains("-secret") && !shown.contains("null"), "{shown}");
        let hidden = || Some(Secret::new(*b"<hidden>"));
        config.key_secret = config.key_secret.and_then(|_| hidden());
        config.admin.token = config.admin.token.and_then(|_| hidden());
        // These depend on whether their settings are written, and now all are.
        config.lending = Lending::default();
        for upstream in &mut config.upstreams {
            upstream.unprotected_timeout = upstream.request_timeout;
        }
        for rules in config.routes.iter_mut().filter_map(|route| route.idempotency.as_mut()) {
            rules.implies_authorization = false;
        }
        assert_eq!(read(&shown).config, config, "{shown}");
    }
}
