//! All spellings of a request run once, and each keeps the id that every release gives it.

use oncegate_testing::{
    Config, Fault, Gateway, PaymentApi, ReceiptApi, Request, Step, Upstream, answer, eventually,
    keyless::click,
    post, run,
    spellings::{self, order},
};

const ORDER: &str = "key: { from: /id, client_key: ignore }";
const KEYLESS: &str = "keyless: { window: 1h }, fingerprint: { body: json, ignore: [/at] }";
const SECRET: &str = "answer_secrets: ['b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=']";

fn config(upstream: &Upstream) -> Config {
    spellings::routes(Config::to(upstream.address))
}

/// An order for the route `charges`.
fn pay(id: &str) -> Request {
    order(id).to("/v1/charges")
}

#[tokio::test]
async fn all_spellings_of_a_request_run_once_in_any_order_and_at_once() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream)).await;
    spellings::run_once([&gateway; 2], &upstream).await;
    assert!(!gateway.log_text().contains("compares the bytes"));
}

#[tokio::test]
async fn an_operator_settles_all_spellings_as_one_key() {
    for secret in ["", SECRET] {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&config(&upstream).top(secret)).await;
        spellings::are_settled_as_one([&gateway; 2], &upstream).await;
        let listed = gateway.ask_api("/api/v1/keys").await;
        assert_eq!(listed["keys"].as_array().unwrap().len(), 1);
        assert!(!(listed.to_string() + &gateway.log_text()).contains("alias"));
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_alias_is_not_counted_as_an_unknown_key() {
    let upstream = Upstream::always(answer("502 Bad Gateway", "", ""));
    let (gateway, _home) = Gateway::start(&config(&upstream)).await;
    assert_eq!(gateway.ask(&order("A ")).await.status, 502);
    gateway.metric_is("oncegate_keys_unknown", &[], 1.0).await;
    assert_eq!(gateway.ask_api("/api/v1/status").await["unknown_keys"], 1);
}

#[tokio::test]
async fn each_spelling_keeps_the_id_and_the_fingerprint_of_earlier_releases() {
    let upstream = Upstream::start();
    let mut config = config(&upstream);
    // Those releases compared no `Authorization` by default.
    config.routes = config.routes.replace("key: {", "fingerprint: { headers: [] }, key: {");
    let (gateway, _home) = Gateway::start(&config).await;
    // Each spelling gets a payment of its own, so that it is stored.
    for n in 0..9 {
        for request in spellings::all(n).iter().filter_map(|spellings| spellings.get(n)) {
            assert!(!gateway.ask(request).await.is_replay());
        }
    }
    let listed = gateway.ask_api("/api/v1/keys?limit=100").await;
    let lines = listed["keys"].as_array().unwrap().iter().map(|key| {
        let texts = [&key["route"], &key["id"], &key["request"]["fingerprint"]];
        texts.map(|it| it.as_str().unwrap()).join(" ") + "\n"
    });
    let mut lines: Vec<_> = lines.collect();
    lines.sort();
    // Release 0.3.0 has computed these.
    assert_eq!(lines.concat(), include_str!("spellings.txt"));
}

#[tokio::test]
async fn different_requests_stay_different() {
    let upstream = Upstream::start();
    let optional = format!("{ORDER}, required: false");
    let plain_keys = "name: keys, match: { path: /keys }, \
        idempotency: { scope: [X-Api-Key], namespace: keys, key: { from: /id } }";
    let config = config(&upstream).rules(&optional).route(plain_keys);
    let (gateway, _home) = Gateway::start(&config).await;
    let text = |text: &[u8]| click().to("/json").body([b"\"", text, b"\""].concat());
    let form = |body: &str| {
        let part = "Content-Disposition: form-data; name=a\n\n";
        let form = click().to("/raw").header("Content-Type", "multipart/form-data; boundary=x");
        form.body(body.replace('@', part))
    };
    let requests = [
        post("\"k \"").body("{}"),
        post("k").body("{}"),
        order("k ").to("/keys"),
        order("k").to("/keys"),
        order(" "),
        order("  "),
        order("a b "),
        order("a  b "),
        order("a b ").caller("bob"),
        text(br"\ud83d"),
        text(br"\ud83e"),
        text(br"\\ud83d"),
        text(b"\xe8"),
        text(b"\xe9"),
        form("--x\n@1\n--x--"),
        form("--x\n@1\n\n--x--"),
        form("--x\n@1--x--"),
        form("--x\n@1\n--xy\n--x--"),
        form("--x\n@1\n--x\n@2\n--x--"),
        form("--x\n@1\n--x--\n@2"),
        form("@1\n--x\n@2\n--x--"),
        form("--x\n@3\n--x\nContent-Type: application/json\n\n1"),
        form("--x\n@3\n--x\nContent-Type: application/json\n\n2"),
    ];
    for (before, request) in requests.iter().enumerate() {
        let status = gateway.ask(request).await.status;
        assert_eq!((status, upstream.count()), (201, before + 1), "{request:?}");
    }
}

#[tokio::test]
async fn an_encoding_that_is_no_compression_hides_no_key() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&upstream)).await;
    for (encoding, status) in [("identity", 201), ("UTF-8", 201), ("identity, gzip", 400)] {
        let request = order("A").header("Content-Encoding", encoding);
        assert_eq!((gateway.ask(&request).await.status, upstream.count()), (status, 1));
    }
}

#[tokio::test]
async fn after_a_crash_only_the_first_spelling_is_resent_with_its_receipt() {
    let api = ReceiptApi::start();
    let rules = format!("{ORDER}, receipts: true");
    let config = Config::to(api.upstream.address).rules(&rules).top(SECRET).durable();
    let (gateway, home) = Gateway::start(&config).await;
    api.fails([Fault::After(vec![Step::Wait])]);
    let _client = gateway.send(&pay("A ")).await;
    api.upstream.received(1).await;
    gateway.kill();
    let gateway = home.start(&config).await;

    for spelling in ["A", " A"] {
        assert_eq!(gateway.ask(&pay(spelling)).await.code(), "outcome-unknown");
    }
    for spelling in ["A ", "A", " A"] {
        assert_eq!(gateway.ask(&pay(spelling)).await.body, b"payment 1");
    }
    assert_eq!((api.rows(), api.upstream.count()), (1, 2));
}

#[tokio::test]
async fn another_spelling_never_takes_an_unknown_key_over() {
    for (first, second) in [("%C2%A0", ""), ("", "%C2%A0")] {
        let upstream = Upstream::always(answer("502 Bad Gateway", "", ""));
        let config = Config::to(upstream.address).route(
            "name: carts, match: { path: '/carts/{cart}' }, idempotency: { scope: [X-Api-Key], \
             key: { from: 'path:cart' }, unknown_outcome: retry }",
        );
        let (gateway, _home) = Gateway::start(&config).await;
        for (padding, status) in [(first, 502), (second, 409), (first, 502)] {
            let request = click().to(&format!("/carts/7{padding}"));
            assert_eq!(gateway.ask(&request).await.status, status);
        }
        assert_eq!(upstream.count(), 2);
    }
}

#[tokio::test]
async fn the_probe_settles_all_spellings() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["idempotency_key"] = "A ".into());
    let (gateway, _home) = Gateway::start(&api.config().rules(ORDER)).await;
    assert_eq!(gateway.ask(&pay("A ")).await.code(), "upstream-interrupted");
    for spelling in [" A", "A", "A "] {
        assert_eq!(gateway.ask(&pay(spelling)).await.json()["id"], "ch_1");
    }
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_padded_order_follows_its_redirect_once() {
    for target in ["/query?id=A", "/query?id=A+&again"] {
        let upstream = Upstream::scripted(move |received| match &*received.target {
            "/query?id=A+" => answer("307 Moved", &format!("Location: {target}\r\n"), ""),
            _ => answer("201 Created", "", ""),
        });
        let (gateway, _home) = Gateway::start(&config(&upstream)).await;
        for (target, status) in [("/query?id=A+", 307), (target, 201)].repeat(2) {
            assert_eq!(gateway.ask(&click().to(target)).await.status, status, "{target}");
        }
        gateway.ask(&click().to("/query?id=+A")).await;
        assert_eq!(upstream.count(), 2);
    }
}

#[tokio::test]
async fn spellings_run_once_while_ids_change_and_on_a_retired_route() {
    type Spelled<'a> = &'a dyn Fn(u8, &str) -> Request;
    let keyless = |n: u8, at: &str| click().body(format!(r#"{{"n":{n},"at":"{at}"}}"#));
    let orders = |n: u8, padding: &str| pay(&format!("{n}{padding}"));
    let kinds: [(&str, Spelled<'_>, [&str; 3]); 2] =
        [(KEYLESS, &keyless, [r"\ud83d", "", r"\ud83e"]), (ORDER, &orders, [" ", "", "  "])];
    for (rules, request, spellings) in kinds {
        for (old, new, payments) in [
            ("scope:", "scope: [X-Account], previous_scope:", 2),
            ("key_secret:", "key_secret: the-second-long-secret\nprevious_key_secret:", 2),
            ("scope:", "mode: retire, scope:", 1),
        ] {
            let upstream = Upstream::start();
            let config = Config::to(upstream.address).top("key_secret: the-first-long-secret");
            let (gateway, home) = Gateway::start(&config.rules(rules)).await;
            gateway.ask(&request(0, spellings[0])).await;
            home.change(old, new);
            assert!(gateway.reload().await.to_string().contains("reloaded"), "{new}");
            for (n, spelling) in (0..payments).flat_map(|n| spellings.map(|it| (n, it))) {
                let paid = gateway.ask(&request(n, spelling).header("X-Account", "a")).await;
                assert_eq!((paid.status, upstream.count()), (201, usize::from(n) + 1), "{new}");
            }
        }
    }
}

#[tokio::test]
async fn a_padded_order_keeps_its_key_while_its_route_leaves_the_header() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    let keyed = |id: &str, key: &str| pay(id).header("Idempotency-Key", key);
    gateway.ask(&keyed("A ", "old")).await;
    home.change("scope:", &format!("{ORDER}, previous_key: header, scope:"));
    assert!(gateway.reload().await.to_string().contains("reloaded"));
    for (id, key, count) in [("A ", "old", 1), ("B ", "one", 2), ("B", "two", 2), (" B", "one", 2)]
    {
        assert_eq!((gateway.ask(&keyed(id, key)).await.status, upstream.count()), (201, count));
    }
}

#[tokio::test]
async fn a_watched_route_counts_another_spelling_as_a_duplicate() {
    let keyless = |at: &str| click().body(format!(r#"{{"at":"{at}"}}"#));
    for (rules, requests) in
        [(ORDER, ["A", "A "].map(pay)), (KEYLESS, ["1", r"\ud83d"].map(keyless))]
    {
        let upstream = Upstream::start();
        let config = Config::to(upstream.address).rules("mode: watch").rules(rules);
        let (gateway, _home) = Gateway::start(&config).await;
        for request in &requests {
            gateway.ask(request).await;
        }
        crate::shadow::counted(&gateway, &[("duplicates", 1), ("mismatches", 0)]).await;
    }
}

#[tokio::test]
async fn a_body_that_is_compared_as_bytes_is_counted_reported_and_logged_once() {
    for mode in ["mode: protect", "mode: watch"] {
        let upstream = Upstream::start();
        let config = Config::to(upstream.address).rules(mode).rules(KEYLESS);
        let (gateway, _home) = Gateway::start(&config).await;
        for request in [
            click().body("{}"),
            click().body(""),
            post("k").body("not JSON"),
            click().body(r#"{"a":1,"a":2}"#),
            click().body("{}").header("Content-Encoding", "br"),
            click().header("Content-Type", "multipart/form-data; boundary=missing"),
            click()
                .header("Content-Type", "multipart/form-data; boundary=x")
                .body("--x\nContent-Disposition: form-data; name=a\n\n1\n--x--junk\n--x--"),
        ] {
            gateway.ask(&request).await;
        }
        gateway.metric_is("oncegate_compared_as_bytes_total", &[("route", "charges")], 4.0).await;
        let counted = async || gateway.ask_api("/api/v1/report").await["compared_as_bytes"].take();
        eventually("the count", async || counted().await["charges"] == 4).await;
        let report = run(&["report", "--admin", &format!("http://{}", gateway.admin)]).await;
        assert!(String::from_utf8(report.stdout).unwrap().contains("4 requests had a body"));
        gateway.says("compares the bytes").await;
        assert_eq!(gateway.log_text().matches("compares the bytes").count(), 1);
    }
}
