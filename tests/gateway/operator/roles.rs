//! Named operators: what each role may do, who is named for a decision, and how tokens change.

use base64::{Engine, prelude::BASE64_STANDARD};
use oncegate_testing::{Config, Gateway, Home, Upstream, answer, ask, eventually, get, post};
use serde_json::json;

use super::{ask_as, command, decision, keys_as, left_unknown, start, who_is};

const VIEWER: &str = "token-of-the-support";

const DECIDER: &str = "token-of-who-is-on-call";

fn with_operators(mut config: Config) -> Config {
    config.admin = format!(
        "{}, operators: {{ support: {{ token: {VIEWER} }}, \
         On-Call: {{ token: {DECIDER}, role: decider }} }}",
        config.admin
    );
    config.durable()
}

#[tokio::test]
async fn a_viewer_finds_a_key_but_decides_nothing_and_each_try_is_audited() {
    let (upstream, gateway, _home) = start(with_operators).await;
    let id = left_unknown(&gateway, "k").await;
    assert_eq!(who_is(&gateway, VIEWER).await, "support viewer");
    let lookup = ["lookup", "k", "--route", "charges", "--scope-from", "-"];
    let found = keys_as(&gateway, VIEWER, &lookup, "X-Api-Key: alice-secret\n").await;
    assert!(found.text.contains(&id), "{found:?}");

    for action in ["resolve", "release", "ask"] {
        let refused = ask_as(&gateway, VIEWER, decision(&id, action, &json!({}))).await;
        assert_eq!((refused.status, &*refused.code()), (403, "forbidden-role"));
        let audit = gateway.logged_where(action, |event| event["action"] == action).await;
        let fields = ["target", "operator", "result", "key_id"].map(|name| &audit[name]);
        assert_eq!(fields, ["audit", "support", "forbidden-role", &*id]);
    }
    let release = ["release", &id, "--reason", "it did not run", "--yes"];
    let refused = keys_as(&gateway, VIEWER, &release, "").await;
    assert!(refused.code == 1 && refused.error.contains("support is a viewer"), "{refused:?}");
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);

    assert_eq!(keys_as(&gateway, DECIDER, &release, "").await.code, 0);
    let audit = gateway.logged_where("the release", |event| event["result"] == "done").await;
    assert_eq!([&audit["operator"], &audit["actor"]], ["On-Call", "the-operator"]);
    let shown = keys_as(&gateway, VIEWER, &["show", &id], "").await;
    assert!(shown.error.contains("; On-Call released it at "), "{shown:?}");
    gateway.ask(&post("k")).await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn the_ledger_names_who_resolved_a_key_and_no_client_learns_it() {
    names_who_resolved("").await;
    names_who_resolved(&format!("answer_secrets: ['{}']", BASE64_STANDARD.encode([7; 32]))).await;
}

async fn names_who_resolved(top: &str) {
    let (upstream, gateway, home) = start(|config| with_operators(config).top(top)).await;
    let id = left_unknown(&gateway, "k").await;
    let forged =
        json!({ "reason": "r", "status": 201, "headers": [["oncegate-decided-by.x", "1"]] });
    assert_eq!(ask_as(&gateway, DECIDER, decision(&id, "resolve", &forged)).await.status, 400);
    let resolve = json!({ "reason": "it ran", "actor": "admin", "status": 201, "body": "receipt" });
    assert_eq!(ask_as(&gateway, DECIDER, decision(&id, "resolve", &resolve)).await.status, 200);
    let resolved = async |gateway: &Gateway| {
        let events =
            ask_as(gateway, VIEWER, get(&format!("/api/v1/keys/{id}/events"))).await.json();
        let last = events["events"].as_array().unwrap().last().unwrap();
        json!([last["event"], last["operator"], last["actor"], last["reason"]])
    };
    assert_eq!(resolved(&gateway).await, json!(["resolved", "On-Call", "admin", "it ran"]));

    gateway.kill();
    let gateway = home.start_with(&std::fs::read_to_string(home.file()).unwrap()).await;

    assert_eq!(resolved(&gateway).await, json!(["resolved", "On-Call", null, null]));
    let shown = keys_as(&gateway, VIEWER, &["show", &id], "").await.text;
    assert!(shown.contains("decided by     On-Call\n") && !shown.contains("headers"), "{shown}");
    let replay = gateway.ask(&post("k")).await;
    assert_eq!(replay.body, b"receipt");
    assert!(replay.headers.iter().all(|(name, _)| !name.contains("decided")), "{replay:?}");
    assert_eq!(upstream.count(), 1);

    upstream.now(|_| answer("200 OK", "oncegate-decided-by.support: 1\r\n", ""));
    assert_eq!(gateway.ask(&post("other")).await.status, 200);
    let page = ask_as(&gateway, VIEWER, get("/api/v1/keys")).await.json();
    let named =
        page["keys"].as_array().unwrap().iter().filter_map(|key| key["decided_by"].as_str());
    assert_eq!(named.collect::<Vec<_>>(), ["On-Call"]);
}

/// Gateways of earlier releases can have such a file, and would replay a stored name.
#[tokio::test]
async fn with_only_the_admin_token_the_ledger_stores_no_name() {
    let (_upstream, gateway, home) = start(Config::durable).await;
    let id = left_unknown(&gateway, "k").await;
    let resolve = decision(&id, "resolve", &json!({ "reason": "it ran", "status": 201 }));
    assert_eq!(ask_as(&gateway, "operator-token", resolve).await.status, 200);
    let shown = get(&format!("/api/v1/keys/{id}"));
    assert_eq!(
        ask_as(&gateway, "operator-token", shown.clone()).await.json()["decided_by"],
        "admin"
    );
    gateway.kill();
    let gateway = home.start_with(&std::fs::read_to_string(home.file()).unwrap()).await;
    let key = ask_as(&gateway, "operator-token", shown).await.json();
    assert_eq!(json!([key["state"], key["decided_by"]]), json!(["completed", null]));
}

#[tokio::test]
async fn a_reload_changes_tokens_and_roles_and_a_broken_one_changes_nothing() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let file = home.path().join("on-call.token");
    home.save("on-call.token", "the-first-token-on-call\n");
    let gateway = home.start(&Config::to(upstream.address)).await;
    let operators = format!(
        "token: first-admin-token, operators: {{ on-call: {{ token: '${{file:{}}}', role: decider }} }}",
        file.display()
    );
    let reload = async || gateway.reload().await["message"] == "configuration reloaded";

    home.write(&Config::to(upstream.address).admin(&operators));
    assert!(reload().await);
    let local = get("/api/v1/status").without("Host").header("Host", "localhost");
    assert_eq!(ask(gateway.admin, &local).await.status, 401);
    assert_eq!(who_is(&gateway, "first-admin-token").await, "admin decider");
    assert_eq!(who_is(&gateway, "the-first-token-on-call").await, "on-call decider");

    for broken in ["", "first-admin-token"] {
        home.save("on-call.token", broken);
        assert!(!reload().await);
        assert_eq!(who_is(&gateway, "the-first-token-on-call").await, "on-call decider");
    }

    home.write(&Config::to(upstream.address));
    assert!(!reload().await);
    assert_eq!(ask(gateway.admin, &local).await.status, 401);

    home.write(&Config::to(upstream.address).admin(&operators));
    home.save("on-call.token", "the-second-token-on-call\n");
    home.change("first-admin-token", "second-admin-token");
    home.change("decider", "viewer");
    assert!(reload().await);
    for old in ["first-admin-token", "the-first-token-on-call"] {
        assert_eq!(who_is(&gateway, old).await, "401 unauthorized");
    }
    assert_eq!(who_is(&gateway, "second-admin-token").await, "admin decider");
    assert_eq!(who_is(&gateway, "the-second-token-on-call").await, "on-call viewer");
    let config = ask_as(&gateway, "the-second-token-on-call", get("/api/v1/config")).await.json();
    let shown = json!({ "on-call": { "token": "<hidden>", "role": "viewer" } });
    assert_eq!(config["admin"]["operators"], shown);
    assert!(!gateway.log_text().contains("-token"), "{}", gateway.log_text());
}

#[tokio::test]
async fn refused_logins_are_counted_in_few_lines_without_their_tokens() {
    let (_upstream, gateway, _home) = start(with_operators).await;
    let (started, mut refused) = (tokio::time::Instant::now(), 0);
    let lines = || {
        let events = gateway.events().into_iter();
        events.filter(|event| event["message"] == "login refused").collect::<Vec<_>>()
    };
    eventually("a second line", async || {
        assert_eq!(who_is(&gateway, "a-mistyped-token").await, "401 unauthorized");
        refused += 1;
        lines().len() > 1
    })
    .await;
    let lines = lines();
    assert!(lines.len() as u64 <= started.elapsed().as_secs() + 1, "{lines:?}");
    assert!(lines[1]["skipped"].as_u64().unwrap() < refused, "{lines:?}");
    assert!(lines[0]["peer"].as_str().unwrap().starts_with("127.0.0.1:"));
    assert!(!gateway.log_text().contains("mistyped"));
    for open in ["/livez", "/readyz", "/metrics", "/", "/console/main.js"] {
        assert_eq!(gateway.ask_admin(open).await.status, 200, "{open}");
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn check_explains_mistakes_in_operators_and_roles() {
    let home = Home::new();
    let jwt = "issuer: id, jwks: 'https://id.test/'";
    let verifiers = format!(
        "verifiers: {{ staff: {{ jwt: {{ {jwt}, audience: console }} }}, \
         any: {{ jwt: {{ {jwt}, audience: none }}, require: {{ scope: a }} }}, \
         asking: {{ forward_auth: {{ url: 'https://id.test/' }} }} }}"
    );
    let check = async |admin: &str| {
        home.write(&Config::to(([127, 0, 0, 1], 1).into()).admin(admin).top(&verifiers));
        home.change("admin: { address: '127.0.0.1:0'", "admin: { address: '0.0.0.0:0'");
        let checked = command(&["check", "--config", home.file().to_str().unwrap()], &[], "").await;
        let text = checked.text + &checked.error;
        assert!(!text.contains("s3cret"), "{text}");
        (checked.code, text)
    };
    for (admin, error) in [
        ("operators: {}", "admin.operators: has 0 operators"),
        ("operators: { a: s3cret }", "admin.operators.a: "),
        ("operators: { a: { token: '' } }", "admin.operators.a.token: "),
        ("operators: { a: { role: decider } }", "admin.operators.a.token: is missing"),
        ("operators: { a: s3cret }", "admin.operators.a: is a single value"),
        ("operators: { a: { token: s3cret, role: boss } }", "admin.operators.a.role: "),
        ("operators: { 'sso:a': { token: s3cret } }", "is not a valid name"),
        ("token: s3cret, operators: { a: { token: s3cret } }", "is the same as `admin.token`"),
        (
            "operators: { a: { token: s3cret }, b: { token: s3cret } }",
            "b.token: is the same as `admin.operators.a.token`",
        ),
        ("token: s3cret, operators: { admin: { token: s3cret2 } }", "is also the name of"),
        ("sso: { verifier: staff }", "admin.sso: gives nobody a role"),
        ("sso: { verifier: staff, decider: {} }", "admin.sso.decider: would match everybody"),
        ("sso: { verifier: staff, viewer: { a: '' } }", "admin.sso.viewer.a: "),
        ("sso: { verifier: staff, viewer: }", "admin.sso.viewer: "),
        ("sso: { verifier: staff, name: 'a b', viewer: { a: b } }", "names no claim"),
        ("sso: { verifier: stuff, viewer: { a: b } }", "did you mean `staff`?"),
        ("sso: { verifier: any, viewer: { a: b } }", "accepts tokens for any other service"),
        ("sso: { verifier: asking, viewer: { a: b } }", "is not a `jwt` verifier"),
        (
            "token: s3cret, tls: { certificate: /none, private_key: /none }",
            "admin.tls.certificate: ",
        ),
    ] {
        let (code, text) = check(admin).await;
        assert!(code == 2 && text.contains(error), "{admin}: {text}");
    }
    let (code, text) = check("operators: { a: { token: s3cret } }").await;
    assert!(code == 0 && text.contains("[secret-short]"), "{text}");
    let (code, text) = check("sso: { verifier: staff, viewer: { a: b } }").await;
    assert!(code == 0 && text.contains("[admin-without-tls]"), "{text}");
    assert!(!text.contains("verifiers.staff"), "{text}");
}
