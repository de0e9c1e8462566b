//! After a failover, an operator lets the gateways go on without one that has died or is cut off.

use oncegate_testing::{Step, post};
use tokio::join;

use crate::support::{Kind, Plan, Relay, Store, pay, receipt, settle, upstream};

on_each_store!(a_replayed_response_survives_a_writer_that_dies_with_the_primary: postgres Postgres, redis Redis);
on_each_store!(a_late_gateways_release_deletes_no_response: postgres Postgres, redis Redis);

async fn a_replayed_response_survives_a_writer_that_dies_with_the_primary(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await.short_session();
    let (writer, reader) = join!(plan.start(), plan.start());
    store.fall_behind().await;
    let paid = pay(&writer, "paid").await;
    assert_eq!(pay(&reader, "paid").await, paid);

    writer.kill();
    store.lose_writes().await;
    plan.accept_loss().await;

    // A new gateway has nothing in its cache.
    let judge = plan.start().await;
    assert_eq!((pay(&judge, "paid").await, upstream.count()), (paid, 1));
}

async fn a_late_gateways_release_deletes_no_response(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let relay = Relay::to(&store.servers()).await;
    let plan = Plan::initialized(&store, upstream.address).await.short_session();
    let cut_off = plan.via(&relay);
    let (late, other) = join!(cut_off.start(), plan.start());
    upstream.now(|_| vec![Step::Close]);
    assert_eq!(settle(&other, "lost").await.code(), "upstream-interrupted");
    upstream.now(receipt);
    let id = other.look_up("lost").await["id"].as_str().unwrap().to_owned();
    store.fall_behind().await;
    assert_eq!(late.keys(&format!("release {id} --reason unpaid --yes")).await.0, 0);

    relay.stall();
    store.lose_writes().await;
    plan.accept_loss().await;
    pay(&other, "during").await;
    let resolve = format!("resolve {id} --status 202 --no-body --reason paid --yes");
    assert_eq!(other.keys(&resolve).await.0, 0);
    relay.cut();
    relay.flow();
    // Each of its sessions has written back before it serves, and one of them has this key.
    assert_eq!(settle(&late, "lost").await.status, 202);

    let judge = plan.start().await;
    assert_eq!((judge.ask(&post("lost")).await.status, upstream.executions("lost")), (202, 1));
}
