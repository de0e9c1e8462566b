//! A signal that the gateway can't obey is logged, and does no harm.

use std::time::Duration;

use oncegate_testing::{Config, Dns, Gateway, Home, Upstream, post};
use rustix::process::Signal;

#[tokio::test]
async fn a_hot_restart_during_the_start_is_logged() {
    let (upstream, home) = (Upstream::start(), Home::new());
    // The start waits for the name of its ledger.
    let dns = Dns::new(Duration::from_mins(10), "none");
    let ledger = "redis, redis: { hosts: ['store.test:1'] }";
    let text = Config::to(upstream.address).allow("ledger-auth").text("");
    home.save("oncegate.yaml", text.replace("embedded, embedded: { durability: memory }", ledger));
    let gateway = home.spawn(&dns.environment());
    dns.asked().await;

    gateway.signal(Signal::USR2);

    gateway.says("ignoring SIGUSR2, because the gateway is still starting").await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn an_unused_signal_and_those_during_a_drain_are_logged_and_lose_no_response() {
    let upstream = Upstream::holding();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;

    gateway.signal(Signal::USR1);
    gateway.says("ignoring SIGUSR1").await;
    gateway.signal(Signal::TERM);
    gateway.logged("shutting down, draining requests in flight").await;
    for (signal, name) in [(Signal::USR2, "SIGUSR2"), (Signal::HUP, "SIGHUP")] {
        gateway.signal(signal);
        gateway.says(&format!("ignoring {name}, because this process is stopping")).await;
    }

    upstream.go();
    assert_eq!((client.answer().await.status, upstream.count()), (201, 1));
}
