//! The cure that `init` prints for a refused caller, followed word for word, pays once and leaks nothing.

use oncegate_testing::{Home, Request, Upstream, run};
use serde_json::json;

use super::start;
use crate::callers::Issuer;

const KEYS: &str = "keys --path /v1/charges";

async fn refusal_of(header: &str) -> String {
    let home = Home::new();
    let flags =
        format!("init --upstream http://127.0.0.1:9 --recipe {KEYS} --caller header:{header}");
    let config = format!("--config={}", home.file().display());
    let output = run(&flags.split(' ').chain([&*config]).collect::<Vec<_>>()).await;
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn pay(header: &str, value: &str) -> Request {
    let key = "3f2c7f0e-5b1d-4c58-9a51-0c2d6f1e8b47";
    Request::new("POST", "/v1/charges").header("Idempotency-Key", key).header(header, value)
}

#[tokio::test]
async fn a_jwt_is_verified_in_the_header_that_the_user_has_named() {
    for header in ["Authorization", "X-Access-Token", "X-Auth", "Token"] {
        let (issuer, api) = (Issuer::start(), Upstream::start());
        let refusal = refusal_of(header).await;
        let cure = refusal.lines().find_map(|line| line.trim().strip_prefix("for JWTs:")).unwrap();
        let cure = cure.trim().replace("URL", "first").replace("NAME", "api");
        let flags = format!("{KEYS} {cure} --jwks http://{}/", issuer.server.address);
        let (gateway, _home) = start(&flags, &api).await;
        let pay = |user, token| {
            let token = issuer.token("first", json!({ "sub": user, "jti": token }));
            pay(header, &format!("Bearer {token}"))
        };

        assert_eq!(gateway.ask(&pay("ann", 1)).await.status, 201, "{header}");
        assert!(gateway.ask(&pay("ann", 2)).await.is_replay());
        assert!(!gateway.ask(&pay("bob", 3)).await.is_replay());
        assert_eq!(api.count(), 2);
    }
}

#[tokio::test]
async fn a_signature_that_is_new_in_each_try_is_compared() {
    for header in ["Authorization", "DPoP", "X-Signature"] {
        let (api, refusal) = (Upstream::start(), refusal_of(header).await);
        let advice = refusal.lines().find(|line| line.starts_with("For DPoP")).unwrap();
        let quoted = |start| advice.split('`').find(|it| it.starts_with(start)).unwrap();
        let (gateway, home) = start(&format!("{KEYS} {}", quoted("--caller")), &api).await;
        let settings =
            format!("{}\n      fingerprint: {{ {}, ", quoted("key:"), quoted("headers:"));
        home.change("fingerprint: { ", &settings);
        gateway.reload().await;

        assert_eq!(gateway.ask(&pay(header, "one")).await.status, 201);
        for other in [pay(header, "two"), pay("X-Stranger", "1")] {
            assert_eq!(gateway.ask(&other).await.code(), "key-reused", "{header}");
        }
        assert_eq!(api.count(), 1);
    }
}
