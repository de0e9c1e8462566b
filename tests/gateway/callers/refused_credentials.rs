//! Requests that wait share a 401 or a 403 that releases their key, unless they have other credentials.

use oncegate_testing::{Answer, Config, Gateway, Request, Step, Upstream, answer, post};

use crate::init::form;

/// Compares nothing in which the requests of these tests differ.
const ORDERS: &str = "name: orders, match: { path: /checkout/ }, idempotency: \
    { scope: [X-Api-Key], key: { from: 'form:id', client_key: ignore }, in_progress: { wait: 3m }, \
    fingerprint: { headers: [], ignore: ['form:_csrf', 'form:at', 'query:token'] } }";

fn click(fields: &str) -> Request {
    form(&format!("id=7&{fields}")).header("X-Api-Key", "shop")
}

/// The API refuses the `first` request with `status` while four copies of `waiter` wait, and accepts any later
/// one. Returns their responses, and how often the API ran.
async fn wait_behind(first: &Request, waiter: &Request, status: &str) -> (Vec<Answer>, usize) {
    let refusal = answer(status, "WWW-Authenticate: Basic\r\n", "no");
    let api = Upstream::always([vec![Step::Wait], refusal].concat());
    let config = Config::to(api.address).route(ORDERS).allow("authorization-not-compared");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut first = gateway.send(first).await;
    api.received(1).await;
    api.now(|_| answer("201 Created", "", "paid"));
    let mut waiters = Vec::new();
    for _ in 0..4 {
        waiters.push(gateway.send(waiter).await);
    }
    gateway.waiters(4).await;
    api.go();
    assert_eq!(first.answer().await.body, b"no");
    let mut responses = Vec::new();
    for mut waiter in waiters {
        responses.push(waiter.answer().await);
    }
    (responses, api.count())
}

#[tokio::test]
async fn five_clicks_at_once_run_once_if_the_api_refuses_their_credentials() {
    let numbered = |number: &str| {
        let click = click(&format!("_csrf=a&at={number}")).header("X-CSRF-Token", "a");
        click.header("Idempotency-Key", number).header("X-Request-Id", number)
    };
    for (first, waiter, status) in [
        (post("k"), post("k"), "401 Unauthorized"),
        (numbered("1"), numbered("2"), "401 Unauthorized"),
        (numbered("1"), numbered("2"), "403 Forbidden"),
    ] {
        let (responses, runs) = wait_behind(&first, &waiter, status).await;
        assert_eq!(runs, 1, "{waiter:?}");
        for response in responses {
            assert_eq!(response.status.to_string(), status[..3]);
            assert_eq!(response.header("www-authenticate"), Some("Basic"));
        }
    }
}

#[tokio::test]
async fn a_waiter_with_another_credential_runs() {
    let with = |name, value| click("").header(name, value);
    for (first, waiter) in [
        (with("Authorization", "Bearer old"), with("Authorization", "Bearer new")),
        (click(""), with("Authorization", "Basic YTpi")),
        (with("X-Auth-Token", "old"), click("")),
        (with("Cookie", "login=old"), with("Cookie", "login=new")),
        (with("X-CSRFToken", "old"), with("X-CSRFToken", "new")),
        (click("_csrf=old"), click("_csrf=new")),
        (click("").to("/checkout/?token=old"), click("").to("/checkout/?token=new")),
    ] {
        let (responses, runs) = wait_behind(&first, &waiter, "403 Forbidden").await;
        assert!(responses.iter().all(|it| it.status == 201), "{waiter:?}: {responses:?}");
        assert_eq!(runs, 2, "{waiter:?}");
    }
}
