//! Files that `init` wrote, with a real OAuth server.

use std::{env, fs};

use oncegate_testing::{Gateway, Home, Issuer, Upstream, run, run_with};

const VARIABLE: &str = "ONCEGATE_CLIENT_SECRET";
const SECRET: &str = "gate:+ secret";

async fn init_and_serve(upstream: &Upstream, flags: &str) -> (Gateway, Home) {
    let home = Home::new();
    let (file, api) = (home.file(), upstream.address);
    let line = format!(
        "init --upstream http://{api} --path /v1/charges --audience payments \
         --require scope=charges {flags} --config"
    );
    let written = run(&line.split(' ').chain(file.to_str()).collect::<Vec<_>>()).await;
    assert!(written.status.success(), "{written:?}");
    let ledger = env::current_dir().unwrap().join("oncegate.redb");
    home.change(ledger.to_str().unwrap(), home.ledger().to_str().unwrap());
    let text = fs::read_to_string(file).unwrap().replace(":8080 ", ":0 ").replace(":9090,", ":0,");
    (home.start_under(&text, &[(VARIABLE, SECRET.into())]).await, home)
}

/// The first word of the line about the verifier.
async fn doctor(home: &Home, secret: &str) -> String {
    let file = home.file();
    let arguments = ["doctor", "--config", file.to_str().unwrap()];
    let output = run_with(&arguments, &[(VARIABLE, secret)], "").await;
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(!text.contains(secret), "{text}");
    let line = text.lines().find(|line| line.contains("verifier callers"));
    line.and_then(|line| line.split(' ').next()).unwrap_or(&text).to_lowercase()
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_renewed_jwt_gets_the_replay_while_keys_rotate_and_the_issuer_stops() {
    let (mut issuer, upstream) = (Issuer::start().await, Upstream::start());
    let flags = format!("--issuer {0} --jwks {0}/jwks --caller claim:sub", issuer.url);
    let (gateway, home) = init_and_serve(&upstream, &flags).await;
    let address = gateway.address;
    assert_eq!(doctor(&home, SECRET).await, "ok");

    let first = issuer.token("shop", "jwt").await;
    assert_eq!(first.pay(address, "k").await.status, 201);
    issuer.rotate().await;
    assert!(issuer.token("shop", "jwt").await.try_to_pay(address, "k").await.is_replay());
    assert_eq!(upstream.count(), 1);
    assert!(!issuer.token("other", "jwt").await.pay(address, "k").await.is_replay());
    assert_eq!(upstream.count(), 2);

    let with_known_key = issuer.token("shop", "jwt").await;
    issuer.rotate().await;
    let with_unknown_key = issuer.token("shop", "jwt").await;
    issuer.stop().await;
    assert_eq!(with_unknown_key.try_to_pay(address, "k").await.code(), "verifier-unavailable");
    assert!(with_known_key.try_to_pay(address, "k").await.is_replay());
    assert_eq!(doctor(&home, SECRET).await, "fail");
    assert_eq!(upstream.count(), 2);
    assert!(!gateway.log_text().contains(&first.0));
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn the_issuer_alone_is_enough_to_find_its_keys() {
    let (mut issuer, upstream) = (Issuer::start().await, Upstream::start());
    let flags = format!("--issuer {} --caller claim:sub", issuer.url);
    let (gateway, home) = init_and_serve(&upstream, &flags).await;
    assert_eq!(doctor(&home, SECRET).await, "ok");

    assert_eq!(issuer.token("shop", "jwt").await.pay(gateway.address, "k").await.status, 201);
    issuer.rotate().await;
    assert!(issuer.token("shop", "jwt").await.pay(gateway.address, "k").await.is_replay());
    assert_eq!(upstream.count(), 1);

    home.change(&issuer.url, &format!("{}/", issuer.url));
    assert_eq!(doctor(&home, SECRET).await, "fail");
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_revoked_opaque_token_gets_no_replay_but_a_renewed_one_does() {
    let (mut issuer, upstream) = (Issuer::start().await, Upstream::start());
    let url = format!("{}/token/introspection", issuer.url);
    let flags = format!("--introspection {url} --client-id gate --caller claim:client_id");
    let (gateway, home) = init_and_serve(&upstream, &flags).await;
    let address = gateway.address;
    assert_eq!(doctor(&home, SECRET).await, "ok");
    assert_eq!(doctor(&home, "an-outdated-secret").await, "fail");

    let first = issuer.token("shop", "opaque").await;
    assert_eq!(first.pay(address, "k").await.status, 201);
    issuer.revoke("shop", &first).await;
    let refused = first.pay(address, "k").await;
    assert_eq!((refused.status, &*refused.code()), (401, "credentials-invalid"));
    assert!(refused.header("www-authenticate").unwrap().starts_with("Bearer"));
    let renewed = issuer.token("shop", "opaque").await;
    assert!(renewed.pay(address, "k").await.is_replay());
    assert_eq!(upstream.count(), 1);
    assert!(!issuer.token("other", "opaque").await.pay(address, "k").await.is_replay());

    issuer.stop().await;
    for key in ["k", "new"] {
        assert_eq!(renewed.try_to_pay(address, key).await.code(), "verifier-unavailable");
    }
    assert_eq!(upstream.count(), 2);
    assert!([&*first.0, &renewed.0, SECRET].iter().all(|it| !gateway.log_text().contains(it)));
}
