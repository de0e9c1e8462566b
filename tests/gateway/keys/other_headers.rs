//! With `keyless.other_headers: compare`, two requests can differ only in a header. tests/console has
//! real scripts and a real proxy.

use oncegate_testing::{Config, Gateway, Home, Request, Upstream, keyless::click, post, run};

use crate::init::{form, start};

const COMPARE: &str = "keyless: { window: 1h, other_headers: compare }";

fn multipart(boundary: &str) -> Request {
    let part = "Content-Disposition: form-data; name=\"a\"\r\n\r\n1";
    click()
        .header("Content-Type", format!("multipart/form-data; boundary={boundary}"))
        .body(format!("--{boundary}\r\n{part}\r\n--{boundary}--\r\n"))
}

#[tokio::test]
async fn a_payment_runs_after_a_validation_and_only_once_in_each_spelling() {
    let typed = |body: &str| click().header("Content-Type", "application/json").body(body);
    let labelled = typed(r#"{"a":1,"at":1}"#).header("Content-Encoding", "identity");
    for (fingerprint, one, other) in [
        ("", click(), click()),
        ("body: form, ignore: ['query:at']", multipart("one"), multipart("two")),
        ("ignore: ['query:at']", click().to("/v1/charges?at=1"), click().to("/v1/charges?at=2")),
        ("body: json, ignore: [/at]", labelled, typed(r#"{"at":2,"a":1}"#)),
        ("body: json", typed("\u{feff}[1]"), typed("[ 1]")),
    ] {
        let upstream = Upstream::start();
        let rules = format!("{COMPARE}, fingerprint: {{ {fingerprint} }}");
        let config = Config::to(upstream.address).durable().rules(&rules);
        let (gateway, home) = Gateway::start(&config).await;
        let step = |request: &Request, step, id| {
            request.clone().header("X-Step", step).header("X-Unique-Id", id)
        };
        gateway.ask(&step(&one, "validate", "a1")).await;
        gateway.ask(&step(&one, "pay", "a2")).await;
        gateway.kill();
        let again = step(&other, "pay", "a3").header("Cache-Control", "max-age=0");
        assert!(home.start(&config).await.ask(&again).await.is_replay(), "{fingerprint}");
        assert_eq!(upstream.count(), 2, "{fingerprint}");
    }
}

#[tokio::test]
async fn the_id_is_the_same_in_every_release_and_a_key_ignores_other_headers() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(COMPARE)).await;
    gateway.ask(&click().header("X-Step", "pay").header("X-Unique-Id", "a1")).await;
    let key = gateway.ask_api("/api/v1/keys?state=completed").await["keys"][0].clone();
    assert_eq!(key["id"], "7772beaea755e318590050e91091e9e4250100006b65796c6573730000002b84");
    gateway.ask(&post("k")).await;
    assert!(gateway.ask(&post("k").header("X-Step", "pay")).await.is_replay());
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn the_recipe_compares_the_whole_value_of_a_listed_header() {
    let upstream = Upstream::start();
    let (gateway, _home) =
        start("form --path /checkout/ --caller cookie:sessionid", &upstream).await;
    for (name, value, runs) in [
        ("Upload-Metadata", "filename MS5qcGc=", 1),
        ("Upload-Metadata", "filename Mi5qcGc=", 2),
        ("Upload-Metadata", "filename Mi5qcGc=", 2),
        ("X-Never-Listed", "validate", 3),
        ("X-Never-Listed", "pay", 4),
    ] {
        gateway.ask(&form("").header(name, value)).await;
        assert_eq!(upstream.count(), runs, "{value}");
    }
}

#[tokio::test]
async fn a_reload_changes_it_only_in_two_steps() {
    const IGNORE: &str = "keyless: { window: 1h }";
    const NONE: &str = "keyless: none, required: false";
    const STEPS: &str = "`keyless: none` and `required: false`, and then this file";
    let upstream = Upstream::start();
    let with = |rules| Config::to(upstream.address).rules(rules);
    let (gateway, home) = Gateway::start(&with(IGNORE)).await;
    for (body, (rules, verdict, runs)) in [
        ("keyless: { window: 2m, other_headers: ignore }", "reloaded", 1),
        (COMPARE, STEPS, 1),
        (NONE, "reloaded", 3),
        (COMPARE, "reloaded", 2),
        (IGNORE, STEPS, 2),
        (NONE, "reloaded", 3),
        (IGNORE, "reloaded", 1),
    ]
    .into_iter()
    .enumerate()
    {
        home.write(&with(rules));
        let said = gateway.reload().await.to_string();
        assert!(said.contains(verdict), "{rules}: {said}");
        let (before, pay) = (upstream.count(), click().body(body.to_string()));
        for request in [pay.clone().header("X-Validate", "true"), pay.clone(), pay] {
            assert_eq!(gateway.ask(&request).await.status, 201);
        }
        assert_eq!(upstream.count() - before, runs, "{rules}");
    }
}

#[tokio::test]
async fn a_route_for_browsers_that_has_not_chosen_gets_a_note_and_passes() {
    let (upstream, home) = (Upstream::start(), Home::new());
    for (errors, keyless, warns) in [
        ("errors: html,", "{ window: 1h }", true),
        ("errors: html,", "{ window: 1h, other_headers: ignore }", false),
        ("errors: html,", "{ window: 1h, other_headers: compare }", false),
        ("errors: html,", "none", false),
        ("", "{ window: 1h }", false),
    ] {
        home.write(&Config::to(upstream.address).route(&format!(
            "name: form, match: {{ path: /form }}, {errors} idempotency: {{ scope: ['cookie:sessionid'], \
             namespace: form, keyless: {keyless} }}"
        )));
        let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        assert!(output.status.success(), "{output:?}");
        let said = String::from_utf8(output.stdout).unwrap();
        assert_eq!(said.contains("note: route `form` can lose a purchase"), warns, "{said}");
    }
}
