//! Three merchants have the same order numbers and amounts. Only real double charges are named.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use oncegate_testing::{Config, Dice, Gateway, Request, Upstream, post, unix_time};
use serde_json::{Value, json};
use sha2::Sha256;

use crate::{generated::Chance as _, paid_twice::OUT, printed};

const NUMBERS: u32 = 260;
const PAID_TWICE: usize = 13;

/// Each name and each amount is also the number of an order, except for the last.
const MERCHANTS: [u32; 3] = [17, 250, 4711];
const AMOUNTS: [u32; 4] = [17, 100, 250, 1999];

const JWT_SECRET: &str = "8c1f5e07b3a94d62e7f0a1c9d4b85e36";

fn with_new_token(request: Request, merchant: u32) -> Request {
    let claims = json!({
        "iss": "shops", "aud": "api", "sub": merchant.to_string(),
        "jti": uuid::Uuid::new_v4(), "exp": unix_time() + 3600,
    });
    let signed = [json!({ "alg": "HS256" }), claims]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = Hmac::<Sha256>::new_from_slice(JWT_SECRET.as_bytes())
        .unwrap()
        .chain_update(&signed)
        .finalize();
    request.header(
        "Authorization",
        format!("Bearer {signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature.into_bytes())),
    )
}

async fn check(scope: &str, with_credentials: fn(Request, u32) -> Request) {
    let api = Upstream::start();
    let rules = format!(
        "{scope}, store_key: always, references: {{ order: /order, amount: /amount, caller: scope }}"
    );
    let verifiers = format!(
        "verifiers: {{ shops: {{ jwt: {{ issuer: shops, audience: api, secrets: [{JWT_SECRET}] }} }} }}"
    );
    let config = Config { rules, ..Config::to(api.address) }
        .top("key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c");
    let (gateway, home) = Gateway::start(&config.top(&verifiers)).await;
    let mut dice = Dice::with_seed(1);
    let orders: Vec<_> =
        (1..=NUMBERS).flat_map(|number| MERCHANTS.map(|merchant| (merchant, number))).collect();
    let mut twice = BTreeSet::new();
    while twice.len() < PAID_TWICE {
        twice.insert(dice.pick(&orders));
    }
    for (count, (merchant, number)) in orders.iter().chain(&twice).enumerate() {
        let body = json!({ "order": number, "amount": dice.pick(&AMOUNTS) }).to_string();
        let request =
            with_credentials(post(&format!("{merchant}-payment-{count}")).body(body), *merchant);
        assert_eq!(gateway.ask(&request).await.status, 201);
    }
    assert_eq!(api.count(), orders.len() + PAID_TWICE);
    let admin = format!("--admin=http://{}", gateway.admin);
    let keys = |words: &[&str]| printed::keys(home.path(), &[words, &[&admin]].concat());
    let list = keys(&["list", "--json", "--limit=1000"]).stdout;
    assert!(!list.contains("sk_live"));
    let list: Value = list.parse().unwrap();
    let merchant_of =
        |key: &Value| key["request"]["key"].as_str()?.split('-').next()?.parse::<u32>().ok();
    let all = list["keys"].as_array().unwrap().iter();
    let merchants: BTreeMap<_, _> =
        all.map(|key| (key["id"].as_str().unwrap(), merchant_of(key).unwrap())).collect();

    let printed = keys(&["paid-twice", OUT]);

    let rows = printed.files["twice"].iter().filter(|row| row["finding"] == "may be paid twice");
    let listed: BTreeSet<_> =
        rows.map(|row| (merchants[&*row["key_id"]], row["order"][1..].parse().unwrap())).collect();
    assert_eq!(listed, twice);
    printed.says(&format!("Of {} orders, {PAID_TWICE} may", orders.len()));
    for number in twice.iter().map(|(_, number)| *number).chain([17, 100, 250]) {
        let found = keys(&["find", &number.to_string()]);
        let count = twice.iter().filter(|(_, other)| *other == number).count();
        assert_eq!(
            [" TIMES", "PAID 2 TIMES"].map(|it| found.text.matches(it).count()),
            [count; 2],
            "{}",
            found.text
        );
        found.says(&format!("Several callers have order {number}"));
    }
    for absent in ["1999", "4711", "5000"] {
        assert_eq!(keys(&["find", absent]).code, 3);
    }
}

#[tokio::test]
async fn with_api_keys() {
    check("scope: [X-Api-Key]", |request, merchant| request.caller(&format!("sk_live_{merchant}")))
        .await;
}

#[tokio::test]
async fn with_jwts() {
    check("verifier: shops, scope: ['claim:sub']", with_new_token).await;
}
