//! What gateways do with every ledger: watch, change a scope, restart, and use TLS.

use oncegate_testing::{Config, Load, Request, certificates::Authority, eventually, post};
use rustix::process::Signal;
use tokio::join;

use crate::support::{Kind, Plan, Running, Store, api, pay, upstream};

on_one_store!(
    a_retired_route_replays_and_a_bypassed_one_needs_no_store:
    redis Redis, postgres Postgres, etcd Etcd
);
on_one_store!(
    a_watched_route_counts_a_duplicate_at_another_gateway:
    etcd Etcd, postgres Postgres, redis Redis
);
on_one_store!(
    no_key_runs_twice_after_a_change_of_scope:
    postgres Postgres, redis Redis, etcd Etcd
);
on_one_store!(
    a_replacement_under_load_fails_no_request_and_keeps_a_held_key:
    redis Redis, postgres Postgres, etcd Etcd
);
on_each_store!(the_store_is_trusted_only_with_a_certificate_of_the_authority);
on_one_store!(
    a_refused_start_says_whether_the_ledger_has_no_key:
    redis Redis, postgres Postgres, etcd Etcd
);

async fn a_refused_start_says_whether_the_ledger_has_no_key(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let old = Plan::initialized(&store, upstream.address).await;
    let new = old.with(|config| Config { rules: "scope: [X-Account]".into(), ..config });
    let gateway = old.start().await;
    new.is_refused("", &["has no key,", "if no other gateway runs", "loses nothing"]).await;
    pay(&gateway, "k").await;
    new.is_refused("", &["retries then run again"]).await;
}

async fn a_watched_route_counts_a_duplicate_at_another_gateway(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await;
    let plan =
        plan.with(|config| Config { rules: "scope: [X-Api-Key], mode: watch".into(), ..config });
    let (one, two) = join!(plan.start(), plan.start());
    let counted = async |gateway: &Running, requests: u64, duplicates: u64| {
        let is_reached = async || {
            let counts = &api(gateway, "report").await["routes"]["charges"];
            counts["requests"] == requests && counts["duplicates"] == duplicates
        };
        eventually(&format!("{requests} requests and {duplicates} duplicates"), is_reached).await;
    };

    let first = pay(&one, "k").await;
    counted(&two, 1, 0).await;
    assert_ne!(pay(&two, "k").await, first);

    counted(&one, 2, 1).await;
    let row = api(&one, "report").await["would_hold_back"]["charges"][0].take();
    assert_eq!([&row["cause"], &row["then"]], ["201", "201"]);
    assert_eq!(upstream.count(), 2);
}

async fn no_key_runs_twice_after_a_change_of_scope(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let old = Plan::initialized(&store, upstream.address).await;
    let scoped = |scope: &str| {
        old.with(|config| Config { rules: config.rules.replace("[X-Api-Key]", scope), ..config })
    };
    let new = scoped("[X-Account], previous_scope: [X-Api-Key]");
    let payment = |key: &str| -> Request { post(key).header("X-Account", "alice") };
    let (one, two) = join!(old.start(), old.start());
    let runs_once = async |key: &str| {
        let request = payment(key);
        let (first, second) = join!(one.ask(&request), two.ask(&request));
        assert_eq!((first.status, first.lasting()), (201, second.lasting()), "{key}");
        assert_eq!(upstream.executions(key), 1, "{key}");
    };
    let reload = async |gateway: &Running| {
        std::fs::write(gateway.home.file(), new.text()).unwrap();
        gateway.signal(Signal::HUP);
        gateway.logged("configuration reloaded").await;
    };
    runs_once("before").await;
    scoped("[X-Account]").is_refused("", &["another `scope`", "oncegate keys rebind"]).await;

    reload(&one).await;
    runs_once("between").await;
    reload(&two).await;
    let has_switched = |gateway: &Running| gateway.log_text().contains("key ids switched");
    let mut number = 0;
    eventually("the switch", async || {
        number += 1;
        runs_once(&format!("during-{number}")).await;
        has_switched(&one) || has_switched(&two)
    })
    .await;

    let third = new.start().await;
    for key in ["before", "between", "during-1"] {
        assert!(third.ask(&payment(key)).await.is_replay(), "{key}");
    }
    assert_eq!(third.ask(&payment("after")).await.status, 201);
    assert!(one.ask(&payment("after").caller("renewed")).await.is_replay());
    assert_eq!(upstream.count(), 3 + number);
    old.is_refused("", &["scope"]).await;
}

async fn a_replacement_under_load_fails_no_request_and_keeps_a_held_key(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::new(&store, upstream.address);
    let gateway = plan.start_with("--init").await;
    let mut held = gateway.send(&post("held")).await;
    upstream.received(1).await;
    let load = Load::start(gateway.address, "k");
    load.goes_on().await;

    let _replacement = gateway.replace().await;

    // The old process asks its clients to close their connections.
    let answers = load.broken().await;
    let mut duplicate = gateway.send(&post("held")).await;
    upstream.go();
    let (first, second) = join!(held.answer(), duplicate.answer());
    assert_eq!((first.status, first.lasting()), (201, second.lasting()));
    assert_eq!(gateway.process_ended().await, 0);
    for (key, answer) in &answers {
        let retry = gateway.ask(&post(key)).await;
        assert_eq!(retry.status, 201, "{key}: {retry:?}");
        assert!(answer.as_ref().is_none_or(|answer| answer.lasting() == retry.lasting()), "{key}");
    }
    assert_eq!(upstream.count(), 1 + answers.len());
}

async fn the_store_is_trusted_only_with_a_certificate_of_the_authority(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let (authority, another) = (Authority::new(), Authority::named("another"));
    let servers = store.secure(&authority.sign("store", "IP:127.0.0.1")).await;
    let plan = Plan::new(&store, upstream.address).at(&servers);
    let trusting = |authority: &Authority| {
        plan.section(&format!("tls: {{ ca: '{}' }}", authority.certificate().display()))
    };

    let (wrong, advice) =
        (trusting(&another).short_timeout(), format!("ledger.{}.tls.ca", kind.word()));
    let words = [advice.as_str()];
    join!(wrong.is_refused("--init", &words), wrong.doctor_finds(&words));
    assert_eq!(upstream.count(), 0);

    let right = trusting(&authority);
    let (one, two) = join!(right.start_with("--init"), right.start_with("--init"));
    assert_eq!(pay(&one, "k").await, pay(&two, "k").await);
    assert_eq!(upstream.count(), 1);
    right.succeeds(&["doctor"]).await;
}

#[tokio::test]
async fn one_url_of_pgbouncer_is_enough_without_a_superuser() {
    let (store, upstream) = (Store::single(Kind::Postgres).await, upstream());
    let (address, _pooler) = store.pooler().await;
    let plan = Plan::new(&store, upstream.address).at(&[address]);
    let (one, two) = join!(plan.start_with("--init"), plan.start_with("--init"));

    for number in 0..20 {
        let key = format!("k-{number}");
        let (first, second) = join!(pay(&one, &key), pay(&two, &key));
        assert_eq!(first, second, "{key}");
    }

    assert_eq!(upstream.count(), 20);
    plan.succeeds(&["doctor"]).await;
}

async fn a_retired_route_replays_and_a_bypassed_one_needs_no_store(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, upstream());
    let plan = Plan::initialized(&store, upstream.address).await.short_timeout();
    let in_mode = |mode: &str| plan.with(|config| config.rules(&format!("mode: {mode}")));
    let retired = in_mode("retire");
    let (one, two) = join!(plan.start(), retired.start());
    assert_eq!(pay(&one, "stored").await, pay(&two, "stored").await);
    assert_ne!(pay(&two, "new").await, pay(&two, "new").await);

    store.run("kill all").await;
    assert_eq!(two.ask(&post("new")).await.status, 503);
    for gateway in [&one, &two] {
        std::fs::write(gateway.home.file(), in_mode("bypass").text()).unwrap();
        assert_eq!(gateway.reload().await["message"], "configuration reloaded");
    }
    for gateway in [one, two, in_mode("bypass").start().await] {
        assert_eq!(gateway.ask_admin("/readyz").await.status, 200);
        assert_eq!(gateway.ask(&post("stored")).await.status, 201);
    }
    assert_eq!(["stored", "new"].map(|key| upstream.executions(key)), [4, 2]);
}
