//! Payments through real proxies in front of the gateways. Their settings are those that
//! `docs/operations/load-balancers.md` shows or links to.

use std::net::SocketAddr;

use oncegate_testing::{
    Balancer, Config, Gateway, Home, Refusing, Step, Upstream, answer, ask, eventually,
    page::blocks, post,
};

const PAGE: &str = include_str!("../../../docs/operations/load-balancers.md");

/// An address that only the client claims to have.
const FORGED: &str = "203.0.113.66";

#[derive(Clone, Copy)]
enum Front {
    Haproxy,
    Caddy,
    Traefik,
}

impl Front {
    /// The health checks of both `gateways` go to the port of `admin`, because the settings have only one.
    async fn start(self, gateways: [SocketAddr; 2], admin: SocketAddr) -> Balancer {
        let mut changes = vec![
            (" 9090", format!(" {}", admin.port())),
            ("10.0.0.11:8080", gateways[0].to_string()),
            ("10.0.0.12:8080", gateways[1].to_string()),
        ];
        match self {
            Self::Haproxy => {
                Balancer::haproxy(include_str!("../../../config/haproxy.cfg"), ":80", &changes)
            }
            Self::Caddy => {
                let site = blocks(PAGE, "caddyfile")[0]
                    .replace("api.example.com {", "http://:80 {\nbind 10.0.0.10");
                Balancer::caddy(&site, "10.0.0.10:80", &changes).await
            }
            Self::Traefik => {
                let settings = blocks(PAGE, "yaml").into_iter().find(|it| it.contains("Traefik"));
                changes.push(("api.example.com", "api.test".to_owned()));
                Balancer::traefik(settings.unwrap(), &changes).await
            }
        }
    }
}

async fn gateway(api: &Upstream) -> (Gateway, Home) {
    let config = Config::to(api.address).listen("trusted_proxies: [127.0.0.1]");
    Gateway::start(&config.upstream("forwarded_headers: keep")).await
}

async fn payments_run_once_while_a_gateway_is_down(front: Front) {
    let (api, down) = (Upstream::start(), Refusing::new());
    let (gateway, _home) = gateway(&api).await;
    // On another IP address, its health check fails, too.
    let down = SocketAddr::from(([127, 0, 0, 2], down.address.port()));
    let front = front.start([gateway.address, down], gateway.admin).await;
    let works = async || front.health().await == 200;
    eventually("two responses in a row", async || works().await && works().await).await;
    for key in ["a", "b", "c"] {
        let names = ["X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"];
        let request = post(key).header("Forwarded", format!("for={FORGED}"));
        let request = names.into_iter().fold(request, |request, name| request.header(name, FORGED));

        assert_eq!(ask(front.address, &request).await.status, 201);
        assert!(ask(front.address, &request).await.is_replay());

        assert_eq!(api.executions(key), 1);
        let sent = api.last();
        for (name, value) in &sent.headers {
            assert!(!String::from_utf8_lossy(value).contains(FORGED), "{name}");
        }
        assert_eq!(sent.header("host"), Some("api.test"));
        assert_eq!(sent.header("x-forwarded-for"), Some("127.0.0.1"));
        assert_eq!(sent.header("x-forwarded-proto"), Some("http"));
    }
}

/// Go's HTTP client repeats an empty POST with a key if a reused connection breaks.
async fn an_unprotected_post_is_sent_once_if_its_gateway_dies(front: Front) {
    let apis = [Upstream::start(), Upstream::start()];
    let (first, _first_home) = gateway(&apis[0]).await;
    let (second, _second_home) = gateway(&apis[1]).await;
    let (healthy, _home) = gateway(&apis[0]).await;
    let front = front.start([first.address, second.address], healthy.admin).await;
    let address = front.address;
    // With keep-alive, this leaves a connection to each gateway.
    eventually("a request at each gateway", async || {
        ask(address, &post("earlier")).await;
        apis.iter().all(|api| api.executions("earlier") == 1)
    })
    .await;
    let executions = || apis.iter().map(|api| api.executions("k")).sum::<usize>();
    for api in &apis {
        api.now(|_| vec![Step::UntilAborted]);
    }
    let request = post("k").to("/unprotected").body("");
    let paying = tokio::spawn(async move { ask(address, &request).await.status });
    eventually("the request at an API", async || executions() == 1).await;
    let is_at_first = apis[0].executions("k") == 1;
    apis[usize::from(is_at_first)].now(|_| answer("201 Created", "", ""));
    let (busy, _other) = if is_at_first { (first, second) } else { (second, first) };

    busy.kill();

    assert_eq!((paying.await.unwrap(), executions()), (502, 1));
}

#[tokio::test]
#[ignore = "needs haproxy: run tests/run.sh"]
async fn haproxy_in_front_passes_payments_and_no_forged_header() {
    payments_run_once_while_a_gateway_is_down(Front::Haproxy).await;
}

#[tokio::test]
#[ignore = "needs caddy: run tests/run.sh"]
async fn caddy_in_front_passes_payments_and_no_forged_header() {
    payments_run_once_while_a_gateway_is_down(Front::Caddy).await;
}

#[tokio::test]
#[ignore = "needs traefik: run tests/run.sh"]
async fn traefik_in_front_passes_payments_and_no_forged_header() {
    payments_run_once_while_a_gateway_is_down(Front::Traefik).await;
}

#[tokio::test]
#[ignore = "needs caddy: run tests/run.sh"]
async fn caddy_in_front_does_not_repeat_a_post_whose_gateway_dies() {
    an_unprotected_post_is_sent_once_if_its_gateway_dies(Front::Caddy).await;
}

#[tokio::test]
#[ignore = "needs traefik: run tests/run.sh"]
async fn traefik_in_front_does_not_repeat_a_post_whose_gateway_dies() {
    an_unprotected_post_is_sent_once_if_its_gateway_dies(Front::Traefik).await;
}
