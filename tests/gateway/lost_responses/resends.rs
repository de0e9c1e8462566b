//! Past the limits of `receipts` or `retry.within`, an unknown key needs a person.

use oncegate_testing::{Config, Gateway, Home, Upstream, answer, eventually, post, run};

const RETRY: &str = "unknown_outcome: { retry: { within: 23h } }";
const OLDEST: &str = "oncegate_awaiting_retry_oldest_seconds";

fn both(limits: &str) -> [String; 2] {
    [format!("receipts: {{ {limits} }}"), format!("unknown_outcome: {{ retry: {{ {limits} }} }}")]
}

fn failing() -> Upstream {
    Upstream::always(answer("502 Bad Gateway", "", ""))
}

async fn needs_a_person(gateway: &Gateway, reason: &str) {
    let refused = gateway.ask(&post("k")).await;
    assert_eq!((refused.status, &refused.json()["retry_same_key"]), (409, &false.into()));
    let key = gateway.look_up("k").await;
    assert_eq!(key["not_resent"]["reason"], reason);
    assert_eq!(gateway.ask_api("/api/v1/status").await["unknown_keys"], 1);
}

#[tokio::test]
async fn attempts_count_across_a_restart_and_a_response_that_releases() {
    for rules in both("within: 23h, attempts: 3") {
        let (upstream, busy) = (failing(), Upstream::always(answer("429 Busy", "", "")));
        let (gateway, home) =
            Gateway::start(&Config::to(upstream.address).rules(&rules).durable()).await;
        gateway.ask(&post("k")).await;
        gateway.kill();

        let gateway = home.start(&Config::to(busy.address).rules(&rules).durable()).await;
        eventually("the age of the key", async || gateway.metric(OLDEST, &[]).await > 0.0).await;
        for _ in 0..2 {
            assert_eq!(gateway.ask_api("/api/v1/status").await["keys_awaiting_retry"], 1);
            assert_eq!(gateway.ask(&post("k")).await.status, 429);
        }
        needs_a_person(&gateway, "attempts").await;
        assert_eq!((upstream.count(), busy.count()), (1, 2));
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn no_retry_is_resent_after_within() {
    for rules in both("within: 1s") {
        let upstream = failing();
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(&rules)).await;
        gateway.ask(&post("k")).await;
        gateway.metric_is("oncegate_keys_unknown", &[], 1.0).await;
        eventually("the end of the time", async || {
            gateway.look_up("k").await["awaits_retry_until"].is_null()
        })
        .await;
        needs_a_person(&gateway, "within").await;
        assert_eq!(upstream.count(), 1);
    }
}

#[tokio::test]
async fn a_key_is_resent_only_as_it_was_first_forwarded() {
    let upstream = failing();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(RETRY)).await;
    for count in 1..=5 {
        assert_eq!(gateway.ask(&post("k")).await.status, 502);
        assert_eq!((gateway.ask(&post("\"k\"")).await.status, upstream.count()), (409, count));
    }
    assert!(!gateway.log_text().contains("runs-again"));
}

#[tokio::test]
async fn a_key_from_other_settings_is_not_resent() {
    for (before, reason) in [("forward_key: strip", "unmarked"), ("receipts: true", "forwarding")] {
        let upstream = failing();
        let config = |rules| Config::to(upstream.address).rules(rules).durable();
        let (gateway, home) = Gateway::start(&config(before)).await;
        gateway.ask(&post("k")).await;
        gateway.kill();
        needs_a_person(&home.start(&config(RETRY)).await, reason).await;
        assert_eq!(upstream.count(), 1);
    }
}

#[tokio::test]
async fn settings_that_defeat_the_limits_of_resends_are_refused() {
    let upstream = failing();
    for (rules, error) in [
        (&*format!("{RETRY}, forward_key: strip"), "hides the key"),
        (&format!("{RETRY}, retention: {{ unknown: 23h }}"), "must be shorter"),
        (&format!("{RETRY}, receipts: {{ attempts: 5 }}"), "retries that have no receipt"),
        ("receipts: { within: 8d }, retention: { unknown: 7d }", "must be shorter"),
    ] {
        let (_, said) = Home::new().fail(&Config::to(upstream.address).rules(rules)).await;
        assert!(said.contains(error), "{said}");
    }
}

#[tokio::test]
async fn a_resend_that_can_lack_the_header_gets_a_warning() {
    let config = Config::to(failing().address).rules(&format!("{RETRY}, key: {{ from: /id }}"));
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.says("can lack the key").await;
}

#[tokio::test]
async fn check_notes_a_retry_that_may_have_other_bytes_and_still_passes() {
    const USUAL: &str = "problem";
    const PROVIDER: &str = "provider";
    const SQUARE: &str =
        "unknown_outcome: { retry: { within: 1m } }, key: { from: /idempotency_key }";
    const OTHER_KEY: &str = "unknown_outcome: { retry: { within: 1m } }, key: { from: /key }";
    for (api, outcome, fingerprint, wanted) in [
        (USUAL, RETRY, "body: json", Some("`body: json`")),
        (USUAL, RETRY, "body: form", Some("`body: form`")),
        (USUAL, RETRY, "body: multipart", Some("`unknown_outcome.retry`")),
        (USUAL, RETRY, "body: none", Some("`body: none`")),
        (USUAL, RETRY, "ignore: ['query:time']", Some("`ignore`")),
        (USUAL, "unknown_outcome: { retry: { attempts: 2 } }", "body: json", Some("`body: json`")),
        (USUAL, RETRY, "body: raw", None),
        (USUAL, "unknown_outcome: reject", "body: json", None),
        (USUAL, "receipts: { within: 23h }", "body: json", None),
        (USUAL, SQUARE, "body: json", Some("`body: json`")),
        (PROVIDER, OTHER_KEY, "body: json", Some("`body: json`")),
        (PROVIDER, SQUARE, "body: json", None),
        (PROVIDER, SQUARE, "body: json, ignore: [/time]", Some("`ignore`")),
        ("stripe", RETRY, "body: form", None),
    ] {
        let (errors, upstream) =
            if api == PROVIDER { (USUAL, ", host_header: endpoint") } else { (api, "") };
        let home = Home::new();
        let text = format!(
            "listen: {{ address: '127.0.0.1:0' }}
admin: {{ address: '127.0.0.1:0', token: only-for-this-test }}
ledger: {{ kind: embedded, embedded: {{ path: /srv/keys.redb }} }}
upstreams: {{ api: {{ endpoints: ['https://api.test']{upstream} }} }}
routes:
  - name: pay
    match: {{ path: /pay }}
    upstream: api
    errors: {errors}
    idempotency: {{ scope: [X-Api-Key], {outcome}, fingerprint: {{ {fingerprint} }} }}"
        );
        home.save("oncegate.yaml", text);
        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let said = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
        assert!(checked.status.success(), "{said}");
        let note =
            said.lines().find(|line| line.starts_with("note: route `pay` can store an error"));
        let named = note.and_then(|line| line.split_once("Remove ")?.1.split_once(" from "));
        assert_eq!(named.map(|(settings, _)| settings), wanted, "{said}");
    }
}
