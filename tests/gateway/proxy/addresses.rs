//! A name with several addresses, which change while the gateway runs.
//!
//! Each gateway has its own `/etc/hosts`, so these tests take as long as real lookups: 10 seconds
//! pass between two of them.

use std::{
    fs,
    path::{Path, PathBuf},
};

use oncegate_testing::{Config, Gateway, Home, Refusing, Step, Upstream, answer, post};
use serde_json::Value;

/// Writes the addresses of `payments.test`.
fn write(hosts: &Path, upstreams: &[Upstream]) {
    let lines = upstreams.iter().map(|it| format!("{} payments.test\n", it.address.ip()));
    fs::write(hosts, lines.collect::<String>()).unwrap();
}

/// A gateway in front of `payments.test` with these addresses, and the file that holds them.
async fn start(upstreams: &[Upstream]) -> (Gateway, Home, PathBuf) {
    let home = Home::new();
    let hosts = home.path().join("hosts");
    write(&hosts, upstreams);
    let config = Config::to(upstreams[0].address);
    let text = config.text("").replace("http://127.0.0.1", "http://payments.test");
    let environment = [("HOSTS", hosts.to_str().unwrap().to_owned())];
    (home.start_under(&text, &environment).await, home, hosts)
}

#[tokio::test]
#[ignore = "needs user namespaces: run tests/run.sh"]
async fn each_address_of_a_name_gets_a_third_and_a_failed_lookup_changes_nothing() {
    let upstreams: Vec<_> = Refusing::several(3).into_iter().map(Refusing::listen).collect();
    let (gateway, _home, hosts) = start(&upstreams).await;
    for number in 0..3000 {
        assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
    }
    for upstream in &upstreams {
        assert!((900..=1100).contains(&upstream.count()), "{} of 3000", upstream.count());
    }

    write(&hosts, &[]);
    gateway.logged("name lookup failed").await;
    for number in 0..30 {
        assert_eq!(gateway.ask(&post(&format!("later-{number}"))).await.status, 201);
    }
    assert_eq!(upstreams.iter().map(Upstream::count).sum::<usize>(), 3030);
}

#[tokio::test]
#[ignore = "needs user namespaces: run tests/run.sh"]
async fn a_call_ends_well_although_its_address_has_left_the_name() {
    let mut staying: Vec<_> = Refusing::several(2).into_iter().map(Refusing::listen).collect();
    let (gateway, _home, hosts) = start(&staying[..1]).await;
    let leaving = staying.remove(0);
    leaving.now(|_| [vec![Step::Wait], answer("201 Created", "", "done")].concat());
    let mut client = gateway.send(&post("running")).await;
    leaving.received(1).await;

    write(&hosts, &staying);
    let is_new = |event: &Value| event["addresses"].to_string().contains("127.0.0.2");
    gateway.logged_where("the new address", is_new).await;
    leaving.go();
    assert_eq!(client.answer().await.status, 201);
    for number in 0..20 {
        assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
    }

    assert_eq!((leaving.count(), staying[0].count()), (1, 20));
    let endpoint = staying[0].address.to_string();
    gateway.metric_is("oncegate_upstream_healthy", &[("endpoint", &endpoint)], 1.0).await;
    gateway.metric_is("oncegate_upstream_healthy", &[], 1.0).await;
}
