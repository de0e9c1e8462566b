//! Which servers get requests when some fail, or seem to.

use std::sync::atomic::{AtomicUsize, Ordering};

use oncegate_testing::{
    Config, Gateway, Home, Refusing, Step, Upstream, answer, get, post, run, soon,
};
use rustix::process::Signal;

const HEALTHY: &str = "oncegate_upstream_healthy";

const CHECKS: &str = "health: { path: /healthz?deep=1, host: payments.test, status: 2xx, \
                      interval: 500ms, timeout: 500ms }";

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn without_a_healthy_server_keys_stay_free_and_other_requests_pass() {
    let upstream = Upstream::always(answer("200 OK", "", "done"));
    upstream.health(|_| answer("503 Service Unavailable", "", ""));
    let config = Config::to(upstream.address).upstream(CHECKS);
    let (gateway, home) = Gateway::start(&config).await;
    gateway.logged("address is unhealthy").await;
    gateway.metric_is(HEALTHY, &[("upstream", "payments")], 0.0).await;

    let refused = gateway.ask(&post("k")).await;
    assert_eq!((refused.status, refused.code()), (502, "upstream-unreachable".into()));
    assert_eq!(refused.json()["outcome"], "not_sent");
    assert_eq!(gateway.ask(&get("/")).await.status, 200);
    assert_eq!(gateway.ask_admin("/readyz").await.status, 200);
    // An upstream that the file does not change keeps its health.
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;
    assert_eq!(gateway.ask(&post("k")).await.status, 502);
    let file = home.file();
    let doctor = run(&["doctor", "--config", file.to_str().unwrap()]).await;
    let report = String::from_utf8([doctor.stdout, doctor.stderr].concat()).unwrap();
    assert_eq!(doctor.status.code(), Some(1), "{report}");
    assert!(report.contains("the response is 503, not 2xx"), "{report}");

    upstream.health(|_| answer("200 OK", "", ""));
    gateway.logged("address is healthy again").await;
    assert_eq!(gateway.ask(&post("k")).await.status, 200);
    assert_eq!((upstream.executions("k"), upstream.count()), (1, 2));
    for check in upstream.checked(1).await {
        let asked = (&*check.method, &*check.target, check.header("host"));
        assert_eq!(asked, ("GET", "/healthz?deep=1", Some("payments.test")));
    }
}

#[tokio::test]
async fn after_a_4xx_the_doctor_names_the_setting_for_the_host() {
    let upstream = Upstream::start();
    upstream.health(|request| match request.header("host") {
        Some("payments.test") => answer("200 OK", "", ""),
        Some("down.test") => answer("503 Service Unavailable", "", ""),
        Some(_) | None => answer("400 Bad Request", "", "this host is not allowed"),
    });
    for (host, wanted) in [
        ("", "(the response is 400, not 200); if the API doesn't accept the host `127.0.0.1`"),
        (", host: typo.test", "into the upstream's `health.host`"),
        (", host: down.test", "(the response is 503, not 200); fix the API"),
        (", host: payments.test", "passes the health check"),
    ] {
        let home = Home::new();
        let settings = format!("idle_timeout: 10ms, health: {{ path: /healthz{host} }}");
        home.write(&Config::to(upstream.address).upstream(&settings));
        let doctor = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
        let report = String::from_utf8([doctor.stdout, doctor.stderr].concat()).unwrap();
        assert!(report.contains(wanted), "{report}");
    }
}

/// No request can get lost on its connections.
#[tokio::test]
async fn the_doctor_does_not_warn_of_a_server_that_announces_the_end_of_each_connection() {
    let upstream = Upstream::start();
    upstream.health(|_| {
        let mut script = answer("204 No Content", "Connection: close\r\n", "");
        script.push(Step::Close);
        script
    });
    let home = Home::new();
    let settings = format!("{CHECKS}, keyed_connections: reuse");
    home.write(&Config::to(upstream.address).upstream(&settings));
    let doctor = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
    let report = String::from_utf8(doctor.stdout).unwrap();
    assert!(report.contains("passes the health check"), "{report}");
    assert!(!report.contains("closes idle connections"), "{report}");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn neither_some_failed_checks_nor_a_hundred_errors_take_a_server_out() {
    let upstream = Upstream::always(answer("500 Internal Server Error", "", "broken"));
    let checks = AtomicUsize::new(0);
    upstream.health(move |_| match checks.fetch_add(1, Ordering::SeqCst) % 3 {
        0 => vec![Step::Close],
        _ => answer("204 No Content", "", ""),
    });
    let config = Config::to(upstream.address).upstream(CHECKS).rules("circuit_breaker: false");
    let (gateway, _home) = Gateway::start(&config).await;
    for number in 0..100 {
        assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 500);
    }
    upstream.checked(12).await;

    assert_eq!(upstream.count(), 100);
    let events = gateway.events();
    let is_about_health = |text: &str| text.contains("unhealthy") || text.contains("no answer");
    let found = events.iter().find(|it| it["message"].as_str().is_some_and(is_about_health));
    assert_eq!(found, None);
    gateway.metric_is(HEALTHY, &[], 1.0).await;
}

/// Only the calls after it fail.
#[tokio::test]
async fn a_payment_in_flight_is_stored_although_its_server_is_taken_out() {
    let (failing, working) = (Upstream::holding(), Upstream::start());
    let servers = Config::to_all([failing.address, working.address]);
    // The first request goes to the first server, and then every other one.
    let (gateway, _home) = Gateway::start(&servers.upstream("balance: round_robin")).await;
    let mut payment = gateway.send(&post("payment")).await;
    failing.received(1).await;
    failing.now(|_| vec![Step::Close]);
    let endpoint = failing.address.to_string();
    let taken_out = async {
        let mut number = 0;
        while gateway.metric(HEALTHY, &[("endpoint", &endpoint)]).await > 0.0 {
            number += 1;
            gateway.ask(&post(&format!("k-{number}"))).await;
        }
    };
    soon("the ejection", taken_out).await;
    let mut retry = gateway.send(&post("payment")).await;
    gateway.waiters(1).await;

    failing.go();

    assert_eq!(payment.answer().await.status, 201);
    assert!(retry.answer().await.is_replay());
    assert!(gateway.ask(&post("payment")).await.is_replay());
    assert_eq!((failing.executions("payment"), working.executions("payment")), (1, 0));
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_server_that_refuses_connections_is_taken_out_but_never_both() {
    let (one, two) = (Refusing::new(), Upstream::start());
    let config = Config::to_all([one.address, two.address]);
    let (gateway, _home) = Gateway::start(&config).await;
    let endpoint = one.address.to_string();
    // It is tried once per second, because it comes last after each refusal.
    let taken_out = async {
        let mut number = 0;
        while gateway.metric(HEALTHY, &[("endpoint", &endpoint)]).await > 0.0 {
            number += 1;
            assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
        }
        number
    };
    let asked = soon("the ejection", taken_out).await;
    assert_eq!(two.count(), asked);

    drop(two);
    for number in 0..20 {
        let refused = gateway.ask(&post(&format!("later-{number}"))).await;
        assert_eq!(refused.json()["outcome"], "not_sent");
        assert!(gateway.metric(HEALTHY, &[]).await >= 1.0);
    }
}

#[tokio::test]
async fn a_server_that_was_taken_out_gets_the_payments_when_the_other_one_stops() {
    let (one, two) = (Upstream::always(vec![Step::Close]), Upstream::start());
    let config = Config::to_all([one.address, two.address]);
    let (gateway, _home) = Gateway::start(&config.upstream("balance: round_robin")).await;
    for _ in 0..10 {
        gateway.ask(&get("/")).await;
    }
    assert_eq!(one.count(), 5);
    one.now(|_| answer("201 Created", "", ""));
    drop(two);

    // Its connection may be accepted just before the other server is gone.
    gateway.ask(&post("first")).await;

    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(one.executions("k"), 1);
}

#[tokio::test]
async fn a_server_that_fails_payments_is_taken_out_although_it_answers_other_requests() {
    for failure in [answer("500 Internal Server Error", "", "broken"), vec![Step::Close]] {
        let failing = Upstream::scripted(move |request| {
            if request.method == "GET" { answer("200 OK", "", "page") } else { failure.clone() }
        });
        let working = Upstream::start();
        let servers = Config::to_all([failing.address, working.address]);
        let (gateway, _home) = Gateway::start(&servers).await;
        let endpoint = failing.address.to_string();
        let mut spoiled = 0;
        for number in 0..100 {
            let payment = post(&format!("k-{number}")).caller(&format!("caller-{number}"));
            spoiled += u32::from(gateway.ask(&payment).await.status >= 500);
            // Two more, so that the servers still take turns at the payments.
            for _ in 0..2 {
                assert!(gateway.ask(&get("/")).await.status < 300);
            }
            // The first failure makes the route look at the servers, and five more take one out.
            if spoiled == 6 {
                break;
            }
        }
        let event = gateway.logged_where("the ejection", |event| {
            event["message"].as_str().is_some_and(|text| text.starts_with("protected calls fail"))
        });
        assert!(event.await["endpoint"].as_str().unwrap().contains(&endpoint));
        assert!(gateway.ask(&post("later")).await.status < 300);
        assert_eq!((failing.executions("later"), working.executions("later")), (0, 1));
    }
}

#[tokio::test]
async fn a_second_step_that_fails_at_each_server_takes_none_out() {
    let servers = [(); 2].map(|()| {
        Upstream::scripted(|request| {
            let is_second = request.target.ends_with("/confirm");
            answer(if is_second { "500 Internal Server Error" } else { "201 Created" }, "", "")
        })
    });
    let config = Config::to_all(servers.iter().map(|server| server.address));
    let (gateway, _home) = Gateway::start(&config).await;
    // The servers take turns, so one gets each first step, and the other each second.
    for number in 0..9 {
        let step = |name: &str| post(&format!("{name}-{number}")).caller(&format!("c-{number}"));
        assert_eq!(gateway.ask(&step("create")).await.status, 201);
        assert_eq!(gateway.ask(&step("confirm").to("/v1/charges/7/confirm")).await.status, 500);
    }
    // The second server comes last after its seventh failure. It would have been out after its sixth.
    assert!(servers[1].count() >= 7, "{}", servers[1].count());
    assert!(gateway.metric(HEALTHY, &[]).await >= 2.0);
}
