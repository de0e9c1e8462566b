//! The reference `caller` tells the orders of two merchants apart, and shows no credential.

use oncegate_testing::{Config, Gateway, Request, Step, Upstream, answer, post};
use serde_json::{Value, json};

use super::{SECRET, find, keys};
use crate::callers::accounts;

const CALLER: &str = "store_key: always, references: { order: /order, caller: scope }";
const SEVERAL: &str = "warning: Several callers have order 17";
const WITHOUT_CALLER: &str = "so they can also belong to different callers";

fn order(key: &str, api_key: &str, order: u32) -> Request {
    post(key).caller(api_key).body(json!({ "order": order }).to_string())
}

fn by_claims(api: &Upstream, accounts: &Upstream, scope: &str) -> Config {
    let rules = format!("verifier: shops, scope: [{scope}], {CALLER}");
    let url = format!("http://{}/", accounts.address);
    Config { rules, ..Config::to(api.address) }.top(&format!(
        "verifiers: {{ shops: {{ timeout: 1m, forward_auth: {{ url: '{url}' }} }} }}"
    ))
}

async fn said(gateway: &Gateway, text: &str) -> String {
    keys(gateway, &["find", text], "").await.error
}

async fn caller_of(gateway: &Gateway, key: &str) -> Value {
    find(gateway, key).await.1["keys"][0]["references"]["caller"].clone()
}

#[tokio::test]
async fn only_the_payments_of_one_caller_are_called_paid_twice() {
    let api = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(api.address).rules(CALLER).top(SECRET)).await;
    gateway.ask(&order("a", "sk_north", 17)).await;
    gateway.ask(&order("b", "sk_south", 17)).await;

    let told = keys(&gateway, &["find", "17"], "").await;
    assert!(told.error.starts_with("Matches: 2.") && told.error.contains(SEVERAL), "{told:?}");
    assert!(!told.error.contains("PAID") && !told.text.contains("sk_"), "{told:?}");

    // A client that repeats its header is the same caller.
    gateway.ask(&order("c", "sk_north", 17).header("X-Api-Key", "sk_north")).await;
    let north = caller_of(&gateway, "a").await;
    let (north, told) = (north.as_str().unwrap(), said(&gateway, "17").await);
    let twice = format!("2 payments with order 17 of the caller {north} got a success");
    assert!(told.contains(&twice) && told.contains(SEVERAL), "{told}");
    assert_eq!((told.matches("PAID").count(), api.count()), (1, 3));
    assert!(!told.contains(WITHOUT_CALLER), "{told}");
    let (code, found) = find(&gateway, north).await;
    assert_eq!((code, found["apart"].as_array().unwrap().len()), (3, 2));
}

#[tokio::test]
async fn a_key_without_a_comparable_caller_can_be_anybodys() {
    let api = Upstream::start();
    let before = Config::to(api.address).durable().top(SECRET);
    let (gateway, home) =
        Gateway::start(&before.clone().rules("store_key: always, references: { order: /order }"))
            .await;
    gateway.ask(&order("a", "sk_north", 17)).await;
    home.write(&before.rules(CALLER));
    gateway.reload().await;
    gateway.ask(&order("b", "sk_north", 17)).await;
    gateway.ask(&order("c", "sk_north", 18)).await;
    let told = said(&gateway, "17").await;
    assert!(told.contains("or an unknown one got a success") && told.contains("PAID 2 TIMES"));

    gateway.kill();
    let rotated = Config::to(api.address).durable().rules(CALLER);
    let rotated = rotated.top("key_secret: 51c0a7e93b6d48f2a90e7c1d5b38f6e4");
    let gateway = home.start(&rotated.top(&format!("previous_{SECRET}"))).await;
    gateway.ask(&order("d", "sk_north", 18)).await;

    assert_ne!(caller_of(&gateway, "c").await, caller_of(&gateway, "d").await);
    let told = said(&gateway, "18").await;
    assert!(told.matches("PAID 2 TIMES").count() == 1 && !told.contains("several"), "{told}");
    assert_eq!(api.count(), 4);
}

#[tokio::test]
async fn a_warning_says_so_if_no_key_names_its_caller() {
    let api = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(api.address).rules(CALLER)).await;
    gateway.ask(&order("a", "sk_north", 17)).await;
    assert!(!said(&gateway, "17").await.contains(WITHOUT_CALLER));

    gateway.ask(&order("b", "sk_south", 17)).await;

    let told = said(&gateway, "17").await;
    assert!(told.contains("PAID 2 TIMES") && told.contains(WITHOUT_CALLER), "{told}");
    assert_eq!(api.count(), 2);
}

#[tokio::test]
async fn a_search_among_hundreds_of_callers_says_that_it_can_miss_a_second_payment() {
    let api = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(api.address).rules(CALLER).top(SECRET)).await;
    for caller in 0..201 {
        gateway.ask(&order("a", &format!("sk_{caller}"), 17)).await;
    }

    let told = said(&gateway, "17").await;

    assert!(told.contains("can miss a second payment") && !told.contains("PAID"), "{told}");
    assert_eq!(api.count(), 201);
}

#[tokio::test]
async fn no_digest_is_stored_without_a_secret_or_a_caller() {
    let api = Upstream::start();
    let payment = order("a", "sk_north", 17);
    let anonymous = payment.clone().without("X-Api-Key");
    for (scope, top, request) in [
        ("scope: [X-Api-Key]", "", &payment),
        ("scope: none", SECRET, &payment),
        ("scope: [X-Api-Key], scope_missing: anonymous", SECRET, &anonymous),
    ] {
        let config = Config { rules: format!("{scope}, {CALLER}"), ..Config::to(api.address) };
        let (gateway, _home) = Gateway::start(&config.top(top)).await;
        assert_eq!(gateway.ask(request).await.status, 201);

        let (_, found) = find(&gateway, "17").await;

        assert_eq!(found["keys"][0]["references"], json!({ "order": "17" }), "{scope}");
        assert_eq!(find(&gateway, "18").await.0, 3, "{scope}");
    }
}

#[tokio::test]
async fn a_caller_never_counts_as_the_order() {
    let (api, accounts) = (Upstream::start(), accounts());
    let (gateway, _home) = Gateway::start(&by_claims(&api, &accounts, "'claim:X-Account'")).await;
    for number in 1..=3 {
        gateway.ask(&order(&format!("k{number}"), "17-secret", number)).await;
    }

    let told = keys(&gateway, &["find", "17"], "").await;

    assert!(told.code == 3 && told.error.starts_with("Not found."), "{told:?}");
    assert!(told.error.contains("caller=17") && !told.error.contains("warning"), "{told:?}");

    for name in ["caller", "merchant"] {
        let rules = format!("store_key: always, references: {{ {name}: scope }}");
        let config = Config::to(api.address).rules(&rules).top(SECRET);
        let (gateway, _home) = Gateway::start(&config).await;
        gateway.ask(&order("k", "sk_north", 17)).await;
        assert_eq!(find(&gateway, "17").await.0, 4, "{name}");
    }
}

#[tokio::test]
async fn a_claim_that_can_be_a_credential_is_hidden_like_a_header() {
    let api = Upstream::always(vec![Step::Reset]);
    let accounts =
        Upstream::always(answer("200 OK", "X-Account: north\r\nX-Api-Key: sk_1\r\n", ""));
    let config = by_claims(&api, &accounts, "'claim:X-Account', 'claim:X-Api-Key'");
    let (gateway, _home) = Gateway::start(&config.top(SECRET)).await;
    gateway.ask(&order("a", "any", 17)).await;

    let (_, unknown) = gateway.keys("list --state unknown").await;

    assert!(unknown.contains("caller=north #") && !unknown.contains("sk_1"), "{unknown}");
}

#[tokio::test]
async fn an_odd_claim_stays_text_and_never_fails_its_payment() {
    let (api, accounts) = (Upstream::start(), accounts());
    let config = by_claims(&api, &accounts, "'claim:X-Account'").top(SECRET);
    let (gateway, _home) = Gateway::start(&config).await;
    let long = "é".repeat(5000);
    for (number, claim, in_terminal, in_sheet) in [
        (1, "=1+1;@A1", "caller==1+1;@A1 ", ",'=1+1;'@A1,"),
        (2, "a \"<b>\",c", "caller=a \"<b>\",c ", ",\"a \"\"<b>\"\",c\","),
        (3, "a\t\u{9b}2J\u{202e}b", "caller=a\u{fffd}\u{fffd}2J\u{fffd}b ", ",a\u{fffd}\u{fffd}2J"),
        (4, &*long, "éé… #", "éé… #"),
    ] {
        let response = answer("200 OK", &format!("X-Account: {claim}\r\n"), "");
        accounts.now(move |_| response.clone());
        for key in [format!("first-of-{number}"), format!("second-of-{number}")] {
            let status = gateway.ask(&order(&key, &key, number)).await.status;
            assert_eq!((status, api.executions(&key)), (201, 1));
        }

        let told = keys(&gateway, &["find", &number.to_string()], "").await;
        let sheet = keys(&gateway, &["find", &number.to_string(), "--csv"], "").await.text;

        assert!(told.text.contains(in_terminal) && told.error.contains("PAID 2 TIMES"), "{told:?}");
        assert!(!told.error.contains(['\t', '\u{9b}', '\u{202e}']), "{told:?}");
        assert!(sheet.contains(in_sheet), "{sheet}");
    }
    assert!(["@A1", "<b>", "éé"].iter().all(|text| !gateway.log_text().contains(text)));
}

#[tokio::test]
async fn the_digest_of_a_header_takes_at_most_forty_stored_bytes() {
    let api = Upstream::always(vec![Step::Reset]);
    let mut lengths = Vec::new();
    for references in ["order: /order", "order: /order, caller: scope"] {
        let config = Config::to(api.address).rules(&format!("references: {{ {references} }}"));
        let (gateway, home) = Gateway::start(&config.durable().top(SECRET)).await;
        gateway.ask(&order("a", "sk_north", 17)).await;
        gateway.kill();

        let file = String::from_utf8_lossy(&std::fs::read(home.ledger()).unwrap()).into_owned();
        assert!(!file.contains("sk_north"));
        let is_digit = |it: &char| it.is_ascii_alphanumeric() || matches!(it, '-' | '_');
        lengths.push(file.split_once("sealed=").unwrap().1.chars().take_while(is_digit).count());
    }
    assert!((1..=40).contains(&(lengths[1] - lengths[0])), "{lengths:?}");
}
