//! Upstreams and verifiers whose names are slow, fail or move.

use std::time::Duration;

use oncegate_testing::{Alias, Config, Dns, Home, Upstream, answer, eventually, post};

/// A gateway's file, in which the verifier and the API have names.
fn named(api: &Upstream, service: &Upstream) -> String {
    let verifier = format!("forward_auth: {{ url: 'http://{}/who' }}", service.address);
    let rules = "verifier: accounts, scope: ['claim:X-Account-Id']".to_owned();
    let config = Config { rules, ..Config::to(api.address) }
        .top(&format!("verifiers: {{ accounts: {{ timeout: 3s, {verifier} }} }}"));
    Dns::name(&config.text(""), &[service.address], "accounts.test")
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn slow_lookups_of_the_api_and_of_a_verifier_refuse_no_payment() {
    let (api, dns, home) = (Upstream::start(), Dns::new(Dns::SLOW, "127.0.0.1"), Home::new());
    let service =
        Upstream::always(answer("200 OK", "X-Account-Id: alice\r\nConnection: close\r\n", ""));
    let text = Dns::name(&named(&api, &service), &[api.address], "api.test");
    let gateway = home.start_under(&text, &dns.environment()).await;

    let (paying, plain) = (post("first"), oncegate_testing::get("/"));
    let (paid, forwarded) = tokio::join!(gateway.ask(&paying), gateway.ask(&plain));

    assert_eq!((paid.status, forwarded.status), (201, 201));
    assert_eq!(gateway.ask(&post("second")).await.status, 201);
    assert_eq!(api.count(), 3);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_busy_connection_to_a_verifier_follows_its_name() {
    let (api, dns, home) = (Upstream::start(), Dns::new(Duration::ZERO, "127.0.0.1"), Home::new());
    let service = Upstream::always(answer("200 OK", "X-Account-Id: alice\r\n", ""));
    let new = Alias::of(service.address, "127.0.0.2").await;
    let gateway = home.start_under(&named(&api, &service), &dns.environment()).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    dns.answer(Duration::ZERO, "127.0.0.2");

    eventually("a call to the new address", async || {
        assert!(gateway.ask(&post("k")).await.is_replay());
        new.sent() > 0
    })
    .await;
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn a_request_for_an_api_without_addresses_blames_the_lookup() {
    let (api, dns, home) = (Upstream::start(), Dns::new(Duration::ZERO, "none"), Home::new());
    let text = Dns::name(&Config::to(api.address).text(""), &[api.address], "api.test");
    let gateway = home.start_under(&text, &dns.environment()).await;

    assert_eq!(gateway.ask(&post("k")).await.code(), "upstream-unreachable");

    let logged = gateway.logged("upstream request failed").await;
    assert!(logged["error"].as_str().unwrap().contains("name lookup"), "{logged}");
}
