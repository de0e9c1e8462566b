//! Names of servers whose lookups are slow, fail, or lead to a new address.

use std::time::Duration;

use oncegate_testing::{
    Alias, Dns, Gateway, Home, Upstream, answer, eventually, post, run, run_with,
};
use tokio::join;

use crate::support::{Kind, Plan, Store, pay, upstream};

on_each_store!(slow_and_failing_lookups_cost_no_call);
on_each_store!(
    open_connections_follow_a_name_to_its_new_address:
    postgres Postgres, redis Redis, etcd Etcd, zookeeper ZooKeeper
);

/// Longer than a connection waits for a lookup.
const LATE: Duration = Duration::from_millis(500);

/// Far more than a gateway sends to its store otherwise.
const LARGE: usize = 100_000;

async fn start(text: &str, store: &Store, dns: &Dns) -> (Gateway, Home) {
    let (home, text) = (Home::new(), Dns::name(text, &store.servers(), "store.test"));
    let gateway = home.start_under(&text, &dns.environment()).await;
    gateway.ready().await;
    (gateway, home)
}

async fn slow_and_failing_lookups_cost_no_call(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let dns = Dns::new(Dns::SLOW, "127.0.0.2");
    let alias = Alias::of(store.servers()[0], "127.0.0.2").await;
    let (gateway, _home) = start(&plan.text(), &store, &dns).await;
    gateway.logged("name lookup is slow").await;

    for (number, key) in ["held-slow", "held-failing"].into_iter().enumerate() {
        let mut client = gateway.send(&post(key)).await;
        upstream.received(number + 1).await;
        if key == "held-failing" {
            dns.answer(Duration::ZERO, "none");
            gateway.logged("name lookup failed, using the last addresses").await;
        }
        alias.cut();
        upstream.go();
        let answer = client.answer().await;
        assert_eq!((answer.status, pay(&gateway, key).await), (201, answer.body));
    }
    assert_eq!(upstream.count(), 2);
}

async fn open_connections_follow_a_name_to_its_new_address(kind: Kind) {
    let store = Store::single(kind).await;
    let upstream = Upstream::always(answer("201 Created", "", vec![b'x'; LARGE]));
    let plan = Plan::initialized(&store, upstream.address).await;
    let (dns, server) = (Dns::new(LATE, "127.0.0.2"), store.servers()[0]);
    let (old, _new) = join!(Alias::of(server, "127.0.0.2"), Alias::of(server, "127.0.0.3"));
    let (gateway, _home) = start(&plan.text(), &store, &dns).await;

    dns.answer(LATE, "127.0.0.3");

    let (mut paid, mut in_a_row) = (0, 0);
    eventually("payments that avoid the old address", async || {
        let before = old.sent();
        paid += 1;
        assert_eq!(gateway.ask(&post(&format!("k-{paid}"))).await.status, 201);
        in_a_row = if old.sent() - before < LARGE { in_a_row + 1 } else { 0 };
        in_a_row == 20
    })
    .await;
    assert_eq!(upstream.count(), paid);
}

#[tokio::test]
async fn a_record_store_with_slow_lookups_serves_the_first_payment() {
    let (ensemble, store) = join!(Store::single(Kind::ZooKeeper), Store::single(Kind::Postgres));
    store.client(&[str::from_utf8(&run(&["records", "schema"]).await.stdout).unwrap()]).await;
    let (database, upstream) = (store.client(&["SELECT current_database()"]).await, upstream());
    let url = format!("postgres://oncegate@{}/{database}", store.servers()[0]);
    let records = format!("records: {{ postgres: {{ url: '{url}' }} }}");
    let plan = Plan::initialized(&ensemble, upstream.address).await;
    let plan = plan.with(|config| config.ledger(&records));
    let dns = Dns::new(Dns::SLOW, "127.0.0.1");

    let (gateway, _home) = start(&plan.text(), &store, &dns).await;

    assert_eq!(pay(&gateway, "k").await, pay(&gateway, "k").await);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn doctor_blames_a_failed_lookup_and_not_the_server() {
    let (dns, home) = (Dns::new(Dns::SLOW, "none"), Home::new());
    let (upstream, environment) = (upstream(), dns.environment());
    let environment: Vec<_> = environment.iter().map(|(name, value)| (*name, &**value)).collect();
    let check = async |kind: &str, place: &str| {
        let ledger = format!("{kind}, {kind}: {{ {place} }}");
        let text = oncegate_testing::Config::to(upstream.address).text("");
        home.save(kind, text.replacen("embedded, embedded: { durability: memory }", &ledger, 1));
        let file = home.path().join(kind);
        let arguments = ["doctor", "--config", file.to_str().unwrap()];
        let report =
            String::from_utf8(run_with(&arguments, &environment, "").await.stdout).unwrap();
        assert!(report.contains("the name lookup failed"), "{report}");
        assert!(!report.contains("not respond"), "{report}");
    };
    join!(
        check("postgres", "url: 'postgres://oncegate@store.test:1/ledger'"),
        check("redis", "hosts: ['store.test:1']"),
        check("etcd", "hosts: ['store.test:1']"),
        check("zookeeper", "servers: ['store.test:1']"),
    );
}
