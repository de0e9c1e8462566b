//! One server of the API fails, and no good payment is lost because of the gateway.

use oncegate_testing::{Config, Gateway, Refusing, Step, Upstream, answer, eventually, get, post};

const PAYMENTS: usize = 40;

fn failing() -> Upstream {
    Upstream::always(answer("500 Internal Server Error", "", "broken"))
}

#[tokio::test]
async fn payments_avoid_a_server_that_fails_also_in_shadow_mode_and_with_one_caller() {
    for (scope, rules) in [("[X-Api-Key]", ""), ("none", ""), ("[X-Api-Key]", ", mode: watch")] {
        let (bad, good) = (failing(), Upstream::start());
        let mut config = Config::to_all([bad.address, good.address]);
        config.rules = format!("scope: {scope}{rules}");
        let (gateway, _home) = Gateway::start(&config).await;

        for number in 0..PAYMENTS {
            gateway.ask(&post(&format!("k-{number}"))).await;
        }

        // In turns, it would get half. It gets ten only after 45 seconds.
        assert!((1..10).contains(&bad.count()), "{scope}{rules}: {}", bad.count());
        assert_eq!(bad.count() + good.count(), PAYMENTS);
    }
}

#[tokio::test]
async fn after_a_burst_of_errors_at_one_server_few_payments_meet_another_that_hangs() {
    let held = |status| Upstream::always([vec![Step::Wait], answer(status, "", "")].concat());
    let (recovers, hangs) = (held("500 Internal Server Error"), held("201 Created"));
    let (gateway, _home) = Gateway::start(&Config::to_all([recovers.address, hangs.address])).await;
    let send = async |key: String| {
        let client = gateway.send(&post(&key)).await;
        let has_arrived = async || recovers.executions(&key) + hangs.executions(&key) == 1;
        eventually("the payment's arrival", has_arrived).await;
        client
    };
    let mut burst = Vec::new();
    for number in 0..12 {
        burst.push(send(format!("burst-{number}")).await);
    }
    assert_eq!((recovers.count(), hangs.count()), (6, 6));
    for _ in 0..6 {
        recovers.go();
        hangs.go();
    }
    for mut client in burst {
        client.answer().await;
    }

    recovers.now(|_| answer("201 Created", "", "paid"));
    hangs.now(|_| vec![Step::UntilAborted]);
    let mut waiting = Vec::new();
    for number in 0..20 {
        let key = format!("later-{number}");
        let mut client = send(key.clone()).await;
        if hangs.executions(&key) == 1 {
            waiting.push(client);
        } else {
            assert_eq!(client.answer().await.status, 201);
        }
    }
    assert!(waiting.len() <= 2, "{} payments have met the server that hangs", waiting.len());
}

#[tokio::test]
async fn a_server_that_comes_last_gets_the_payments_that_the_others_refuse() {
    let (last, down) = (failing(), Refusing::new());
    let (gateway, _home) = Gateway::start(&Config::to_all([last.address, down.address])).await;
    for key in ["a", "b", "c"] {
        assert_eq!(gateway.ask(&post(key)).await.status, 500);
    }

    last.now(|_| answer("201 Created", "", "paid"));

    assert_eq!(gateway.ask(&post("d")).await.status, 201);
    assert_eq!(last.count(), 4);
}

/// uvicorn closes the connection a moment after an exception, and doesn't announce that.
#[tokio::test]
async fn no_request_uses_a_connection_that_has_carried_a_5xx() {
    let upstream = Upstream::scripted(|received| {
        let status = received.target.rsplit('/').next().unwrap();
        answer(&format!("{status} Status"), "", "body")
    });
    let config = Config::to(upstream.address).upstream("keyed_connections: reuse");
    let (gateway, _home) = Gateway::start(&config).await;
    for is_protected in [true, false] {
        let before = upstream.connections();
        for (number, status) in [201, 402, 500, 201, 501, 201].into_iter().enumerate() {
            let request = if is_protected {
                post(&format!("k-{number}")).to(&format!("/v1/charges/{status}"))
            } else {
                get(&format!("/{status}"))
            };
            assert_eq!(gateway.ask(&request).await.status, status);
        }
        assert_eq!(upstream.connections() - before, 3);
    }
}
