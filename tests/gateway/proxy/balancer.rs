//! Payments through real load balancers between the gateway and the API. Their settings are those in
//! `docs/operations/api-timeouts-and-health.md`.

use std::{assert_matches, net::SocketAddr};

use oncegate_testing::{
    Answer, Balancer, Config, Gateway, Home, Refusing, Request, Step, Upstream, answer, ask,
    eventually, post, soon,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinSet,
};

/// The address of the load balancer in the documentation.
const SHOWN: &str = "10.0.0.5:9000";

/// A load balancer that the documentation has settings for.
enum Recipe {
    Haproxy,
    Nginx,
    Caddy,
    Traefik,
}

impl Recipe {
    fn settings(&self) -> &'static str {
        let start = match self {
            Self::Haproxy => "```haproxy\n",
            Self::Nginx => "```nginx\n",
            Self::Caddy => "```caddyfile\n",
            Self::Traefik => "```yaml\n# Traefik's dynamic configuration\n",
        };
        let (_, block) = include_str!("../../../docs/operations/api-timeouts-and-health.md")
            .split_once(start)
            .unwrap();
        block.split_once("```").unwrap().0
    }

    /// Starts the load balancer before `api`. Each of the `changes` replaces a text in its settings.
    async fn start(&self, api: SocketAddr, changes: &[(&str, &str)]) -> Balancer {
        let mut changes: Vec<_> = changes.iter().map(|&(old, new)| (old, new.to_owned())).collect();
        changes.push(("10.0.0.7:8000", api.to_string()));
        match self {
            Self::Haproxy => Balancer::haproxy(self.settings(), SHOWN, &changes),
            Self::Nginx => Balancer::nginx(self.settings(), SHOWN, &changes),
            Self::Caddy => Balancer::caddy(self.settings(), SHOWN, &changes).await,
            Self::Traefik => {
                // A busy machine must not fail a health check.
                changes.push(("timeout: 1s", "timeout: 30s".to_owned()));
                Balancer::traefik(self.settings(), &changes).await
            }
        }
    }

    /// Changes the time that the load balancer waits for a response, so that a test can outwait it.
    fn short_timeout(&self) -> (&'static str, &'static str) {
        match self {
            Self::Haproxy => ("server 90s", "server 200ms"),
            Self::Nginx | Self::Caddy | Self::Traefik => ("90s", "200ms"),
        }
    }
}

async fn gateway_before(balancer: &Balancer) -> (Gateway, Home) {
    Gateway::start(&Config::to(balancer.address).upstream("not_sent_header: X-Not-Sent")).await
}

async fn pay(gateway: &Gateway, payments: usize) -> Vec<Answer> {
    let address = gateway.address;
    let requests = (0..payments).map(|number| post(&format!("order-{number}")));
    let sent: JoinSet<_> =
        requests.map(|request| async move { ask(address, &request).await }).collect();
    sent.join_all().await
}

/// Passes health checks until a payment arrives. Then it stops listening, and closes all connections.
async fn die_with_a_payment(listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (mut stream, _) = accepted.unwrap();
                connections.spawn(async move {
                    let mut request = [0; 4096];
                    while stream.read(&mut request).await.ok()? > 0 {
                        if request.starts_with(b"POST") {
                            return Some(stream);
                        }
                        let healthy = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
                        stream.write_all(healthy).await.ok()?;
                    }
                    None
                });
            }
            Some(ended) = connections.join_next() => {
                if let Some(_payment) = ended.unwrap() {
                    // The connection closes last, so that a second try is refused.
                    return drop(listener);
                }
            }
        }
    }
}

async fn payments_during_an_outage_run_once_afterwards(recipe: &Recipe) {
    let down = Refusing::new();
    let balancer = recipe.start(down.address, &[]).await;
    let (gateway, _home) = gateway_before(&balancer).await;
    if matches!(recipe, Recipe::Traefik) {
        eventually("a failed health check", async || balancer.health().await == 503).await;
    }

    let refused = pay(&gateway, 100).await;
    assert!(refused.iter().all(|answer| answer.status == 503));
    // It is between the gateway and the balancer.
    assert!(refused.iter().all(|answer| answer.header("x-not-sent").is_none()));
    gateway.counted("released", 100).await;

    let api = down.listen();
    eventually("the end of the outage", async || balancer.health().await == 200).await;
    let paid = pay(&gateway, 100).await;
    assert!(paid.iter().all(|answer| answer.status == 201 && !answer.is_replay()));
    assert!(pay(&gateway, 100).await.iter().all(Answer::is_replay));
    assert_eq!(api.count(), 100);
    gateway.counted("upstream_unknown", 0).await;
    gateway.counted("outcome_unknown", 0).await;
}

async fn a_payment_that_reached_the_api_stays_unknown(recipe: &Recipe) {
    when_the_api_hangs_up_or_forges_the_header(recipe).await;
    when_the_api_takes_too_long(recipe).await;
    when_the_api_dies(recipe).await;
}

async fn when_the_api_hangs_up_or_forges_the_header(recipe: &Recipe) {
    let api = Upstream::start();
    let balancer = recipe.start(api.address, &[]).await;
    let (gateway, _home) = gateway_before(&balancer).await;
    let lie = answer("503 Service Unavailable", "X-Not-Sent: 1\r\n", "");
    let cases =
        [("close", vec![Step::Close], 502), ("reset", vec![Step::Reset], 502), ("lie", lie, 503)];
    for (name, script, status) in cases {
        api.now(move |_| script.clone());
        for body in ["amount=5", ""] {
            let key = format!("{name}-{}", body.len());
            let request = post(&key).body(body);
            // This would leave a connection to reuse.
            assert_eq!(balancer.health().await, 200);

            assert_eq!(gateway.ask(&request).await.status, status, "{key}");

            assert_eq!(gateway.ask(&request).await.code(), "outcome-unknown", "{key}");
            assert_eq!(api.executions(&key), 1, "{key}");
        }
    }
}

async fn when_the_api_takes_too_long(recipe: &Recipe) {
    let api = Upstream::always(vec![Step::UntilAborted]);
    let balancer = recipe.start(api.address, &[recipe.short_timeout()]).await;
    let (gateway, _home) = gateway_before(&balancer).await;

    assert_matches!(gateway.ask(&post("k")).await.status, 502 | 504);

    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    api.aborted(1).await;
    assert_eq!(api.executions("k"), 1);
}

/// A second try would find no server, and get the header.
async fn when_the_api_dies(recipe: &Recipe) {
    let (_reserved, address) = Balancer::reserve_port();
    let api = tokio::spawn(die_with_a_payment(TcpListener::bind(address).await.unwrap()));
    let balancer = recipe.start(address, &[]).await;
    let (gateway, _home) = gateway_before(&balancer).await;

    assert_eq!(gateway.ask(&empty_post()).await.status, 502);

    soon("a payment at the API", api).await.unwrap();
    assert_eq!(gateway.ask(&empty_post()).await.code(), "outcome-unknown");
}

fn empty_post() -> Request {
    post("k").body("")
}

/// Returns how often the API gets an empty POST if it hangs up on it, while `keep_alive` changes the
/// settings.
async fn copies_of_an_empty_post(recipe: &Recipe, keep_alive: (&str, &str), rules: &str) -> usize {
    let api = Upstream::always(vec![Step::Close]);
    // The start leaves a connection to reuse.
    let balancer = recipe.start(api.address, &[keep_alive]).await;
    let (gateway, _home) = Gateway::start(&Config::to(balancer.address).rules(rules)).await;
    assert_eq!(gateway.ask(&empty_post()).await.status, 502);
    api.count()
}

/// The recipe itself has no keep-alive, and sends it once: see
/// [`when_the_api_hangs_up_or_forges_the_header`].
async fn an_empty_post_is_repeated_only_with_its_key(recipe: &Recipe, keep_alive: (&str, &str)) {
    assert!(copies_of_an_empty_post(recipe, keep_alive, "forward_key: pass").await > 1);
    assert_eq!(copies_of_an_empty_post(recipe, keep_alive, "forward_key: strip").await, 1);
}

#[tokio::test]
#[ignore = "needs haproxy: run tests/run.sh"]
async fn payments_during_an_outage_behind_haproxy_run_once_afterwards() {
    payments_during_an_outage_run_once_afterwards(&Recipe::Haproxy).await;
}

#[tokio::test]
#[ignore = "needs haproxy: run tests/run.sh"]
async fn haproxy_never_frees_a_payment_that_reached_the_api() {
    a_payment_that_reached_the_api_stays_unknown(&Recipe::Haproxy).await;
}

#[tokio::test]
#[ignore = "needs nginx: run tests/run.sh"]
async fn payments_during_an_outage_behind_nginx_run_once_afterwards() {
    payments_during_an_outage_run_once_afterwards(&Recipe::Nginx).await;
}

#[tokio::test]
#[ignore = "needs nginx: run tests/run.sh"]
async fn nginx_never_frees_a_payment_that_reached_the_api() {
    a_payment_that_reached_the_api_stays_unknown(&Recipe::Nginx).await;
}

#[tokio::test]
#[ignore = "needs caddy: run tests/run.sh"]
async fn payments_during_an_outage_behind_caddy_run_once_afterwards() {
    payments_during_an_outage_run_once_afterwards(&Recipe::Caddy).await;
}

#[tokio::test]
#[ignore = "needs caddy: run tests/run.sh"]
async fn caddy_never_frees_a_payment_that_reached_the_api() {
    a_payment_that_reached_the_api_stays_unknown(&Recipe::Caddy).await;
}

#[tokio::test]
#[ignore = "needs traefik: run tests/run.sh"]
async fn payments_during_an_outage_behind_traefik_run_once_afterwards() {
    payments_during_an_outage_run_once_afterwards(&Recipe::Traefik).await;
}

#[tokio::test]
#[ignore = "needs traefik: run tests/run.sh"]
async fn traefik_never_frees_a_payment_that_reached_the_api() {
    a_payment_that_reached_the_api_stays_unknown(&Recipe::Traefik).await;
}

#[tokio::test]
#[ignore = "needs caddy: run tests/run.sh"]
async fn caddy_with_keep_alive_repeats_an_empty_post_unless_the_key_is_stripped() {
    an_empty_post_is_repeated_only_with_its_key(&Recipe::Caddy, ("keepalive off", "")).await;
}

#[tokio::test]
#[ignore = "needs traefik: run tests/run.sh"]
async fn traefik_with_keep_alive_repeats_an_empty_post_unless_the_key_is_stripped() {
    an_empty_post_is_repeated_only_with_its_key(&Recipe::Traefik, ("PerHost: -1", "PerHost: 9"))
        .await;
}

#[tokio::test]
#[ignore = "needs haproxy: run tests/run.sh"]
async fn without_the_header_the_same_outage_leaves_each_key_unknown() {
    let down = Refusing::new();
    let balancer = Recipe::Haproxy.start(down.address, &[]).await;
    let (gateway, _home) = Gateway::start(&Config::to(balancer.address)).await;
    assert!(pay(&gateway, 10).await.iter().all(|answer| answer.status == 503));

    let api = down.listen();
    let retries = pay(&gateway, 10).await;

    assert!(retries.iter().all(|answer| answer.code() == "outcome-unknown"));
    assert_eq!(api.count(), 0);
}

#[tokio::test]
async fn a_503_with_the_header_frees_no_key_whose_earlier_attempt_may_have_run() {
    let api = Upstream::always(vec![Step::Close]);
    let config = Config::to(api.address)
        .upstream("not_sent_header: X-Not-Sent")
        .rules("unknown_outcome: { retry: { attempts: 2 } }");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    api.now(|_| answer("503 No", "X-Not-Sent: 1\r\n", ""));
    assert_eq!(gateway.ask(&post("k")).await.status, 503);

    let third = gateway.ask(&post("k")).await;

    assert_eq!(third.code(), "outcome-unknown");
    assert_eq!(api.count(), 2);
}

/// Such a header proves nothing: a 503 of the API would have it, too.
#[tokio::test]
async fn a_header_that_the_api_also_sends_frees_no_key() {
    let api = Upstream::always(answer("201 Created", "X-Not-Sent: 0\r\n", ""));
    let config = Config::to(api.address).upstream("not_sent_header: X-Not-Sent");
    let (gateway, _home) = Gateway::start(&config).await;
    let paid = gateway.ask(&post("paid").header("X-Not-Sent", "forged")).await;
    assert_eq!((paid.status, paid.header("x-not-sent")), (201, None));
    assert_eq!(api.last().header("x-not-sent"), None);
    api.now(|_| answer("503 No", "X-Not-Sent: 1\r\n", ""));
    gateway.ask(&post("k")).await;

    let retry = gateway.ask(&post("k")).await;

    assert_eq!(retry.code(), "outcome-unknown");
    assert_eq!(api.executions("k"), 1);
}
