//! A search counts only the order's own payments, and no amount or other reference crowds them out.

use oncegate_testing::{Config, Gateway, Home, Upstream, answer, post};
use serde_json::{Value, json};

use super::{find, keys};

const GUIDE: &str = "references: { order: /order, amount: /amount, customer: /customer }";

struct Shop {
    upstream: Upstream,
    gateway: Gateway,
    _home: Home,
}

impl Shop {
    /// It also has the route `invoices`, without the reference `order`.
    async fn open(rules: &str) -> Self {
        let upstream = Upstream::always(answer("201 Created", "", "paid"));
        let invoices = "name: invoices, match: { path_prefix: /invoices }, idempotency: \
            { scope: [X-Api-Key], store_key: always, references: { bill: /bill, total: /amount } }";
        let config = Config::to(upstream.address).rules("store_key: always").rules(rules);
        let (gateway, home) = Gateway::start(&config.route(invoices)).await;
        Self { upstream, gateway, _home: home }
    }

    async fn pay(&self, key: &str, body: Value) {
        self.pay_at("/v1/charges", key, body).await;
    }

    async fn pay_at(&self, path: &str, key: &str, body: Value) {
        let before = self.upstream.count();
        let response = self.gateway.ask(&post(key).to(path).body(body.to_string())).await;
        assert_eq!((response.status, self.upstream.count()), (201, before + 1), "{key}");
    }

    /// The start of each warning, up to the name of its order.
    async fn warnings(&self, text: &str) -> Vec<String> {
        let told = keys(&self.gateway, &["find", text], "").await.error;
        let warnings = told.lines().filter_map(|line| line.strip_prefix("warning: "));
        warnings.map(|line| line.split(" got ").next().unwrap().to_owned()).collect()
    }
}

fn length(list: &Value) -> usize {
    list.as_array().unwrap().len()
}

#[tokio::test]
async fn an_order_that_is_only_an_amount_is_not_found() {
    let shop = Shop::open(GUIDE).await;
    shop.pay("a", json!({ "order": 1004, "amount": 1999 })).await;

    let told = keys(&shop.gateway, &["find", "1999"], "").await;

    assert_eq!((told.code, &*told.text), (3, ""), "{told:?}");
    assert!(told.error.starts_with("Not found."), "{told:?}");
    assert!(told.error.contains("only as their amount") && told.error.contains("order=1004"));
    let (_, found) = find(&shop.gateway, "1999").await;
    assert_eq!((&found["paid"], &found["groups"]), (&json!(0), &json!([])));
    let matched = json!({ "key": false, "references": ["amount"], "counts": false });
    assert_eq!(found["apart"][0]["matched"], matched);
    let sheet = keys(&shop.gateway, &["find", "1999", "--csv"], "").await.text;
    assert_eq!(sheet.lines().count(), 1, "{sheet}");

    // Its order could be 1999.
    shop.pay("b", json!({ "amount": 1999 })).await;
    assert_eq!(find(&shop.gateway, "1999").await.0, 4);
}

#[tokio::test]
async fn another_order_of_that_amount_gets_no_warning() {
    let shop = Shop::open(GUIDE).await;
    shop.pay("own", json!({ "order": 4900, "amount": 4900 })).await;
    for (key, order) in [("a", 1), ("b", 2), ("c", 2)] {
        shop.pay(key, json!({ "order": order, "amount": 4900 })).await;
    }

    let told = keys(&shop.gateway, &["find", "4900"], "").await;

    assert!(told.error.starts_with("Matches: 1.") && !told.error.contains("warning"), "{told:?}");
    assert!(told.text.contains(" MATCHED ") && told.text.contains(" order,amount "), "{told:?}");
    assert_eq!(shop.warnings("2").await, ["2 payments with order 2"]);
}

#[tokio::test]
async fn no_amount_or_other_reference_crowds_an_order_out() {
    let shop = Shop::open(GUIDE).await;
    for key in ["first", "second"] {
        shop.pay(key, json!({ "order": 2500, "amount": 1 })).await;
    }
    for order in 0..600 {
        let customer = if order < 210 { 7 } else { 8 };
        let body = json!({ "order": format!("{order}x"), "amount": 2500, "customer": customer });
        shop.pay(&format!("{order}k"), body).await;
    }

    let (code, found) = find(&shop.gateway, "2500").await;

    assert_eq!((code, length(&found["keys"]), &found["complete"]), (0, 2, &json!(true)));
    assert_eq!((length(&found["apart"]), &found["more_apart"]), (20, &json!(true)));
    assert_eq!(shop.warnings("2500").await, ["2 payments with order 2500"]);

    // Unknown keys are read first, and the order of the others is that of their ids.
    for key in 0..20 {
        shop.pay(&format!("{key}-of-8"), json!({ "order": 8 })).await;
    }
    let (_, found) = find(&shop.gateway, "8").await;
    assert_eq!((length(&found["keys"]), &found["complete"]), (220, &json!(false)));
    assert_eq!(shop.warnings("8").await, ["20 payments with order 8"]);
}

#[tokio::test]
async fn only_the_order_and_the_key_count_on_a_route_that_has_an_order() {
    let shop = Shop::open(GUIDE).await;
    shop.pay("a", json!({ "order": 1, "customer": 17 })).await;
    shop.pay("b", json!({ "order": 2, "customer": 17 })).await;
    shop.pay("c", json!({ "customer": 17 })).await;
    let told = keys(&shop.gateway, &["find", "17"], "").await;
    assert!(
        told.code == 0 && told.error.contains("For 3 of the matches, the text is not the order")
    );
    assert_eq!(shop.warnings("17").await, [""; 0]);

    // This key belongs to another order of the same route.
    shop.pay("17", json!({ "order": 3 })).await;
    shop.pay("d", json!({ "order": 17 })).await;
    assert_eq!(shop.warnings("17").await, [""; 0]);

    // Nothing says that these keys do.
    shop.pay("18", json!({})).await;
    shop.pay("e", json!({ "order": 18 })).await;
    assert_eq!(shop.warnings("18").await, ["2 payments with order 18"]);
    shop.pay("19", json!({ "order": 4 })).await;
    for key in ["f", "g"] {
        shop.pay_at("/invoices", key, json!({ "bill": 19, "amount": 5 })).await;
    }
    assert_eq!(shop.warnings("19").await, ["3 payments with bill 19"]);
    assert_eq!(shop.warnings("5").await, [""; 0]);
}

#[tokio::test]
async fn a_part_of_a_joined_key_is_no_order_if_the_key_names_another() {
    let joined = "key: { from: [/shop, /order, /amount], client_key: ignore }";
    let shop = Shop::open(&format!("{GUIDE}, {joined}")).await;
    for order in [1, 2, 17] {
        shop.pay("unused", json!({ "shop": 17, "order": order, "amount": 1999 })).await;
    }

    assert_eq!(shop.warnings("17").await, [""; 0]);
    let (code, found) = find(&shop.gateway, "1999").await;
    assert_eq!((code, length(&found["apart"])), (3, 3));
}

#[tokio::test]
async fn the_amount_in_a_joined_key_is_no_order_on_a_route_without_that_reference() {
    let joined = "key: { from: [/order, /amount], client_key: ignore }";
    let shop = Shop::open(&format!("references: {{ amount: /amount }}, {joined}")).await;
    for (order, amount) in [(1, 1999), (2, 1999), (3, 4900), (4900, 4900)] {
        shop.pay("unused", json!({ "order": order, "amount": amount })).await;
    }

    let (code, found) = find(&shop.gateway, "1999").await;
    assert_eq!((code, length(&found["apart"])), (3, 2), "{found}");
    let (_, found) = find(&shop.gateway, "4900").await;
    assert_eq!((length(&found["keys"]), &found["paid"]), (1, &json!(1)), "{found}");
}
