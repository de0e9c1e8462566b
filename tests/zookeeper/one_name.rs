//! One name has the addresses of all three servers.

use std::time::Duration;

use oncegate_testing::{Alias, Dns, Home, Upstream};

use crate::{
    loss::pay,
    support::{Deployment, Which},
};

#[tokio::test]
async fn a_session_survives_when_the_first_address_of_its_name_is_silent() {
    let upstream = Upstream::start();
    let deployment = Deployment::alone(upstream.address).await.session_timeout("16s").sessions(1);
    let ensemble = &deployment.ensemble;
    let follower = if ensemble.leader().await == Which::Number(1) { 2 } else { 1 };
    let mut others = ensemble.servers().to_vec();
    let first = others.remove(follower - 1);
    let _second = Alias::with_port(others[0], "127.0.0.2", first.port()).await;
    let _third = Alias::with_port(others[1], "127.0.0.3", first.port()).await;
    let dns = Dns::new(Duration::ZERO, "127.0.0.1,127.0.0.2,127.0.0.3");
    let text = Dns::name(&deployment.plan().at(&[first]).text(), &[first], "zk.test");
    let (home, later_home) = (Home::new(), Home::new());
    let gateway = home.start_under(&text, &dns.environment()).await;
    pay(&gateway, "before").await;

    ensemble.pause(Which::Number(follower)).await;

    let paid = pay(&gateway, "after").await;
    let log = gateway.log_text();
    assert_eq!(log.matches("session opened").count(), 1, "{log}");
    gateway.logged("session resumed").await;
    let later = later_home.start_under(&text, &dns.environment()).await;
    assert_eq!((pay(&later, "after").await, upstream.count()), (paid, 2));
}
