//! The metrics and events of locks and sessions that the runbook uses.

use std::time::Duration;

use oncegate_testing::{Collector, Gateway, Home, Step, Upstream, attribute, eventually, post};
use serde_json::Value;

use crate::support::{Deployment, KazooClient, Link};

/// The fields of every event about a lock.
const FIELDS: [&str; 9] = [
    "idempotency_key",
    "znode_path",
    "session_id",
    "event",
    "route",
    "request_id",
    "attempt",
    "fencing_token",
    "gateway",
];

/// How long a holder takes: much longer than the ledger itself.
const HELD: Duration = Duration::from_secs(1);

/// The first event with this name.
async fn event(gateway: &Gateway, name: &str) -> Value {
    gateway.logged_where(name, |event| event["event"] == name).await
}

fn is_complete(event: &Value, level: &str, deployment: &Deployment) {
    for field in FIELDS {
        assert!(!event[field].is_null(), "{field} is missing in {event}");
    }
    assert_eq!((&event["level"], &event["route"]), (&level.into(), &"charges".into()));
    assert_eq!(event["idempotency_key"], "k");
    let path = event["znode_path"].as_str().unwrap();
    assert!(path.starts_with(&deployment.path("k")), "{event}");
    let session = event["session_id"].as_str().unwrap();
    let digits = session.strip_prefix("0x").expect("as the servers print it");
    assert!(u64::from_str_radix(digits, 16).is_ok(), "{event}");
}

#[tokio::test]
async fn the_events_of_a_lock_have_the_runbooks_fields() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.top("log: { level: debug }");
    let (holder, waiter) = (deployment.gateway().await, deployment.gateway().await);
    let mut first = holder.send(&post("k")).await;
    upstream.received(1).await;
    let mut second = waiter.send(&post("k")).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("the waiter's node", async || deployment.locks(&mut peer).await.len() >= 2).await;
    upstream.go();
    assert_eq!(first.answer().await.status, 201);
    assert!(second.answer().await.is_replay());

    let token = upstream.last().header("idempotency-fencing-token").unwrap().to_owned();
    for name in ["created", "acquired", "released"] {
        let event = event(&holder, name).await;
        is_complete(&event, "DEBUG", &deployment);
        assert_eq!(event["attempt"], 1, "{event}");
    }
    for name in ["acquired", "released"] {
        let event = event(&holder, name).await;
        assert_eq!(event["fencing_token"].to_string().trim_matches('"'), token, "{event}");
    }
    // A request that only waited for an answer has a lock node, too, but no attempt.
    let waits = event(&waiter, "created").await;
    for name in ["created", "watch_fired", "released"] {
        let event = event(&waiter, name).await;
        for field in ["idempotency_key", "znode_path", "session_id", "route", "gateway"] {
            assert_eq!(event[field], waits[field], "{field} of {event}");
        }
        assert_eq!((event.get("attempt"), event.get("fencing_token")), (None, None), "{event}");
    }
    for gateway in [&holder, &waiter] {
        let is_access = |event: &&Value| event["message"] == "request ended";
        gateway.logged("request ended").await;
        assert_eq!(gateway.events().iter().filter(is_access).count(), 1);
    }
}

#[tokio::test]
async fn the_end_of_a_session_is_logged_and_counted() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await.short_session();
    let link = Link::to(&deployment.ensemble).await;
    let gateway = deployment.gateway_via(&link).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    link.stall();
    assert_eq!(client.answer().await.status, 503);

    let event = event(&gateway, "session_expired").await;
    is_complete(&event, "INFO", &deployment);
    gateway.metric_is("zk_session_expired_total", &[("reason", "lease")], 1.0).await;
    gateway.metric_is("zk_lease_lapses_total", &[], 1.0).await;
    let lost = [("session", "0"), ("state", "lost")];
    gateway.metric_is("zk_session_state", &lost, 1.0).await;
    link.flow();
    let connected = [("session", "0"), ("state", "connected")];
    gateway.metric_is("zk_session_state", &connected, 1.0).await;
}

#[tokio::test]
async fn locks_waiters_and_servers_are_counted_as_the_runbook_names_them() {
    let upstream = Upstream::holding();
    let deployment = Deployment::to(upstream.address).await;
    let (holder, waiter) = (deployment.gateway().await, deployment.gateway().await);
    let route = [("route", "charges")];
    let mut first = holder.send(&post("k")).await;
    upstream.received(1).await;
    holder.metric_is("zk_ephemeral_nodes_total", &route, 1.0).await;
    let mut second = waiter.send(&post("k")).await;
    let mut peer = KazooClient::of(&deployment.ensemble);
    eventually("the waiter's node", async || deployment.locks(&mut peer).await.len() >= 2).await;
    waiter.metric_is("oncegate_waiters", &route, 1.0).await;
    tokio::time::sleep(HELD).await;
    upstream.go();
    assert_eq!(first.answer().await.status, 201);
    assert!(second.answer().await.is_replay());

    // The wait for another holder does not count as time of the ledger.
    waiter.metric_is("oncegate_waiters", &route, 0.0).await;
    let seconds = "oncegate_ledger_duration_seconds_sum";
    assert!(waiter.metric(seconds, &[("phase", "wait")]).await >= HELD.as_secs_f64());
    assert!(waiter.metric(seconds, &[("phase", "begin")]).await < HELD.as_secs_f64());
    let prefix = [("prefix", &*deployment.root)];
    waiter.metric_is("zk_watch_notifications_total", &prefix, 1.0).await;
    holder.metric_is("zk_ephemeral_nodes_total", &route, 0.0).await;
    holder.metric_is("zk_lock_releases_total", &[("waiters", "no")], 1.0).await;
    // One release woke one waiter, so the fan-out is 1.
    waiter.metric_is("zk_lock_releases_total", &[("waiters", "yes")], 1.0).await;
    for size in ["zk_ensemble_size", "zk_quorum_size"] {
        holder.metric_is(size, &[], 3.0).await;
    }
    assert!(holder.metric("zk_lease_remaining_seconds", &[("session", "0")]).await > 0.0);
    for operation in ["multi_begin", "multi_commit", "heartbeat", "getData"] {
        let labels = [("operation", operation)];
        let count = holder.metric("zk_operation_latency_ms_count", &labels).await;
        assert!(count >= 1.0, "{operation}: {count}");
    }
}

#[tokio::test]
async fn a_replay_of_another_gateway_names_the_trace_that_executed() {
    let (collector, upstream) = (Collector::start().await, Upstream::start());
    let deployment = Deployment::to(upstream.address).await;
    let text = format!("{}\n{}", deployment.plan().text(), collector.line());
    let (one, other) = (Home::new(), Home::new());
    let (first, second) = (one.start_with(&text).await, other.start_with(&text).await);
    assert_eq!(first.ask(&post("k")).await.status, 201);
    assert!(second.ask(&post("k")).await.is_replay());

    let spans = collector.spans(6).await;

    let ended = |outcome: &str| {
        let is_meant = |span: &&_| attribute(span, "oncegate.outcome").as_deref() == Some(outcome);
        spans.iter().find(is_meant).unwrap()
    };
    let (executed, replayed) = (ended("executed"), ended("replayed"));
    assert_eq!(replayed.links.len(), 1);
    assert_eq!(replayed.links[0].trace_id, executed.trace_id);
    assert_eq!(replayed.links[0].span_id, executed.span_id);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn only_the_gateway_that_sweeps_reports_totals() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.short_session();
    let link = Link::to(&deployment.ensemble).await;
    let sweeps = deployment.gateway_via(&link).await;
    // Before its first sweep.
    assert_eq!(sweeps.ask(&post("k")).await.status, 201);
    let other = deployment.gateway().await;
    let (name, completed) = ("oncegate_keys_stored", [("state", "completed")]);
    sweeps.metric_is(name, &completed, 1.0).await;
    assert!(other.metric(name, &completed).await < 1.0);

    link.stall();

    sweeps.metric_is(name, &completed, 0.0).await;
    other.metric_is(name, &completed, 1.0).await;
}

/// The alert can't wait for the next sweep, which takes hours if there are many keys.
#[tokio::test]
async fn unknown_keys_are_counted_between_sweeps() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    let (unknown, swept) = ("oncegate_keys_unknown", "oncegate_keys_stored");
    assert_eq!(gateway.ask(&post("paid")).await.status, 201);
    gateway.metric_is(swept, &[("state", "completed")], 1.0).await;

    upstream.now(|_| vec![Step::Close]);
    assert_eq!(gateway.ask(&post("lost")).await.status, 502);

    gateway.metric_is(unknown, &[], 1.0).await;
    assert!(gateway.metric(swept, &[("state", "unknown")]).await < 1.0, "another sweep");

    // A gateway that was cut off can leave a wrong hint.
    let path = deployment.path("paid");
    let hint = format!("{}/unknown/{}", deployment.root, path.rsplit_once('/').unwrap().1);
    let mut peer = KazooClient::of(&deployment.ensemble);
    peer.create(&hint).await.unwrap();
    peer.gone(&hint).await;
    gateway.metric_is(unknown, &[], 1.0).await;
}
