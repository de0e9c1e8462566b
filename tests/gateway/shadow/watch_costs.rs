//! The report counts the double charges that a key doesn't stop, and what protection would cost.

use oncegate_testing::{
    Config, Gateway, Home, Request, Step, Upstream, answer, chunked, eventually, get, post, run,
};
use rustix::process::Signal;

use super::counted;

fn watching(upstream: &Upstream) -> Config {
    Config::to(upstream.address).rules("mode: watch")
}

fn click() -> Request {
    post("").without("Idempotency-Key")
}

async fn printed(gateway: &Gateway) -> String {
    let report = run(&["report", "--admin", &format!("http://{}", gateway.admin)]).await;
    String::from_utf8(report.stdout).unwrap()
}

async fn assert_advice(gateway: &Gateway, settings: &[&str]) {
    let text = printed(gateway).await;
    assert!(settings.iter().all(|setting| text.contains(setting)), "{text}");
}

#[tokio::test]
async fn double_clicks_and_new_keys_of_one_caller_are_counted() {
    for (required, requests, without_key) in [(true, 7, 4), (false, 3, 0)] {
        let upstream = Upstream::start();
        let config = watching(&upstream).rules(&format!("required: {required}"));
        let (gateway, _home) = Gateway::start(&config).await;
        for request in [click().caller("bob"), click().body("amount=6"), click(), click()] {
            gateway.ask(&request).await;
        }
        for key in ["a", "a", "b"] {
            gateway.ask(&post(key).body("invoice=7")).await;
        }
        assert_eq!(upstream.count(), 7);
        counted(&gateway, &[("requests", requests), ("without_key", without_key)]).await;
        let equal = [("duplicates", 1), ("equal_without_key", 1), ("equal_with_other_key", 1)];
        counted(&gateway, &equal).await;
        assert_advice(&gateway, &["keyless", "client_key: ignore"]).await;
    }
}

#[tokio::test]
async fn a_protected_route_counts_new_keys_and_stores_that_when_it_stops() {
    let (upstream, home) = (Upstream::always(answer("429 Later", "", "")), Home::new());
    let config = Config::to(upstream.address).durable();
    let gateway = home.start(&config).await;
    gateway.ask(&post("turned-away")).await;
    upstream.now(|_| answer("201 Created", "", "paid"));
    for request in [post("a"), post("b"), post("a"), post("c").caller("bob")] {
        gateway.ask(&request).await;
    }
    let has = async |gateway: &Gateway, count: u64| {
        let report = gateway.ask_api("/api/v1/report").await;
        assert_eq!(report["routes"].to_string(), "{}", "only watched routes are there");
        report["equal_with_other_key"]["charges"] == count
    };
    eventually("the count", async || has(&gateway, 1).await).await;
    assert_advice(&gateway, &["client_key: ignore"]).await;
    gateway.ask(&post("d")).await;
    assert_eq!(upstream.count(), 5);
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
    let gateway = home.start(&config).await;
    eventually("the stored count", async || has(&gateway, 2).await).await;
}

#[tokio::test]
async fn the_requests_that_would_be_refused_are_those_that_protection_refuses() {
    let upstream = Upstream::start();
    let config = || Config::to(upstream.address).rules("max_request_body: 1KiB");
    let (watched, _home) = Gateway::start(&config().rules("mode: watch")).await;
    let (protected, _home) = Gateway::start(&config()).await;
    let mut refused = 0;
    for request in [
        post("a").body([b'x'; 1024]),
        get("/files/a%2Fb"),
        post("b").body([b'x'; 1025]),
        post("c").to("/v1/charges/a%2Fb").body([b'x'; 1025]),
        post("d").to("/V1/charges"),
        post("e").to("//v1/charges"),
        get("/v1/charges?_method=POST"),
        get("/files/../a"),
    ] {
        assert_eq!(watched.ask(&request).await.status, 201);
        refused += u64::from(protected.ask(&request).await.status != 201);
        counted(&watched, &[("would_refuse", refused)]).await;
    }
    assert_eq!(refused, 6);
    assert_advice(&watched, &["max_request_body"]).await;
}

#[tokio::test]
async fn a_route_is_reported_as_watched_if_its_mode_comes_from_a_file() {
    let (upstream, home) = (Upstream::start(), Home::new());
    std::fs::write(home.file().with_file_name("mode"), "watch").unwrap();
    let gateway = home.start(&Config::to(upstream.address).rules("mode: '${file:mode}'")).await;
    assert_eq!(gateway.ask(&click()).await.status, 201);
    counted(&gateway, &[("without_key", 1)]).await;

    let text = printed(&gateway).await;
    assert!(text.starts_with("Route charges is not ready"), "{text}");
}

#[tokio::test]
async fn a_new_key_after_a_402_is_no_repeat_but_one_after_another_4xx_is() {
    for mode in ["mode: protect", "mode: watch"] {
        let upstream = Upstream::scripted(|received| match received.key() {
            "declined" | "declined-again" => answer("402 Payment Required", "", ""),
            "failed" => answer("400 Bad Request", "", ""),
            _ => answer("201 Created", "", "paid"),
        });
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(mode)).await;
        let requests = [
            post("declined").body("invoice=1"),
            post("declined").body("invoice=1").caller("renewed"),
            post("declined-again").body("invoice=1"),
            post("other-card").body("invoice=1"),
            post("failed").body("invoice=2"),
            post("after-failure").body("invoice=2"),
        ];
        for (earlier, request) in requests.iter().enumerate() {
            gateway.ask(request).await;
            // Shadow mode compares a request after its response.
            let is_stored =
                async || gateway.ask_api("/api/v1/keys").await["keys"][earlier].is_object();
            eventually("the key", is_stored).await;
        }
        assert_eq!(upstream.count(), 6);

        let line =
            gateway.logged_where("a repeat", |it| it["kind"] == "equal_with_other_key").await;

        assert_eq!(line["request_id"].as_str(), upstream.last().header("x-request-id"), "{mode}");
        let report = gateway.ask_api("/api/v1/report").await;
        assert_eq!(report["equal_with_other_key"]["charges"], 1, "{mode}");
        assert_eq!(report["possible_duplicates"]["charges"], 1, "{mode}");
    }
}

#[tokio::test]
async fn lost_and_large_responses_are_counted() {
    let upstream = Upstream::scripted(|received| match received.key() {
        "lost" => vec![Step::Close],
        "cut" => {
            vec![Step::Write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npa".into()), Step::Close]
        }
        "bad" => answer("502 Bad Gateway", "", [b'x'; 1025]),
        "large" => answer("200 OK", "", [b'x'; 1025]),
        "chunks" => chunked("200 OK", "", &[&"x".repeat(1024), "x"]),
        _ => answer("500 Failed", "", [b'x'; 1024]),
    });
    let (gateway, _home) =
        Gateway::start(&watching(&upstream).rules("max_stored_body: 1KiB")).await;
    for key in ["fits", "lost", "lost", "cut", "bad", "large", "chunks"] {
        gateway.send(&post(key).header("Connection", "close")).await.rest().await;
    }
    assert_eq!(upstream.count(), 7);
    counted(&gateway, &[("duplicates", 1), ("would_be_unknown", 3), ("not_replayable", 2)]).await;
    assert_advice(&gateway, &["receipts", "max_stored_body"]).await;
}

#[tokio::test]
async fn an_order_that_is_paid_again_is_a_duplicate_whatever_key_the_client_sends() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let config = watching(&upstream).rules("key: { from: 'path:cart', client_key: ignore }");
    let text = config.text("").replace("path_prefix: /v1/charges", "path: /carts/:cart");
    let gateway = home.start_with(&text).await;
    gateway.ask(&post("a").to("/carts/8")).await;
    for request in [post("a"), post("b"), click()] {
        gateway.ask(&request.to("/carts/7")).await;
    }
    let counts = [("requests", 4), ("duplicates", 2), ("mismatches", 0), ("without_key", 0)];
    counted(&gateway, &counts).await;
    counted(&gateway, &[("equal_with_other_key", 0), ("equal_without_key", 0)]).await;
}

#[tokio::test]
async fn with_keyless_a_double_click_of_one_session_is_a_duplicate() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let config = watching(&upstream).rules("keyless: { window: 1h }");
    let gateway = home.start_with(&config.text("").replace("X-Api-Key", "'cookie:id'")).await;
    for cookies in ["id=bob", "id=a; id=b", "id=ann; seen=1", "id=ann; seen=2"] {
        gateway.ask(&click().header("Cookie", cookies)).await;
    }
    assert_eq!(upstream.count(), 4);
    let counts = [("requests", 4), ("duplicates", 1), ("without_scope", 1), ("without_key", 0)];
    counted(&gateway, &counts).await;
    counted(&gateway, &[("equal_without_key", 0)]).await;
}

#[tokio::test]
async fn with_other_headers_a_validation_and_its_payment_are_not_equal() {
    let upstream = Upstream::start();
    let config = watching(&upstream).rules("keyless: { window: 1h, other_headers: compare }");
    let (gateway, _home) = Gateway::start(&config).await;
    for (step, id) in [("validate", "a1"), ("pay", "a2"), ("pay", "a3")] {
        gateway.ask(&click().header("X-Step", step).header("X-Unique-Id", id)).await;
    }
    counted(&gateway, &[("requests", 3), ("duplicates", 1), ("equal_without_key", 0)]).await;
}

#[tokio::test]
async fn a_watched_route_that_gets_no_keys_is_not_called_unused() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&watching(&upstream).rules("required: false")).await;
    gateway.ask(&click()).await;
    gateway.ask(&click()).await;
    counted(&gateway, &[("equal_without_key", 1)]).await;
    assert_advice(&gateway, &["REQUESTS", "keyless"]).await;
}
