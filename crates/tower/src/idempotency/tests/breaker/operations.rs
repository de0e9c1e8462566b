//! Each operation has a circuit of its own, beside that of the whole route.

use super::*;

const CALLERS: [&str; 3] = ["a", "b", "c"];

impl Shop {
    async fn call(&self, caller: &str, path: &str, status: u16) -> u16 {
        status_of(self.send(caller, (path, self.new_key()), status, Duration::ZERO).await).await
    }

    /// Ten failures of several callers, within two seconds.
    async fn open_at(&self, path: &str) {
        for caller in CALLERS.iter().cycle().take(10) {
            sleep(SECOND / 5).await;
            assert_eq!(self.call(caller, path, 500).await, 500);
            assert_eq!(self.call(caller, "/healthy", 201).await, 201);
        }
        assert!(self.is_open());
    }

    fn failing_operations(&self) -> Vec<String> {
        self.world.settings.circuit_breaker.as_ref().unwrap().failing_operations()
    }
}

fn template(text: &str) -> PathPattern {
    PathPattern::template(text).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_second_step_that_fails_is_refused_although_the_first_succeeds() {
    let templates = [template("/payments"), template("/payments/{id}/confirm")];
    for shop in [Shop::new(), Shop::with_paths(templates)] {
        let mut refused = Vec::new();
        for (number, caller) in (0..600).zip(CALLERS.iter().cycle()) {
            sleep(SECOND / 10).await;
            assert_eq!(shop.call(caller, "/payments", 201).await, 201);
            let (path, key) = (format!("/payments/pay_{number}/confirm"), shop.new_key());
            if status_of(shop.send(caller, (&path, key), 500, Duration::ZERO).await).await
                == REFUSED
            {
                refused.push((caller, path, key));
            }
        }
        assert!(refused.len() >= 570, "{}", refused.len());

        sleep(30 * SECOND).await;
        for (caller, path, key) in &refused {
            assert_eq!(shop.send(caller, (path, *key), 200, Duration::ZERO).await.status(), 200);
        }
        assert_eq!((shop.world.calls(), shop.is_open()), (1200, false));
    }
}

#[tokio::test(start_paused = true)]
async fn failing_refunds_refuse_no_charge() {
    let shop = Shop::new();
    for caller in CALLERS.iter().cycle().take(50) {
        sleep(SECOND / 5).await;
        shop.call(caller, "/refunds", 500).await;
    }
    // None of these has succeeded yet when the next one comes.
    let charge = async |caller| shop.send(caller, ("/charges", shop.new_key()), 201, SECOND).await;
    let charges = tokio::join!(charge("a"), charge("a"), charge("b"), charge("c"));
    assert_eq!(<[_; 4]>::from(charges).map(|it| it.status().as_u16()), [201; 4]);
    assert!(shop.is_open(), "a charge has closed the circuit of the refunds");
}

#[tokio::test(start_paused = true)]
async fn failures_of_many_operations_open_the_whole_route_until_any_succeeds() {
    let shop = Shop::new();
    for (letter, caller) in ('a'..='l').zip(CALLERS.iter().cycle()) {
        sleep(SECOND / 5).await;
        assert_eq!(shop.call(caller, &format!("/{letter}"), 500).await, 500);
    }
    assert_eq!((shop.call("d", "/new", 201).await, shop.is_open()), (REFUSED, true));
    sleep(SECOND).await;
    assert_eq!((shop.call("d", "/new", 201).await, shop.is_open()), (201, false));
}

#[tokio::test(start_paused = true)]
async fn the_trials_of_an_open_operation_take_no_place_from_other_operations() {
    let shop = Shop::open().await;
    assert_eq!(shop.call("a", "/other", 500).await, 500);
    assert_eq!([shop.pay("a", 500).await, shop.pay("b", 500).await], [500; 2]);
    assert_eq!([shop.pay("c", 201).await, shop.call("c", "/other", 201).await], [REFUSED, 201]);
    assert_eq!(shop.pay("c", 201).await, REFUSED);
}

#[tokio::test(start_paused = true)]
async fn an_operation_is_forgotten_after_ten_minutes_without_a_failure_or_a_refusal() {
    let shop = Shop::new();
    shop.open_at("/refunds").await;
    sleep(500 * SECOND).await;
    let slow = async |caller| shop.send(caller, ("/refunds", shop.new_key()), 402, SECOND).await;
    let (_, _, third) = tokio::join!(slow("a"), slow("b"), async {
        sleep(SECOND / 2).await;
        shop.call("c", "/refunds", 402).await
    });
    assert_eq!(third, REFUSED);
    sleep(598 * SECOND).await;
    assert!(shop.is_open());
    sleep(2 * SECOND).await;
    assert_eq!((shop.is_open(), shop.failing_operations()), (false, vec![]));
    assert!(!shop.world.settings.circuit_breaker.as_ref().unwrap().has_recent_failure());
    shop.open_at("/refunds").await;
    sleep(601 * SECOND).await;
    assert!(!shop.is_open());
}

#[tokio::test(start_paused = true)]
async fn one_callers_odd_paths_fill_no_memory_and_push_no_outage_out() {
    let shop = Shop::new();
    shop.open_at("/refunds").await;
    assert_eq!(shop.call("a", "/payouts", 500).await, 500);
    assert_eq!(shop.call("b", "/payouts", 500).await, 500);
    let letters = || 'a'..='q';
    for (first, second) in letters().flat_map(|first| letters().map(move |it| (first, it))) {
        assert_eq!(shop.call("a", "/healthy", 201).await, 201);
        let path = format!("/{first}{second}/{}", "é".repeat(140));
        for _ in 0..3 {
            assert_eq!(shop.call("bad", &path, 500).await, 500);
        }
    }
    let operations = shop.failing_operations();
    assert_eq!(operations.len(), 256);
    assert!(operations.iter().all(|name| name.len() <= 256));
    for kept in ["POST /refunds", "POST /payouts"] {
        assert!(operations.iter().any(|name| name == kept), "{kept}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_callers_failures_on_many_paths_keep_no_other_caller_out() {
    let shop = Shop::new();
    for letter in ('a'..='z').cycle().take(100) {
        sleep(SECOND / 5).await;
        shop.call("bad", &format!("/{letter}"), 500).await;
    }
    let pay = async |caller| shop.send(caller, ("/a", shop.new_key()), 201, SECOND).await.status();
    assert!(!shop.is_open());
    assert_eq!(<[_; 3]>::from(tokio::join!(pay("a"), pay("b"), pay("c"))), [201; 3]);
}

#[tokio::test(start_paused = true)]
async fn the_name_of_an_operation_has_no_id() {
    let below = |prefix| [PathPattern::prefix(prefix), PathPattern::prefix("/other")];
    let templates = || [template("/v1/carts/{cart}"), template("/v1/carts/merge")];
    let cases = [
        (below("/v1/"), "/v1/payments/pay_8f3/confirm/?card=secret", "POST /v1/payments/*/confirm"),
        (below("/"), "/v1/%70ayments/a%40b.example", "POST /*/payments/*"),
        (below("/"), "/", "POST /"),
        (templates(), "/v1/carts/letters", "POST /v1/carts/{cart}"),
        (templates(), "/v1/carts/merge/", "POST /v1/carts/merge"),
    ];
    for (paths, target, name) in cases {
        let shop = Shop::with_paths(paths);
        assert_eq!(shop.call("a", target, 500).await, 500);
        assert_eq!(shop.failing_operations(), [name]);
    }
}
