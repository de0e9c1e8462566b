//! The list of the orders that may have been paid twice.

use std::collections::BTreeMap;

use oncegate_testing::{Config, Gateway, Home, Upstream, answer, post};
use serde_json::{Value, json};

use crate::{
    day::Day,
    printed::{self, Printed},
};

pub(crate) const OUT: &str = "--out=reconciled/twice.csv";
const RULES: &str = "circuit_breaker: false, store_key: always, references: { order: /order }";

/// Its API responds with the status that a request names. Unless that is a 4xx, it charges first.
struct Shop {
    api: Upstream,
    gateway: Gateway,
    home: Home,
}

fn keys_by_order(printed: &Printed) -> BTreeMap<&str, usize> {
    let mut orders = BTreeMap::new();
    for order in printed.column("twice", "order") {
        *orders.entry(order).or_default() += 1;
    }
    orders
}

fn search(day: &Day, options: &[&str]) -> Printed {
    day.save("keys.json", day.list());
    day.command(&[&["paid-twice", "--keys=keys.json", OUT], options].concat())
}

impl Shop {
    async fn start() -> Self {
        let api = Upstream::scripted(|received| {
            answer(
                &format!(
                    "{} X",
                    serde_json::from_slice::<Value>(&received.body).unwrap()["status"]
                ),
                "",
                "",
            )
        });
        let refunds = format!(
            "name: refunds, match: {{ path: /refunds }}, idempotency: {{ scope: none, {RULES} }}"
        );
        let (gateway, home) =
            Gateway::start(&Config::to(api.address).rules(RULES).route(&refunds)).await;
        Self { api, gateway, home }
    }

    /// Sends a request with a new key for each status.
    async fn pay(&self, order: impl Into<Value>, statuses: &[u16]) {
        self.pay_at("/v1/charges", order.into(), statuses).await;
    }

    async fn pay_at(&self, path: &str, order: Value, statuses: &[u16]) {
        for status in statuses {
            let request = post(&format!("key-{}", self.api.count())).to(path);
            let answer = self
                .gateway
                .ask(&request.body(json!({ "order": order, "status": status }).to_string()))
                .await;
            assert_eq!(answer.status, *status);
        }
    }

    fn keys(&self, words: &[&str]) -> Printed {
        printed::keys(
            self.home.path(),
            &[words, &["--admin", &format!("http://{}", self.gateway.admin)]].concat(),
        )
    }

    fn search(&self) -> Printed {
        self.keys(&["paid-twice", OUT])
    }
}

#[tokio::test]
async fn it_lists_the_orders_that_the_api_has_charged_twice() {
    let shop = Shop::start().await;
    for first in [201, 303, 500, 504, 400, 402] {
        shop.pay(format!("after-{first}"), &[first, 201]).await;
    }
    shop.pay("thrice", &[504, 504, 200]).await;
    for _ in 0..2 {
        shop.gateway.ask(&post("same").body(r#"{"order":"replayed","status":201}"#)).await;
    }
    shop.pay("refunded", &[201]).await;
    shop.pay_at("/refunds", "refunded".into(), &[201]).await;
    for order in [json!(17), json!("17 "), json!("017")] {
        shop.pay(order, &[201]).await;
    }

    let printed = shop.search();

    let twice = [
        ("'17", 2),
        ("'after-201", 2),
        ("'after-303", 2),
        ("'after-500", 2),
        ("'after-504", 2),
        ("'thrice", 3),
    ];
    assert_eq!((printed.code, keys_by_order(&printed)), (0, twice.into()));
    printed.says("Of 12 orders, 6 may have been paid twice.");
    assert_eq!(printed.column("twice", "result")[8..10], ["unknown", "201"]);
    shop.keys(&["find", "17"]).says("PAID 2 TIMES");
    shop.keys(&["paid-twice", OUT, "--route=refunds"]).says("Of 1 order, 0 may");

    shop.home.save("keys.json", shop.keys(&["list", "--json"]).stdout);
    assert_eq!(shop.keys(&["paid-twice", OUT, "--keys=keys.json"]).files, printed.files);
    shop.home.save("keys.json", shop.keys(&["list", "--json", "--limit=1"]).stdout);
    shop.keys(&["paid-twice", OUT, "--keys=keys.json"]).is_refused("raise --limit");
}

#[tokio::test]
async fn the_request_tells_a_capture_from_its_charge() {
    let shop = Shop::start().await;
    shop.pay("17", &[201]).await;
    shop.pay_at("/v1/charges/ch_1/capture?token=secret", "17".into(), &[200]).await;
    let printed = shop.search();
    let mut requests = printed.column("twice", "request");
    requests.sort_unstable();
    assert_eq!(requests, ["'POST /v1/charges", "'POST /v1/charges/ch_1/capture"]);
    let list = std::fs::read_to_string(shop.home.path().join("reconciled/twice.csv")).unwrap();
    assert!(
        list.starts_with("\u{feff}route,order,time,result,key_id,request,caller,finding\n"),
        "{list}"
    );
}

#[tokio::test]
async fn a_resolved_key_counts_as_its_response_says() {
    let shop = Shop::start().await;
    for (order, status) in [("paid", "--status=201"), ("declined", "--status=402")] {
        shop.pay(order, &[504, 201]).await;
        let unknown = shop.gateway.ask_api("/api/v1/keys?state=unknown").await;
        let id = unknown["keys"][0]["id"].as_str().unwrap();
        assert_eq!(shop.keys(&["resolve", id, status, "--reason=seen", "--yes"]).code, 0);
    }
    assert_eq!(keys_by_order(&shop.search()), [("'paid", 2)].into());
}

#[tokio::test]
async fn keys_without_an_order_never_look_like_an_empty_result() {
    let shop = Shop::start().await;
    shop.search().is_refused("nothing to compare");
    shop.pay(Value::Null, &[201, 504, 402]).await;
    shop.search().is_refused("`store_key: always`");
    shop.pay("once", &[201]).await;
    let printed = shop.search();
    assert_eq!(
        (
            printed.says("On the route charges, 2 keys may have paid").code,
            printed.files["twice"].len()
        ),
        (4, 0)
    );

    let (admin, home) = (format!("--admin=http://{}", shop.gateway.admin), shop.home);
    shop.gateway.kill();
    printed::keys(home.path(), &["paid-twice", OUT, &admin]).is_refused("could not reach");
}

#[test]
fn each_text_stays_text_in_a_spreadsheet() {
    for (text, cell) in [
        ("say \"a,b\"", "'say \"a,b\""),
        ("=1+1", "'=1+1"),
        ("'17", "''17"),
        ("Größe 注文", "'Größe 注文"),
        ("a;=1\n\u{202e}.", "'a;'=1\u{fffd}\u{fffd}."),
    ] {
        let mut day = Day::empty();
        let references = json!({ "order": text, "caller": text });
        day.key(
            "",
            1,
            201,
            json!({ "references": references, "request": { "method": text, "path": "/" } }),
        );
        day.key(
            "",
            2,
            201,
            json!({ "references": references, "request": { "method": null, "path": null } }),
        );
        let printed = search(&day, &[]);
        assert_eq!(
            [printed.column("twice", "order"), printed.column("twice", "caller")],
            [[cell; 2]; 2]
        );
        assert_eq!(printed.column("twice", "request"), [&format!("{cell} /"), ""]);
    }
}

#[test]
fn a_key_counts_if_the_search_says_that_it_may_have_paid() {
    let mut day = Day::new();
    day.key("0100", 0, 0, json!({ "state": "in_progress" }));
    day.key("0200", 0, 409, json!({ "earlier_attempt_may_have_run": true }));
    day.stored("c700", 0, 307);
    day.key("c701", 0, 200, json!({ "event": true }));
    // A key that changes while it is listed appears twice.
    let id = day.lost("changed", 0);
    day.key("changed", 1, 201, json!({ "id": id }));
    assert_eq!(keys_by_order(&search(&day, &[])), [("'0100", 2), ("'0200", 2)].into());
}

#[test]
fn only_callers_that_cannot_be_told_apart_have_paid_twice() {
    let (old, other, new) = ("#0a0a-00000000000a", "#0a0a-00000000000b", "#1b1b-00000000000c");
    for (callers, twice) in [
        (&[old, old][..], 2),
        (&[old, other], 0),
        (&[old, old, other], 2),
        (&[old, new], 2),
        (&[old, other, ""], 3),
        (&[old, "north"], 2),
        (&["north", "south"], 0),
        (&["north", &format!("north {old}")], 2),
        (&[&format!("north {old}"), &format!("north {other}")], 0),
        (&[&format!("north {old}"), &format!("south {new}")], 0),
        (&[&format!("\"{old}\""), &format!("\"{new}\"")], 0),
    ] {
        let mut day = Day::empty();
        for caller in callers {
            day.key("17", 0, 201, json!({ "references": { "caller": caller } }));
        }
        let printed = search(&day, &[]);
        let findings =
            [vec!["may be paid twice"; twice], vec!["several callers"; callers.len() - twice]];
        assert_eq!(printed.column("twice", "finding"), findings.concat(), "{callers:?}");
        let has_several = twice < callers.len() || callers.contains(&other);
        assert_eq!(
            printed.text.contains("several callers have this order"),
            has_several,
            "{callers:?}"
        );
    }
}

#[test]
fn the_order_can_have_another_name() {
    let mut day = Day::empty();
    for _ in 0..2 {
        day.key("", 0, 201, json!({ "references": { "invoice": "7" } }));
    }
    search(&day, &[]).is_refused("--reference");
    day.lost("", 0);
    let printed = search(&day, &["--reference=invoice"]);
    assert_eq!(
        keys_by_order(printed.says("1 key may have paid without the reference `invoice`.")),
        [("'7", 2)].into()
    );
}

#[test]
fn over_a_thousand_callers_of_one_number_count_as_one_only_if_some_are_unknown() {
    let mut day = Day::empty();
    for caller in 0..=1000 {
        day.key("1", 0, 201, json!({ "references": { "caller": format!("shop-{caller}") } }));
    }
    search(&day, &[]).says("Of 1,001 orders, 0 may");
    day.stored("1", 0, 201);
    assert_eq!(
        search(&day, &[]).says("Of 1 order, 1 may").column("twice", "finding"),
        ["may be paid twice"; 1002]
    );
}
