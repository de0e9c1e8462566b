//! An order is paid once, whatever key its client sends.

use oncegate_testing::{
    Config, Gateway, Home, Step, Upstream, answer, post, recipe_file, run, with_statements,
};

use super::{ORDER, carts, pay};

const RESENT: &str = "forward_key: replace, unknown_outcome: { retry: { within: 23h } }, \
    responses: { '400': release, '402': release }, \
    response_rules: [{ status: 200, body: { /result: refused }, then: release }]";

async fn look_up(gateway: &Gateway, home: &Home, cart: &str) -> serde_json::Value {
    home.save("caller", "X-Api-Key: alice-secret");
    let words =
        format!("lookup --route carts --scope-from {}/caller --json {cart}", home.path().display());
    let (_, text) = gateway.keys(&words).await;
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"))
}

#[tokio::test]
async fn an_order_in_the_path_runs_once_under_any_client_key() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&carts(&upstream, ORDER)).await;
    for (count, cart) in ["7", "07", "%2537", "Zo%C3%AB", "a+b"].into_iter().enumerate() {
        gateway.ask(&pay(cart, "a")).await;
        for retry in [pay(cart, "b"), pay(cart, "\"x"), pay(cart, "").without("Idempotency-Key")] {
            assert!(gateway.ask(&retry).await.is_replay(), "{cart}");
        }
        assert_eq!((upstream.count(), upstream.last().key()), (count + 1, "a"));
    }
    for path in ["/carts/%37/complete", "/pay/7/", "/jobs/7:run", "/pay/Zo%c3%ab", "/pay/a%2Bb"] {
        let refused = gateway.ask(&post("c").to(path).body("card=2")).await;
        let text = refused.json().to_string();
        assert_eq!(refused.status, 422, "{path}");
        assert!(
            text.contains("order has an earlier request") && !text.contains("new key"),
            "{text}"
        );
    }
    for cart in ["7;v=1", "7%2F", "7%5C", "7%20", "7%0A", "%FF", "%%37%41", "%u0037", "7.json"] {
        assert_eq!(gateway.ask(&post("d").to(&format!("/pay/{cart}"))).await.status, 400, "{cart}");
    }
    assert_eq!(upstream.count(), 5);
    assert_eq!(look_up(&gateway, &home, "\"Zoë\"").await["state"], "completed");
}

#[tokio::test]
async fn a_request_without_an_order_is_refused_or_keeps_its_own_key() {
    for (required, runs) in [(true, 1), (false, 2)] {
        let upstream = Upstream::start();
        let rules = format!("key: {{ from: /id, client_key: ignore }}, required: {required}");
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(&rules)).await;
        for key in ["a", "b"] {
            gateway.ask(&post(key).body(r#"{"id":"Zoë"}"#)).await;
            gateway.ask(&post("own").body("{}")).await;
        }
        assert_eq!(upstream.count(), runs);
    }
}

#[tokio::test]
async fn the_replaced_key_outlives_a_crash_and_changes_only_after_a_decline() {
    let upstream = Upstream::holding();
    let rules = format!("{ORDER}, {RESENT}, references: {{ cart: 'path:cart' }}");
    let config = carts(&upstream, &rules).durable();
    let (gateway, home) = Gateway::start(&config).await;
    let _client = gateway.send(&pay("7", "a")).await;
    upstream.received(1).await;
    gateway.kill();
    let gateway = home.start(&config).await;

    for (status, body) in [("402 Declined", "{}"), ("200 OK", r#"{"result":"refused"}"#)] {
        let uuid = upstream.last().key().to_owned();
        let shown = serde_json::json!({ "forwarded_key": uuid, "cart": "7" });
        assert_eq!(look_up(&gateway, &home, "7").await["references"], shown);
        let before = upstream.count();
        for (status, body) in [("429 Busy", ""), ("400 Invalid", ""), (status, body)] {
            assert_eq!(gateway.ask(&pay("7", "b").body("card=2")).await.status, 422);
            upstream.now(move |_| answer(status, "Content-Type: application/json\r\n", body));
            gateway.ask(&pay("7", &format!("\"{status}\""))).await;
        }
        upstream.now(|_| vec![Step::Close]);
        gateway.ask(&pay("7", "a")).await;
        assert_eq!((upstream.executions(&uuid), upstream.count()), (4, before + 4));
    }
    assert!(!gateway.log_text().contains("runs-again"));
}

#[tokio::test]
async fn a_client_cannot_remove_the_replaced_key() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&carts(&upstream, &format!("{ORDER}, {RESENT}"))).await;
    gateway.ask(&pay("7", "a").header("Connection", "Idempotency-Key")).await;
    gateway.ask(&pay("8", "a").without("Idempotency-Key")).await;
    assert!(upstream.count() > 0);
    assert!(upstream.all().iter().all(|it| uuid::Uuid::parse_str(it.key()).is_ok()));
}

#[tokio::test]
async fn no_key_is_resent_after_forward_key_has_changed() {
    for (before, after) in [("pass", "replace"), ("replace", "pass")] {
        let upstream = Upstream::always(vec![Step::Close]);
        let config = |it| carts(&upstream, &format!("unknown_outcome: retry, forward_key: {it}"));
        let (gateway, home) = Gateway::start(&config(before)).await;
        gateway.ask(&pay("7", "a")).await;
        gateway.ask(&pay("7", "a")).await;
        home.write(&config(after));
        gateway.reload().await;
        assert_eq!(gateway.ask(&pay("7", "a")).await.status, 409);
        assert_eq!((upstream.count(), upstream.executions(upstream.last().key())), (2, 2));
    }
}

#[tokio::test]
async fn an_order_follows_a_redirect_once() {
    let upstream = Upstream::scripted(|it| match &*it.target {
        "/pay/7" => answer("200 OK", "", ""),
        _ => answer("307 Moved", "Location: /pay/7\r\n", ""),
    });
    let (gateway, _home) = Gateway::start(&carts(&upstream, &format!("{ORDER}, {RESENT}"))).await;
    for key in ["a", "b"] {
        assert_eq!(gateway.ask(&pay("7", key)).await.status, 307);
        assert_eq!(gateway.ask(&post(key).to("/pay/7")).await.status, 200);
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_decider_releases_a_stored_success_with_a_warning() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&carts(&upstream, &format!("{ORDER}, {RESENT}"))).await;
    gateway.ask(&pay("7", "a")).await;
    let id = look_up(&gateway, &home, "7").await["id"].as_str().unwrap().to_owned();
    let (exit, text) = gateway.keys(&format!("release {id} --completed --reason 3ds --yes")).await;
    assert!(exit == 0 && text.contains("pays it twice"), "{text}");
    gateway.ask(&pay("7", "a")).await;
    assert_eq!((upstream.count(), upstream.executions(upstream.last().key())), (2, 1));
}

#[tokio::test]
async fn the_recipe_and_init_let_another_card_follow_only_a_decline() {
    let upstream = Upstream::scripted(|it| {
        answer(if it.body == b"empty" { "402 Declined" } else { "200 OK" }, "", "")
    });
    let home = Home::new();
    let words = format!(
        "init --upstream http://{} --path /carts/{{cart}}/complete --caller X-Api-Key \
         --key-from path:cart --config {}",
        upstream.address,
        home.file().display()
    );
    let output = run(&words.split(' ').collect::<Vec<_>>()).await;
    assert!(output.status.success(), "{output:?}");
    let written = std::fs::read_to_string(home.file()).unwrap();
    let recipe = recipe_file("order", &upstream);
    let base = Config::to(upstream.address).text("");
    let head = base.split_once("upstreams:").unwrap().0;
    for routes in [&written[written.find("\nupstreams:").unwrap()..], &recipe] {
        let gateway = home.start_with(&with_statements(&format!("{head}{routes}"))).await;
        for (card, status) in [("empty", 402), ("good", 200), ("good", 200), ("other", 422)] {
            let request = pay("7", card).body(card);
            assert_eq!(gateway.ask(&request).await.status, status);
        }
    }
    assert_eq!(upstream.count(), 4);
}
