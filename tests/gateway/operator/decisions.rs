//! How operators see keys and decide about them, with the real commands and API.

use oncegate_testing::{
    Answer, Client, Config, Gateway, Request, Step, Upstream, answer, ask, post,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{CommandOutput, TOKEN, at_a_terminal, command, keys, keys_as, left_unknown, start};

#[tokio::test]
async fn a_key_that_was_resolved_by_hand_is_replayed_and_never_runs() {
    let (upstream, gateway, home) = start(Config::durable).await;
    let id = left_unknown(&gateway, "k").await;
    let listed = keys(&gateway, &["list", "--state", "unknown"], "").await;
    assert_eq!(listed.code, 0, "{listed:?}");
    let row = listed.text.lines().nth(1).unwrap();
    assert!(row.starts_with("unknown  charges  1 ") && row.ends_with(&id), "{}", listed.text);

    let words = [
        "resolve",
        &id,
        "--status",
        "201",
        "--header",
        "Location: /v1/charges/7",
        "--header",
        "X-Note: by hand",
        "--body",
        "-",
        "--reason",
        "charge 7 is in the upstream's ledger",
        "--yes",
    ];
    let resolved = keys(&gateway, &words, "receipt 7").await;

    assert_eq!(resolved.code, 0, "{resolved:?}");
    assert!(resolved.text.starts_with(&format!("{id} is completed: retries get 201 until ")));
    for _ in 0..2 {
        let replay = gateway.ask(&post("k")).await;
        assert_eq!((replay.status, &*replay.body), (201, &b"receipt 7"[..]));
        assert_eq!(replay.header("location"), Some("/v1/charges/7"));
        assert_eq!(replay.header("x-note"), Some("by hand"));
        assert!(replay.is_replay() && replay.header("idempotency-expires").is_some());
    }
    assert_eq!(gateway.ask(&post("k").body("another")).await.code(), "key-reused");
    let shown = keys(&gateway, &["show", &id], "").await;
    assert!(shown.text.contains("state          completed\n"), "{}", shown.text);
    assert!(!shown.text.contains("oncegate keys"), "{}", shown.text);
    gateway.kill();
    let gateway = home.start_with(&std::fs::read_to_string(home.file()).unwrap()).await;
    assert_eq!(gateway.ask(&post("k")).await.body, b"receipt 7");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_operator_can_name_a_caller_that_is_not_ascii() {
    let (_upstream, gateway, _home) = start(|config| config).await;
    assert_eq!(gateway.ask(&post("k").caller("café")).await.code(), "upstream-interrupted");

    let words = ["lookup", "k", "--route", "charges", "--scope-from", "-", "--json"];
    let found = keys(&gateway, &words, "X-Api-Key: café\n").await;

    assert_eq!(found.code, 0, "{found:?}");
    assert_eq!(serde_json::from_str::<Value>(&found.text).unwrap()["state"], "unknown");
}

#[tokio::test]
async fn a_key_that_was_released_by_hand_runs_once_more_under_a_higher_token() {
    let (upstream, gateway, _home) = start(Config::durable).await;
    let id = left_unknown(&gateway, "k").await;
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    let shown = keys(&gateway, &["show", &id], "").await;
    assert!(shown.text.contains("oncegate keys release --help"), "{}", shown.text);
    upstream.now(|_| answer("201 Created", "", "receipt"));

    let words = ["release", &id, "--reason", "the upstream has no such charge", "--yes"];
    let released = keys(&gateway, &words, "").await;

    assert_eq!(released.code, 0, "{released:?}");
    assert_eq!(gateway.ask(&post("k")).await.body, b"receipt");
    assert!(gateway.ask(&post("k")).await.is_replay());
    let received = upstream.all();
    assert_eq!(received.len(), 2);
    let token = |at: usize| {
        let token = received[at].header("idempotency-fencing-token").unwrap();
        token.parse::<u64>().unwrap()
    };
    assert!(token(1) > token(0));
    assert_eq!(received[1].header("idempotency-attempt"), Some("1"));
    let again = keys(&gateway, &words, "").await;
    assert_eq!(again.code, 1);
    assert!(again.error.contains("(key-completed)"), "{again:?}");
}

#[tokio::test]
async fn a_key_in_flight_is_shown_but_no_decision_is_accepted() {
    let (upstream, gateway, _home) = start(|config| config).await;
    upstream.now(|_| [vec![Step::Wait], answer("200 OK", "", "done")].concat());
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let mut waiting = gateway.send(&post("k")).await;
    gateway.waiters(1).await;

    let listed = keys(&gateway, &["list", "--json"], "").await;
    let listed: Value = serde_json::from_str(&listed.text).unwrap();
    let key = &listed["keys"][0];
    assert_eq!((&key["state"], &key["waiters"]), (&json!("in_progress"), &json!(1)));
    assert_eq!((&key["expires_at"], &key["response"]), (&Value::Null, &Value::Null));
    let id = key["id"].as_str().unwrap();
    for (words, code) in [
        (
            &["resolve", id, "--status", "200", "--no-body", "--yes", "--reason", "r"][..],
            "key-in-progress",
        ),
        (&["release", id, "--reason", "r"], "key-in-progress"),
        (&["release", id, "--reason", "r", "--force"], "force-refused"),
    ] {
        let refused = keys(&gateway, words, "").await;
        assert_eq!(refused.code, 1);
        assert!(refused.error.contains(&format!("({code})")), "{refused:?}");
        assert_eq!(gateway.logged_where(code, |event| event["result"] == code).await["key_id"], id);
    }
    upstream.go();
    assert_eq!(client.answer().await.body, b"done");
    assert!(waiting.answer().await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_decision_is_in_the_audit_log_and_no_secret_is() {
    let (_upstream, gateway, _home) =
        start(|config| config.top("log: { level: debug, keys: hashed }")).await;
    let id = left_unknown(&gateway, "order-1").await;
    let words = [
        "resolve",
        &id,
        "--status",
        "200",
        "--header",
        "X-Note: header-secret",
        "--body",
        "-",
        "--reason",
        "seen at the bank",
        "--yes",
    ];
    assert_eq!(keys(&gateway, &words, "body-secret").await.code, 0);
    let words = ["release", &id, "--reason", "a slip", "--actor", "bob"];
    assert_eq!(keys(&gateway, &words, "").await.code, 1);

    let event = gateway.logged_where("the decision", |event| event["result"] == "done").await;
    assert_eq!((&event["target"], &event["action"]), (&json!("audit"), &json!("resolve")));
    assert_eq!((&event["key_id"], &event["status"]), (&json!(id), &json!(200)));
    assert_eq!(event["reason"], "seen at the bank");
    assert_eq!(event["actor"], "the-operator");
    assert!(event["peer"].as_str().unwrap().starts_with("127.0.0.1:"), "{event}");
    let refused = |event: &Value| event["result"] == "key-completed";
    let event = gateway.logged_where("the refused decision", refused).await;
    assert_eq!((&event["action"], &event["actor"]), (&json!("release"), &json!("bob")));
    let log = gateway.log_text();
    for secret in ["alice-secret", TOKEN, "header-secret", "body-secret", "order-1"] {
        assert!(!log.contains(secret), "{secret} is in the log:\n{log}");
    }
}

#[tokio::test]
async fn an_answer_is_shown_and_stored_only_after_a_yes() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let id = left_unknown(&gateway, "k").await;
    let words = ["resolve", &id[..8], "--status", "201", "--header", "Location: /v1/charges/7"];
    let words = [&words[..], &["--no-body", "--reason", "r"]].concat();

    let ctrl_d = at_a_terminal(&gateway, &words, "\u{4}").await;
    assert!(ctrl_d.contains("nothing was changed"), "{ctrl_d}");
    let no = at_a_terminal(&gateway, &words, "n\n").await;
    for part in
        [&id[..], "201 Created", "location: /v1/charges/7", "(no body)", "nothing was changed"]
    {
        assert!(no.contains(part), "{part}: {no}");
    }
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");

    let yes = at_a_terminal(&gateway, &words, "y\n").await;

    assert!(yes.contains("is completed: retries get 201"), "{yes}");
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_key_is_shown_and_freed_only_after_a_yes() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let id = left_unknown(&gateway, "k").await;
    let words = ["release", &id[..8], "--reason", "r"];

    let ctrl_d = at_a_terminal(&gateway, &words, "\u{4}").await;
    assert!(ctrl_d.contains("nothing was changed"), "{ctrl_d}");
    let no = at_a_terminal(&gateway, &words, "n\n").await;
    for part in
        [&id[..], "interrupted", "may still be working", "runs twice", "nothing was changed"]
    {
        assert!(no.contains(part), "{part}: {no}");
    }
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);

    let yes = at_a_terminal(&gateway, &words, "y\n").await;

    assert!(yes.contains("is free"), "{yes}");
    upstream.now(|_| answer("201 Created", "", "ran"));
    assert_eq!(gateway.ask(&post("k")).await.body, b"ran");
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn many_keys_are_decided_at_once_and_no_others() {
    let (upstream, gateway, home) = start(|config| config).await;
    let mut ids = Vec::new();
    for key in ["a", "b", "c", "d"] {
        ids.push(left_unknown(&gateway, key).await);
    }
    let file = |name: &str, text: String| {
        let path = home.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let answers = file("answers", format!("{} 201 receipt of a\n\n{} 402\n", ids[0], &ids[1][..9]));
    let released = file("ids", format!("{}\n", ids[2]));

    let words = ["resolve", "--answers", &answers, "--reason", "r", "--yes"];
    let resolved = keys(&gateway, &words, "").await;
    let words = ["release", "--ids", &released, "--reason", "r", "--yes"];
    let no = at_a_terminal(&gateway, &words[..5], "n\n").await;
    assert!(no.contains("may still be working on it for "), "{no}");
    let released = keys(&gateway, &words, "").await;

    assert_eq!((resolved.code, &*resolved.text), (0, "resolved 2 of 2 keys\n"), "{resolved:?}");
    assert_eq!((released.code, &*released.text), (0, "released 1 of 1 keys\n"), "{released:?}");
    upstream.now(|_| answer("201 Created", "", "ran"));
    assert_eq!(gateway.ask(&post("a")).await.body, b"receipt of a");
    assert_eq!(gateway.ask(&post("b")).await.status, 402);
    assert_eq!(gateway.ask(&post("c")).await.body, b"ran");
    assert_eq!(gateway.ask(&post("d")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 5);
    let again = keys(&gateway, &words, "").await;
    assert_eq!(again.code, 1);
    assert!(again.error.contains("(key-completed)"), "{again:?}");
    // No probe has looked for the last one.
    let none = ["release", "--not-found", "--reason", "r", "--yes"];
    assert_eq!(keys(&gateway, &none, "").await.text, "no keys\n");
}

#[tokio::test]
async fn unknown_keys_are_found_by_cause_and_time_and_named_after_a_crash() {
    let (upstream, gateway, home) = start(|config| config.durable().rules("store_key: true")).await;
    let cut = left_unknown(&gateway, "cut").await;
    upstream.now(|_| answer("503 No", "", ""));
    gateway.ask(&post("unavailable")).await;
    let listed = async |gateway: &Gateway, words: &[&str]| {
        let listed = keys(gateway, &[&["list", "--state", "unknown"], words].concat(), "").await;
        assert_eq!(listed.code, 0, "{listed:?}");
        listed.text
    };

    let interrupted = listed(&gateway, &["--cause", "interrupted", "--since", "1h30m"]).await;
    assert_eq!(interrupted.lines().count(), 2, "{interrupted}");
    for part in [&cut[..], "interrupted", "tested-", "POST /v1/charges", " cut "] {
        assert!(interrupted.contains(part), "{part}: {interrupted}");
    }
    assert!(listed(&gateway, &["--cause", "status-503"]).await.contains(" unavailable "));
    assert_eq!(listed(&gateway, &["--cause", "timed-out"]).await, "no keys\n");
    assert_eq!(listed(&gateway, &["--since", "2999-01-01"]).await, "no keys\n");

    gateway.kill();
    let gateway = home.start_with(&std::fs::read_to_string(home.file()).unwrap()).await;
    let line = "2 keys are unknown: oncegate keys list --state unknown";
    gateway.logged(line).await;
}

#[tokio::test]
async fn without_the_token_the_api_reveals_nothing() {
    let (_upstream, gateway, _home) = start(|config| config).await;
    let id = left_unknown(&gateway, "k").await;
    for token in ["", "wrong"] {
        let refused = keys_as(&gateway, token, &["release", &id, "--reason", "r"], "").await;
        assert_eq!(refused.code, 1);
        assert!(refused.error.contains("(unauthorized)") && !refused.error.contains("wrong"));
    }
    for free in ["/livez", "/readyz", "/metrics"] {
        assert_eq!(gateway.ask_admin(free).await.status, 200);
    }
    let config = authorised(&gateway, "/api/v1/config").await;
    assert_eq!(config.json()["admin"]["token"], "<hidden>");
    assert_eq!(config.json()["routes"][0]["idempotency"]["retention"]["completed"], "1d");
    assert_eq!(authorised(&gateway, "/api/v1/ensemble").await.json()["ledger"], "embedded");
    assert_eq!(authorised(&gateway, "/api/v1/openapi.json").await.json()["openapi"], "3.1.0");
}

#[tokio::test]
async fn no_method_and_no_spelling_of_a_path_gets_past_the_token() {
    let (_upstream, gateway, _home) = start(|config| config).await;
    let id = left_unknown(&gateway, "k").await;
    let description = authorised(&gateway, "/api/v1/openapi.json").await.json();
    let paths = description["paths"].as_object().unwrap();
    let ask = async |method: &str, path: &str, credentials: &str| {
        let request = Request::new(method, path)
            .header("Authorization", credentials)
            .header("Content-Type", "application/json")
            .body(r#"{"reason":"it did not run","status":200}"#);
        let mut client = Client::connect(gateway.admin).await;
        client.send(&request).await;
        client.answer_to(&request).await.status
    };
    for credentials in ["", "Bearer", "Bearer wrong", "Basic operator-token", "operator-token"] {
        for (path, operations) in paths {
            let target = path.replace("{id}", &id);
            for method in ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"] {
                let status = ask(method, &target, credentials).await;
                let is_known = operations.get(method.to_lowercase()).is_some();
                assert!(status == 401 || status == 405 && !is_known, "{method} {path}: {status}");
            }
            for other in [
                format!("{target}/"),
                format!("/{target}"),
                format!("/livez/..{target}"),
                format!("http://localhost{target}"),
                target.replace("api", "%61pi"),
                target.replace("api", "API"),
                target.replace("/api", "/api;x=/livez"),
            ] {
                let status = ask("GET", &other, credentials).await;
                assert!(matches!(status, 401 | 404 | 405), "{other}: {status}");
            }
        }
    }
    let key = authorised(&gateway, &format!("/api/v1/keys/{id}")).await;
    assert_eq!(key.json()["state"], "unknown");
}

async fn authorised(gateway: &Gateway, target: &str) -> Answer {
    let token = format!("Bearer {TOKEN}");
    ask(gateway.admin, &Request::new("GET", target).header("Authorization", token)).await
}

#[tokio::test]
async fn the_masked_configuration_and_the_names_of_keys_follow_a_reload() {
    let upstream = Upstream::always(vec![Step::Close]);
    let config = Config::to(upstream.address).admin(&format!("token: {TOKEN}"));
    let (gateway, home) = Gateway::start(&config).await;
    let renewed = config
        .limits("max_in_flight: 77")
        .route("name: refunds, match: { path_prefix: /v1/refunds }, idempotency: { scope: none }");
    home.write(&renewed);
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;

    let shown = authorised(&gateway, "/api/v1/config").await.json();
    assert_eq!(shown["limits"]["max_in_flight"], 77);
    gateway.ask(&post("k").to("/v1/refunds")).await;
    let found = keys(&gateway, &["lookup", "\"k\"", "--route", "refunds"], "").await;
    assert_eq!(found.code, 0, "{found:?}");
    assert!(found.text.contains("route          refunds\n"), "{}", found.text);
}

#[tokio::test]
async fn the_path_of_a_key_needs_no_gateway_and_is_the_id_that_the_gateway_has() {
    let (_upstream, gateway, home) = start(|config| config.top("key_secret: '${SECRET:-s}'")).await;
    let id = left_unknown(&gateway, "k").await;
    let file = home.file();
    let words = ["keys", "path", "k", "--route", "charges", "--scope-from", "-", "--config"];
    let words = [&words[..], &[file.to_str().unwrap()]].concat();
    let scope = "\r\nx-api-key:alice-secret\r\n";

    let path = command(&words, &[], scope).await;
    assert_eq!((path.code, &*path.text), (0, &*format!("{id}\n")), "{path:?}");
    assert!(path.error.contains("no znodes"), "{path:?}");
    let other = command(&words, &[("SECRET", "t")], scope).await;
    assert_ne!(other.text, path.text);
    let json = command(&[&words[..], &["--json"]].concat(), &[], scope).await;
    assert_eq!(serde_json::from_str::<Value>(&json.text).unwrap()["id"], id);
}

#[tokio::test]
async fn wrong_arguments_exit_with_2_and_missing_keys_with_1() {
    let (_upstream, gateway, _home) = start(|config| config).await;
    let absent = "0".repeat(64);
    for (words, input, code) in [
        (&["show", "nonsense"][..], "", 2),
        (&["show", &absent], "", 1),
        (&["release", &absent, "--reason", "r"], "", 1),
        (&["release", &absent], "", 2),
        (&["release", &absent, "--reason", ""], "", 2),
        (&["resolve", &absent, "--reason", "r"], "", 2),
        (&["resolve", &absent, "--reason", "r", "--status", "100", "--no-body"], "", 2),
        (&["release", "--reason", "r"], "", 2),
        (&["show", "0000"], "", 1),
        (&["show", "000"], "", 2),
        (&["list", "--since", "yesterday"], "", 2),
        (&["resolve", &absent, "--reason", "r", "--status", "200", "--header", "a"], "", 2),
        (
            &["resolve", &absent, "--reason", "r", "--status", "200", "--body", "/no", "--yes"],
            "",
            2,
        ),
        (&["lookup", "k", "--route", "charges"], "", 2),
        (&["lookup", "k", "--route", "odd"], "", 1),
        (&["lookup", "k", "--route", "charges", "--scope-from", "-"], "X-Api-Key: a", 1),
        (&["lookup", "k", "--route", "charges", "--scope-from", "-"], "a-secret-alone", 2),
        (&["lookup", "k,k", "--route", "charges", "--scope-from", "-"], "X-Api-Key: a", 2),
        (&["list", "--state", "odd"], "", 2),
        (&["list", "--after", "odd"], "", 2),
        (&["list"], "", 0),
    ] {
        let ended = keys(&gateway, words, input).await;
        assert_eq!(ended.code, code, "{words:?}: {ended:?}");
        assert!(!ended.error.contains("a-secret-alone"), "{}", ended.error);
        assert_eq!(ended.error.is_empty(), code == 0, "{words:?}: {ended:?}");
    }
    assert_eq!(keys(&gateway, &["list"], "").await.text, "no keys\n");
    let url = format!("http://{}", gateway.admin);
    gateway.kill();
    assert_eq!(command(&["keys", "list", "--admin", &url], &[], "").await.code, 1);
}

impl std::fmt::Debug for CommandOutput {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "exit {}\n{}{}", self.code, self.text, self.error)
    }
}
