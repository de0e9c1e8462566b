//! A server comes back at its old address as a cluster of its own, while the others keep every key.

use oncegate_testing::{Gateway, eventually, post};

use crate::support::{Kind, Plan, Relay, Store, api, is_error, pay, upstream};

on_each_store!(the_stop_names_a_standby_that_is_an_empty_primary: postgres Postgres, redis Redis);

const LEFT: &str = "oncegate_ledger_server_left";

const PASSED_OVER: &str =
    "server has left its cluster, passing over it; see OncegateServerLeftCluster in the runbook";

const ACCEPT: &[&str] = &["ledger", "accept-loss", "--reason", "a test"];

async fn trouble_has(gateway: &Gateway, words: &[&str]) {
    let has_all = async || {
        let trouble = api(gateway, "status").await["trouble"].to_string();
        words.iter().all(|word| trouble.contains(word))
    };
    eventually(&format!("{words:?} in the status"), has_all).await;
}

/// The stray is the first host, and the running gateway is connected to it when it leaves.
async fn no_order_runs_again_beside_a_stray(data: &str) {
    let (store, upstream) = (Store::replicated(Kind::Etcd).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let running = plan.start().await;
    let stray = store.servers()[0].to_string();
    let mut orders = vec![("before".to_owned(), pay(&running, "before").await)];
    store.run("promote 2").await;
    store.run(&format!("stray 1 {data}")).await;

    for start in 0..15 {
        let order = format!("order-{start}");
        orders.push((order.clone(), pay(&running, &order).await));
        // Without `ledger.id`, only the other members keep it from creating a second ledger.
        let gateway = plan.start_with("--init").await;
        for (order, receipt) in &orders {
            assert_eq!((&pay(&gateway, order).await, upstream.executions(order)), (receipt, 1));
        }
        let order = format!("new-{start}");
        orders.push((order.clone(), pay(&gateway, &order).await));
        gateway.metric_is(LEFT, &[("server", &stray)], 1.0).await;
        gateway.stop().await;
    }

    assert_eq!(upstream.count(), orders.len());
    running.metric_is(LEFT, &[("server", &stray)], 1.0).await;
    let line = running.logged(PASSED_OVER).await;
    assert_eq!(line["server"], stray);
    plan.doctor_finds(&["different clusters", &format!("{stray} alone"), "has probably left"])
        .await;
    let (has_succeeded, said) = plan.command(ACCEPT).await;
    assert!(!has_succeeded && said.contains(&format!("{stray} alone")), "{said}");
    pay(&running, "last").await;
}

#[tokio::test]
async fn no_order_runs_again_beside_an_empty_member_of_etcd() {
    no_order_runs_again_beside_a_stray("empty").await;
}

#[tokio::test]
async fn no_order_runs_again_beside_a_member_of_etcd_with_its_old_data() {
    no_order_runs_again_beside_a_stray("forced").await;
}

#[tokio::test]
async fn a_stray_of_etcd_is_refused_while_the_cluster_is_away_and_used_once_it_has_rejoined() {
    let (store, upstream) = (Store::replicated(Kind::Etcd).await, upstream());
    let relay = Relay::to(&store.servers()[1..]).await;
    let (stray, second) = (store.servers()[0], relay.servers()[0]);
    let plan = Plan::initialized(&store, upstream.address).await.short_timeout();
    let plan = plan.at(&[&[stray], relay.servers()].concat());
    let running = plan.start().await;
    let paid = pay(&running, "paid").await;
    store.run("stray 1 empty").await;
    let (stray, second) = (stray.to_string(), second.to_string());
    running.metric_is(LEFT, &[("server", &stray)], 1.0).await;

    // The last member has no leader, so a new gateway can't tell which cluster is right.
    store.run("kill 3").await;
    trouble_has(&running, &["has left its cluster", "no leader"]).await;
    let starting = plan.start_with("--init").await;
    is_error(&starting.ask(&post("paid")).await, 503, "ledger-unavailable");
    trouble_has(&starting, &[&format!("{stray} alone"), &format!("{second} in a cluster")]).await;
    store.run("kill 2").await;
    let (has_succeeded, said) = plan.command(&["ledger", "init"]).await;
    assert!(!has_succeeded && said.contains("may have the ledger"), "{said}");
    is_error(&running.ask(&post("refused")).await, 503, "ledger-unavailable");

    store.run("heal").await;
    assert_eq!(pay(&starting, "paid").await, paid);
    store.run("rejoin 1 2").await;
    running.metric_is(LEFT, &[("server", &stray)], 0.0).await;
    // Now the gateway reaches only the member that has rejoined.
    relay.stall();
    relay.cut();
    pay(&running, "next").await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_gateway_that_has_reached_only_a_stray_of_etcd_leaves_it_when_it_sees_the_cluster() {
    let (store, upstream) = (Store::replicated(Kind::Etcd).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    plan.start().await.stop().await;
    store.run("stray 1 forced").await;
    let relay = Relay::to(&store.servers()[1..]).await;
    relay.stall();
    let gateway = plan.at(&[&store.servers()[..1], relay.servers()].concat()).start().await;
    pay(&*plan.at(&store.servers()[1..]).start().await, "paid").await;

    relay.flow();

    gateway.metric_is(LEFT, &[("server", &store.servers()[0].to_string())], 1.0).await;
    // The cluster lacks what the gateway has written to the stray.
    trouble_has(&gateway, &["has lost writes", "`oncegate doctor` first"]).await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn gateways_follow_a_forced_member_of_etcd_if_the_others_are_gone() {
    let (store, upstream) = (Store::replicated(Kind::Etcd).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let running = plan.start().await;
    let paid = pay(&running, "paid").await;
    store.run("promote 1").await;
    store.run("kill 2").await;
    store.run("kill 3").await;
    store.run("stray 1 forced").await;

    assert_eq!(pay(&*plan.start().await, "paid").await, paid);
    pay(&running, "next").await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn empty_members_of_etcd_never_win_against_one_with_the_ledger() {
    let (store, upstream) = (Store::replicated(Kind::Etcd).await, upstream());
    store.run("kill 2").await;
    store.run("kill 3").await;
    store.run("stray 1 empty").await;
    let plan = Plan::new(&store, upstream.address).at(&store.servers()[..1]);
    assert!(plan.command(&["ledger", "init"]).await.0);
    let plan = plan.at(&store.servers());
    let running = plan.start().await;
    let paid = pay(&running, "paid").await;
    let (own, empty) = (store.servers()[0], store.servers()[1].to_string());

    store.run("heal").await;
    running.metric_is(LEFT, &[("server", &empty)], 1.0).await;
    assert_eq!(running.ask(&post("during")).await.status, 201);
    let plan = plan.short_timeout();
    let starting = plan.start_with("--init").await;
    is_error(&starting.ask(&post("paid")).await, 503, "ledger-unavailable");
    plan.doctor_finds(&[&format!("{own} alone (with a ledger)"), "of 3 (without the ledger)"])
        .await;

    store.run("kill 2").await;
    store.run("kill 3").await;
    assert_eq!(pay(&starting, "paid").await, paid);
    running.metric_is(LEFT, &[("server", &empty)], 0.0).await;
    assert_eq!((running.ask(&post("after")).await.status, upstream.count()), (201, 3));
}

#[tokio::test]
async fn members_of_etcd_with_another_ledger_never_win_at_a_running_gateway() {
    let (store, upstream) = (Store::replicated(Kind::Etcd).await, upstream());
    let plan = Plan::new(&store, upstream.address);
    assert!(plan.command(&["ledger", "init"]).await.0);
    store.run("kill 2").await;
    store.run("kill 3").await;
    store.run("stray 1 empty").await;
    let plan = plan.at(&store.servers()[..1]);
    assert!(plan.command(&["ledger", "init"]).await.0);
    let plan = plan.at(&store.servers());
    let running = plan.start().await;
    let paid = pay(&running, "paid").await;

    store.run("heal").await;
    running.metric_is(LEFT, &[("server", &store.servers()[1].to_string())], 1.0).await;
    assert_eq!(running.ask(&post("during")).await.status, 201);
    assert_eq!((pay(&running, "paid").await, upstream.count()), (paid, 2));
}

async fn the_stop_names_a_standby_that_is_an_empty_primary(kind: Kind) {
    let (store, other, upstream) =
        (Store::single(kind).await, Store::single(kind).await, upstream());
    let (real, empty) = (store.servers()[0], other.servers()[0]);
    let plan = Plan::initialized(&store, upstream.address).await.at(&[real, empty]);
    let plan = plan.session_timeout(3);
    let gateway = plan.start().await;
    let paid = pay(&gateway, "paid").await;
    let (has_succeeded, said) = plan.command(ACCEPT).await;
    assert!(!has_succeeded && said.contains("come back empty"), "{said}");

    store.run("stop 1").await;

    let cause = format!("{empty} is an empty primary, and no replica of {real}");
    trouble_has(&gateway, &[&cause, "`oncegate doctor` first"]).await;
    // The advice of the message loses no key.
    other.run("kill 1").await;
    store.run("heal").await;
    plan.accept_loss().await;
    pay(&gateway, "next").await;
    assert_eq!((pay(&gateway, "paid").await, upstream.executions("paid")), (paid, 1));
}
