//! Failovers of PostgreSQL and Redis that need no person, although they lose writes or leave two primaries.

use oncegate_testing::{eventually, post};
use rustix::process::Signal;
use tokio::join;

use crate::support::{Kind, Plan, Relay, Store, is_error, pay, settle, token, upstream};

on_each_store!(gateways_write_back_what_a_failover_has_lost: postgres Postgres, redis Redis);
on_each_store!(a_new_gateway_passes_over_an_old_primary_that_returns: postgres Postgres, redis Redis);
on_each_store!(a_gateway_that_was_only_ready_on_an_old_primary_stops_no_payment: postgres Postgres, redis Redis);
on_each_store!(gateways_follow_a_name_to_a_promoted_replica: postgres Postgres, redis Redis);
on_each_store!(a_gateway_that_stops_during_a_failover_blocks_nobody: postgres Postgres, redis Redis);
on_each_store!(a_replaced_gateway_waits_for_a_standby_that_lags: postgres Postgres, redis Redis);

const SECRET: &str = "answer_secrets: b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=";

async fn gateways_write_back_what_a_failover_has_lost(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    // An encrypted response only opens with its token.
    let plan = plan.with(|config| config.top(SECRET));
    let (one, other) = join!(plan.start(), plan.start());
    store.fall_behind().await;
    let mut paid = Vec::new();
    // More versions than a sequence of PostgreSQL skips in a promotion.
    for (number, gateway) in (0..40).zip([&one, &other].into_iter().cycle()) {
        paid.push(pay(gateway, &format!("lost-{number}")).await);
    }
    let mut running = one.send(&post("held")).await;
    upstream.received(41).await;
    let highest = token(&upstream.last());

    store.lose_writes().await;
    upstream.go();

    let answer = running.answer().await;
    let judge = plan.start().await;
    assert_eq!((answer.status, pay(&judge, "held").await), (201, answer.body));
    for (number, paid) in paid.iter().enumerate() {
        assert_eq!(pay(&judge, &format!("lost-{number}")).await, *paid);
    }
    pay(&judge, "next").await;
    assert!(token(&upstream.last()) > highest);
    assert_eq!(upstream.count(), 42);
    one.metric_is("oncegate_store_restored_keys_total", &[], 21.0).await;
    let line = other.logged("wrote back keys that a failover had lost").await;
    assert!(
        line["keys"].as_u64() > Some(0) && line["from"].as_str() < line["to"].as_str(),
        "{line}"
    );
    assert!(plan.command(&["doctor"]).await.1.contains("`verify` fits"));
    let watching = plan.with(|config| config.rules("mode: watch"));
    assert!(watching.command(&["doctor"]).await.1.contains("`verify` fits"));
}

async fn a_new_gateway_passes_over_an_old_primary_that_returns(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let running = plan.start().await;
    store.fall_behind().await;
    store.lose_writes().await;
    let paid = pay(&running, "paid").await;

    store.run("restart 1").await;

    assert_eq!(pay(&*plan.start().await, "paid").await, paid);
    let [old, new] = store.servers()[..] else { unreachable!() };
    let servers = format!("{old} and {new}");
    running.metric_is("oncegate_store_several_primaries", &[("servers", &servers)], 1.0).await;
    let cut_off = plan.at(&[old]).short_timeout().start_with("").await;
    is_error(&cut_off.ask(&post("paid")).await, 503, "ledger-unavailable");
    cut_off.says(&format!("the ledger is at {new}")).await;
    let (has_succeeded, said) = plan.command(&["ledger", "accept-loss", "--reason", "x"]).await;
    assert!(!has_succeeded && said.contains(&servers), "{said}");
    pay(&running, "next").await;
    assert_eq!(upstream.count(), 2);

    store.run("follow 1 2").await;
    running.metric_is("oncegate_store_several_primaries", &[("servers", &servers)], 0.0).await;
}

async fn a_gateway_that_was_only_ready_on_an_old_primary_stops_no_payment(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let [old, new] = store.servers()[..] else { unreachable!() };
    // Both servers have this roll call, and no session that the next ones must wait for.
    plan.start().await.stop().await;
    store.fall_behind().await;
    store.lose_writes().await;
    store.run("restart 1").await;
    let name = Relay::to(&[old]).await;
    let stray = plan.at(&[name.servers()[0], old]);
    let healthy = plan.at(&[new]);
    let (stray, healthy) = join!(stray.start(), healthy.start());
    let paid = pay(&healthy, "paid").await;

    name.move_to(Some(new));

    stray.logged("moving to the new primary of a failover").await;
    assert_eq!(pay(&stray, "paid").await, paid);
    assert_eq!(pay(&healthy, "next").await, pay(&stray, "next").await);
    assert_eq!(upstream.count(), 2);
}

async fn gateways_follow_a_name_to_a_promoted_replica(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let name = Relay::to(&store.servers()[..1]).await;
    let plan = Plan::initialized(&store, upstream.address).await.via(&name);
    let (one, other) = join!(plan.start(), plan.start());
    store.run("replicated 2").await;
    store.run("promote 2").await;
    let paid = [pay(&one, "one").await, pay(&other, "other").await];

    name.move_to(Some(store.servers()[1]));

    let newcomer = plan.start().await;
    assert_eq!([pay(&newcomer, "one").await, pay(&newcomer, "other").await], paid);
    assert_eq!(pay(&one, "next").await, pay(&newcomer, "next").await);
    assert_eq!(upstream.count(), 3);
}

async fn a_gateway_that_stops_during_a_failover_blocks_nobody(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await.short_timeout();
    let hasty = plan.with(|config| config.top("drain_timeout: 1s"));
    let (stopping, other) = join!(plan.start(), plan.start());
    store.fall_behind().await;
    let paid = pay(&stopping, "paid").await;
    store.run("kill 1").await;

    other.signal(Signal::USR2);
    other
        .logged(
            "no process replaces this one, because the store is away; try again when it is back",
        )
        .await;
    stopping.signal(Signal::TERM);
    // Longer than a stop takes without `drain_timeout`.
    for _ in 0..4 {
        is_error(&other.ask(&post("paid")).await, 503, "ledger-unavailable");
    }
    store.run("promote 2").await;

    stopping.ended().await;
    assert_eq!((settle(&other, "paid").await.body, upstream.count()), (paid, 1));

    let hasty = hasty.start().await;
    store.run("kill 2").await;
    hasty.signal(Signal::TERM);
    eventually("an error", async || hasty.log_text().contains("could not end the sessions")).await;
    let lost = "a failover can lose the last writes, because the store was away";
    assert_eq!(hasty.logged("gateway stopped").await["lost"], lost);
}

async fn a_replaced_gateway_waits_for_a_standby_that_lags(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let gateway = plan.start().await;
    store.fall_behind().await;
    let paid = pay(&gateway, "paid").await;

    let _replacement = gateway.replace().await;
    gateway.logged("waiting for a standby").await;
    store.lose_writes().await;

    assert_eq!(gateway.process_ended().await, 0);
    assert_eq!((settle(&gateway, "paid").await.body, upstream.count()), (paid, 1));
    // The failover has left no standby.
    assert!(gateway.log_text().contains("could not confirm that a standby has the last writes"));
}
