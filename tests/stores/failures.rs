//! Failures that lose no writes: of the network, of the store and of gateways.

use oncegate_testing::{Config, Step, Upstream, answer, eventually, post};
use rustix::process::Signal;
use tokio::join;

use crate::support::{
    Fate, Full, Kind, Plan, Relay, Store, api, is_error, pay, receipt, settle, upstream,
};

on_each_store!(
    a_lost_reply_or_a_late_batch_changes_no_answer,
    a_lapsed_lease_frees_an_unsent_key_and_leaves_a_sent_one_unknown_unless_it_settles,
    nothing_is_sent_while_the_store_is_down_and_an_answer_is_stored_later,
    a_releasing_response_at_the_start_of_a_long_outage_invites_a_retry_that_pays_once,
    a_restart_or_a_failover_that_loses_nothing_only_delays_the_answer,
    gateways_with_init_serve_again_unaided_after_everything_was_killed,
    a_full_store_refuses_new_keys_and_replays_the_others,
    a_forced_stop_ends_waits_at_once_and_frees_a_key_that_was_being_taken,
);

async fn a_forced_stop_ends_waits_at_once_and_frees_a_key_that_was_being_taken(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let relay = Relay::to(&store.servers()).await;
    let waiting = plan
        .via(&relay)
        .with(|config| Config { rules: config.rules.replace("wait: 20s", "wait: 5m"), ..config });
    let (holder, other) = join!(plan.start(), waiting.start());
    let mut first = holder.send(&post("held")).await;
    upstream.received(1).await;
    let _duplicate = other.send(&post("held")).await;
    other.metric_is("oncegate_waiters", &[], 1.0).await;
    relay.stall();
    // One of these two asks the store, and the other waits for it.
    let _unsent = (other.send(&post("unsent")).await, other.send(&post("unsent")).await);
    other.metric_is("oncegate_waiters", &[], 2.0).await;

    other.signal(Signal::TERM);
    other.logged("shutting down, draining requests in flight").await;
    other.signal(Signal::TERM);
    other.metric_is("oncegate_waiters", &[], 0.0).await;
    relay.flow();
    assert_eq!(other.process_ended().await, 0);

    upstream.go();
    assert_eq!(first.answer().await.status, 201);
    assert_eq!(holder.ask(&post("unsent")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}

async fn a_lost_reply_or_a_late_batch_changes_no_answer(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let relay = Relay::to(&store.servers()).await;
    let behind = plan.via(&relay);
    let (gateway, other) = join!(behind.start(), plan.start());

    for fate in [Fate::RequestLost, Fate::ReplyLost, Fate::Late] {
        let key = format!("held-{fate:?}");
        // First the intent meets this fate, and then the answer.
        relay.next(fate);
        let count = upstream.count();
        let mut client = gateway.send(&post(&key)).await;
        join!(relay.happened(), upstream.received(count + 1));
        let mut duplicate = other.send(&post(&key)).await;
        relay.next(fate);
        upstream.go();
        let (first, ()) = join!(client.answer(), relay.happened());
        assert_eq!((first.status, first.is_replay()), (201, false), "{fate:?}: {first:?}");
        relay.deliver().await;
        assert_eq!(duplicate.answer().await.lasting(), first.lasting(), "{fate:?}");
    }
    assert_eq!(upstream.count(), 3);

    // An intent that arrives after its key was released must not take the key again.
    upstream.now(|_| answer("429 Slow Down", "", ""));
    relay.next(Fate::Late);
    assert_eq!(gateway.ask(&post("released")).await.status, 429);
    relay.happened().await;
    relay.deliver().await;
    upstream.now(receipt);
    assert_eq!(other.ask(&post("released")).await.status, 201);
    assert_eq!(upstream.executions("released"), 2);
}

async fn a_lapsed_lease_frees_an_unsent_key_and_leaves_a_sent_one_unknown_unless_it_settles(
    kind: Kind,
) {
    let (store, upstream, full) = (Store::single(kind).await, upstream(), Full::new().await);
    let plan = Plan::initialized(&store, upstream.address).await;
    let relay = Relay::to(&store.servers()).await;
    let aborting = plan.short_session().via(&relay);
    let settling = aborting.with(|config| config.rules("on_session_loss: settle"));
    let blocked = aborting.with(|config| {
        Config { endpoints: vec![full.address], ..config }.upstream("connect_timeout: 50s")
    });
    let (aborting, settling, blocked, other) =
        join!(aborting.start(), settling.start(), blocked.start(), plan.start());
    let mut unsent = blocked.send(&post("unsent")).await;
    let mut aborted = aborting.send(&post("hung")).await;
    let mut settled = settling.send(&post("held")).await;
    upstream.received(2).await;
    blocked.metric_is("oncegate_keys_in_flight", &[], 1.0).await;
    blocked.metric_is("oncegate_ledger_duration_seconds_count", &[("phase", "begin")], 1.0).await;

    relay.stall();

    let clients = [(&mut unsent, "not_sent"), (&mut aborted, "unknown"), (&mut settled, "unknown")];
    for (client, outcome) in clients {
        let answer = client.answer().await;
        is_error(&answer, 503, "session-lost");
        assert_eq!(answer.json()["outcome"], outcome);
    }
    upstream.aborted(1).await;
    assert!(aborting.metric("oncegate_store_leases_lapsed_total", &[]).await >= 1.0);
    // These wait until the other gateway has ended the sessions.
    for key in ["hung", "held"] {
        is_error(&settle(&other, key).await, 409, "outcome-unknown");
    }

    relay.flow();
    upstream.go();
    for key in ["unsent", "held"] {
        eventually(key, async || other.ask(&post(key)).await.status == 201).await;
    }
    is_error(&settle(&aborting, "hung").await, 409, "outcome-unknown");
    pay(&aborting, "next").await;
    assert_eq!(["unsent", "hung", "held"].map(|key| upstream.executions(key)), [1; 3]);
}

async fn nothing_is_sent_while_the_store_is_down_and_an_answer_is_stored_later(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    // A response waits for the store as long as the longer of the two.
    let plan = plan.short_session().timeout(3);
    let (gateway, other) = join!(plan.start(), plan.start());

    for fault in ["pause", "kill"] {
        let (held, new) = (format!("held-{fault}"), format!("new-{fault}"));
        let count = upstream.count();
        let mut client = gateway.send(&post(&held)).await;
        upstream.received(count + 1).await;
        store.run(&format!("{fault} all")).await;
        upstream.go();

        let request = post(&new);
        let (not_stored, refused) = join!(client.answer(), gateway.ask(&request));
        is_error(&not_stored, 503, "answer-not-stored");
        is_error(&refused, 503, "ledger-unavailable");
        assert_eq!(refused.json()["outcome"], "not_sent");
        assert_eq!(upstream.count(), count + 1);

        store.run("heal").await;
        eventually("the stored answer", async || other.ask(&post(&held)).await.is_replay()).await;
        assert_eq!(pay(&other, &new).await, pay(&gateway, &new).await);
        assert_eq!(upstream.count(), count + 2);
    }
}

async fn a_releasing_response_at_the_start_of_a_long_outage_invites_a_retry_that_pays_once(
    kind: Kind,
) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let gateway = plan.short_session().timeout(3).start().await;
    upstream.now(|_| [vec![Step::Wait], answer("429 Slow Down", "", "")].concat());
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;

    store.run("pause all").await;
    upstream.go();

    let refused = client.answer().await;
    assert_eq!(refused.json()["retry_same_key"], true, "{refused:?}");
    is_error(&refused, 503, "answer-not-stored");
    // The lease has lapsed by now. This request waits for `ledger.timeout`, so the outage outlasts the session.
    is_error(&gateway.ask(&post("k")).await, 503, "ledger-unavailable");

    upstream.now(receipt);
    store.run("heal").await;
    assert_eq!(pay(&gateway, "k").await, pay(&gateway, "k").await);
    assert_eq!(upstream.executions("k"), 2, "the refusal and one payment");
}

async fn a_restart_or_a_failover_that_loses_nothing_only_delays_the_answer(kind: Kind) {
    let (store, upstream) = (Store::replicated(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let (gateway, other) = join!(plan.start(), plan.start());
    let failover: &[_] =
        if kind.has_primary() { &["stop 1", "promote 2"] } else { &["kill leader"] };

    for (number, commands) in [&["kill all", "heal"], failover].into_iter().enumerate() {
        let key = format!("held-{number}");
        let mut client = gateway.send(&post(&key)).await;
        upstream.received(number + 1).await;
        if kind.has_primary() {
            store.run("replicated 2").await;
        }
        store.run(commands[0]).await;
        upstream.go();
        for command in &commands[1..] {
            store.run(command).await;
        }

        let first = client.answer().await;
        assert_eq!((first.status, first.is_replay()), (201, false), "{commands:?}: {first:?}");
        other.ask(&post(&key)).await.assert_replays_late_write(&first);
    }
    assert_eq!(upstream.count(), 2);
}

/// Redis keeps its lineage only without a replica.
async fn gateways_with_init_serve_again_unaided_after_everything_was_killed(kind: Kind) {
    let store = match kind {
        Kind::Redis => Store::single(kind).await,
        Kind::Postgres | Kind::Etcd | Kind::ZooKeeper => Store::replicated(kind).await,
    };
    let upstream = upstream();
    let plan = Plan::new(&store, upstream.address).short_session();
    let start = async || join!(plan.start_with("--init"), plan.start_with("--init"));
    let (one, two) = start().await;
    let paid = pay(&one, "paid").await;
    assert_eq!(pay(&two, "paid").await, paid);
    let _client = two.send(&post("hung")).await;
    upstream.received(2).await;

    drop((one, two));
    store.run("kill all").await;
    let ((one, two), _) = join!(start(), store.run("heal"));

    assert_eq!(pay(&one, "paid").await, paid);
    is_error(&settle(&two, "hung").await, 409, "outcome-unknown");
    assert_eq!(pay(&one, "next").await, pay(&two, "next").await);
    assert_eq!(upstream.count(), 3);
}

async fn a_full_store_refuses_new_keys_and_replays_the_others(kind: Kind) {
    let store = Store::single(kind).await;
    let upstream = Upstream::scripted(|received| match received.key() {
        "held" => receipt(received),
        _ => answer("201 Created", "", noise(60_000)),
    });
    let plan = Plan::initialized(&store, upstream.address).await;
    let plan = plan.section(if kind == Kind::Etcd { "quota: 2MiB" } else { "" });
    let (gateway, other) = join!(plan.start(), plan.start());
    let paid = pay(&gateway, "paid").await;
    let mut held = gateway.send(&post("held")).await;
    upstream.received(2).await;

    match kind {
        Kind::Postgres => store.client(&[FULL_DISK]).await,
        Kind::Redis => store.client(&["CONFIG", "SET", "maxmemory", "3mb"]).await,
        Kind::Etcd | Kind::ZooKeeper => String::new(),
    };
    let mut accepted = 0;
    let refused = loop {
        let answer = gateway.ask(&post(&format!("new-{accepted}"))).await;
        if answer.status != 201 {
            break answer;
        }
        accepted += 1;
        assert!(accepted < 500, "the store is never full");
    };

    is_error(&refused, 503, "overloaded");
    assert_eq!(upstream.count(), 2 + accepted);
    upstream.go();
    let stored = held.answer().await;
    assert_eq!(stored.status, 201, "{stored:?}");
    assert_eq!(other.ask(&post("held")).await.lasting(), stored.lasting());
    assert_eq!(other.ask(&post("paid")).await.body, paid);
    assert_eq!(api(&gateway, "keys?state=in_progress").await["keys"], serde_json::json!([]));

    match kind {
        Kind::Postgres => store.client(&["DROP FUNCTION refuse CASCADE"]).await,
        Kind::Redis => store.client(&["CONFIG", "SET", "maxmemory", "0"]).await,
        Kind::Etcd | Kind::ZooKeeper => String::new(),
    };
    let roomy = plan.section("").start().await;
    assert!(!settle(&roomy, &format!("new-{accepted}")).await.is_replay());
    assert_eq!(upstream.count(), 3 + accepted);
}

/// Raises the error of a full disk for each new row. The driver's own tests limit real files.
const FULL_DISK: &str = "
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$;
    CREATE TRIGGER refuse AFTER INSERT ON oncegate_ledger.entry
      FOR EACH ROW EXECUTE FUNCTION refuse()";

/// Bytes that no store can compress.
fn noise(length: usize) -> Vec<u8> {
    std::iter::repeat_with(uuid::Uuid::new_v4)
        .flat_map(uuid::Uuid::into_bytes)
        .take(length)
        .collect()
}
