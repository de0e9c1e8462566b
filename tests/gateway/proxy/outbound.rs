//! Calls to an API that has its own name and base path, and must not learn who calls it.

use oncegate_testing::{
    Config, Gateway, Home, PaymentApi, Refusing, Step, Upstream, answer, get, payments_found, post,
    run,
};
use rustix::process::Signal;

use crate::outcomes::moved;

const OUTBOUND: &str = "host_header: endpoint, forwarded_headers: false";

/// The file with the base path `/v71` in each endpoint.
fn text(config: &Config) -> String {
    config.endpoints.iter().fold(config.text(""), |text, endpoint| {
        text.replace(&format!("{endpoint}'"), &format!("{endpoint}/v71/'"))
    })
}

async fn start(config: &Config) -> (Gateway, Home) {
    let home = Home::new();
    (home.start_with(&text(config)).await, home)
}

#[tokio::test]
async fn the_endpoint_that_answers_gets_its_name_its_base_path_and_no_addresses() {
    let (down, upstream) = (Refusing::new(), Upstream::start());
    let config = Config::to_all([down.address, upstream.address])
        .upstream(OUTBOUND)
        .listen("trusted_proxies: [127.0.0.0/8]");
    let (gateway, _home) = start(&config).await;
    for (request, target) in [
        (post("k"), "/v71/v1/charges"),
        (get("/a?b=%2f"), "/v71/a?b=%2f"),
        (get("http://api.test?a"), "/v71/?a"),
    ] {
        let request = request.header("Forwarded", "for=10.0.0.7").header("X-Real-Ip", "10.0.0.7");
        assert_eq!(gateway.ask(&request).await.status, 201);
        let received = upstream.last();
        assert_eq!(received.target, target);
        assert_eq!(received.header("host").unwrap(), upstream.address.to_string());
        for name in ["forwarded", "x-real-ip", "x-forwarded-for", "x-forwarded-host", "via"] {
            assert_eq!(received.header(name), None, "{name}");
        }
    }
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn a_redirect_leads_back_to_the_gateway_and_its_hop_runs_once() {
    for (fields, location) in
        [(OUTBOUND, "/v1/charges/new"), ("", "http://api.test/v1/charges/new")]
    {
        let upstream = Upstream::scripted(|received| {
            let host = received.header("host").unwrap();
            match &*received.target {
                "/v71/v1/charges" => moved(&format!("http://{host}/v71/v1/charges/new")),
                _ => answer("201 Created", "", "paid"),
            }
        });
        let (gateway, _home) = start(&Config::to(upstream.address).upstream(fields)).await;
        for _ in 0..2 {
            assert_eq!(gateway.ask(&post("k")).await.header("location"), Some(location));
            assert_eq!(gateway.ask(&post("k").to("/v1/charges/new")).await.status, 201);
        }
        assert_eq!(upstream.count(), 2);
    }
}

#[tokio::test]
async fn a_reload_changes_what_is_sent_and_keeps_the_keys() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address);
    let (gateway, home) = Gateway::start(&config).await;
    gateway.ask(&post("a")).await;
    std::fs::write(home.file(), text(&config.upstream("host_header: endpoint"))).unwrap();
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;

    assert!(gateway.ask(&post("a")).await.is_replay());
    gateway.ask(&post("b")).await;
    assert_eq!(upstream.last().target, "/v71/v1/charges");
    assert_eq!(upstream.last().header("x-forwarded-host"), Some("api.test"));
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn the_probe_gets_the_base_path_and_health_checks_do_not() {
    let upstream = Upstream::always(payments_found(Vec::new()));
    let config = Config::to(upstream.address)
        .upstream(&format!("{OUTBOUND}, idle_timeout: 100ms, health: {{ path: /up }}"))
        .rules(&PaymentApi::PROBE.replace("host: api.example.com, ", ""));
    let home = Home::new();
    let file = home.file();
    std::fs::write(&file, text(&config)).unwrap();
    let file = file.to_str().unwrap();

    run(&["doctor", "--config", file]).await;
    assert_eq!(upstream.checked(1).await[0].target, "/up");
    let output = run(&["probe", "--config", file, "--route", "charges", "k"]).await;
    let asked =
        upstream.all().into_iter().find(|it| it.target == "/v71/v1/charges?idempotency_key=k");
    assert_eq!(
        asked.as_ref().and_then(|it| it.header("host")),
        Some(&*upstream.address.to_string()),
        "{output:?}"
    );
}

#[tokio::test]
async fn a_websocket_opens_below_the_base_path() {
    let switch = b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nhello";
    let upstream = Upstream::always(vec![Step::Write(switch.to_vec())]);
    let (gateway, _home) = start(&Config::to(upstream.address).upstream(OUTBOUND)).await;
    let request = get("/events").header("Connection", "upgrade").header("Upgrade", "websocket");
    let mut client = gateway.send(&request).await;
    assert_eq!(client.head().await.unwrap().status, 101);
    assert_eq!(client.exactly(5).await.unwrap(), b"hello");
    assert_eq!(upstream.last().target, "/v71/events");
}

#[tokio::test]
async fn no_request_leaves_the_base_path_even_without_a_protected_route() {
    let upstream = Upstream::start();
    let (gateway, _home) = start(&Config::to(upstream.address).rules("mode: watch")).await;
    for target in ["/..", "/../a", "/%2e%2E/a", "/..;b/a", "/..%2fa"] {
        assert_eq!(gateway.ask(&get(target)).await.status, 400, "{target}");
    }
    assert_eq!(gateway.ask(&get("/a..b?c=/../")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_route_that_repeats_the_base_path_draws_a_warning() {
    let upstream = Upstream::start();
    let route = "name: pay, match: { path: /v71/pay }, idempotency: { scope: [X-Api-Key] }";
    let (gateway, _home) = start(&Config::to(upstream.address).route(route)).await;
    gateway.logged_where("the warning", |it| it.to_string().contains("[base-path-twice]")).await;
}
