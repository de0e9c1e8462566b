//! Another gateway switches the active key id, and this one has not noticed that yet.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Timestamp};
use oncegate_ledger::{
    Begin, Begun, Candidates, Conflict, CurrentRules, Generation, KeyRules, Ledger as _, RuleNames,
    Side, Takeover,
    stored_rules::lacks_active_id,
    suite::requests::{owner, request, unknown},
};
use tokio::join;
use zookeeper_client::CreateMode;

use super::{at_own_server, losing_sessions, sprung};
use crate::{
    Settings, ZooKeeper,
    memory::{
        Fault,
        traps::{Mishap, Verb},
    },
    tests::rig::{ROOT, Rig, open, paths},
};

/// Rules whose text is the name of the active ids. They never switch by themselves.
#[derive(Debug)]
struct Rules;

#[derive(Debug)]
struct Active(Vec<u8>);

const OLD: &str = "old";
const NEW: &str = "new";

/// The new id of a key is this much above its old one.
const DISTANCE: u8 = 100;

async fn gateway(settings: Settings) -> Arc<ZooKeeper> {
    open(Settings { key_rules: CurrentRules::new(Arc::new(Rules)), ..settings }).await
}

/// Lets `gateway` store the rules under which new keys get the ids with this `name`.
async fn activate(gateway: &ZooKeeper, name: &str) {
    let session = gateway.core.sessions.any().expect("a session");
    let root = session.client.exists(ROOT).await.unwrap().expect("the root exists");
    session.client.replace(ROOT, name.as_bytes(), root.version).await.unwrap();
}

fn with_id(name: &str, key: u8) -> Begin {
    request(if name == OLD { key } else { key + DISTANCE })
}

fn ids(key: u8, current: &str, previous: Option<&str>) -> Candidates {
    let rule_names = RuleNames {
        route: "charges".into(),
        current: current.to_owned(),
        previous: previous.map(str::to_owned),
    };
    Candidates {
        current: with_id(current, key),
        previous: previous.map(|name| with_id(name, key)),
        rule_names: Some(Arc::new(rule_names)),
    }
}

fn both(key: u8) -> Candidates {
    ids(key, NEW, Some(OLD))
}

#[tokio::test(start_paused = true)]
async fn a_key_runs_once_although_its_id_is_switched_while_it_begins() {
    for is_queued in [false, true] {
        let rig = Rig::start();
        let (late, other) = (gateway(rig.settings(0)).await, gateway(rig.settings(1)).await);
        if is_queued {
            // A request queues for the lock if the key's node exists.
            let session = other.core.sessions.any().expect("a session");
            session.client.create(&paths(1).node, b"", CreateMode::Container).await.unwrap();
        }
        let under_old_id = rig.servers.trap(0, Mishap::HoldRequest, move |request| {
            request.has(Verb::Create, &paths(1).record)
                && request.has(Verb::Check, "-lock-") == is_queued
        });

        let (first, (duplicate, _newest)) = join!(late.begin_either(both(1)), async {
            sprung(&under_old_id).await;
            activate(&other, NEW).await;
            let newest = gateway(rig.settings(2)).await;
            let duplicate = newest.begin_either(both(1)).await;
            drop(under_old_id);
            (duplicate, newest)
        });

        assert!(matches!(duplicate, Ok((Side::Current, Begun::Owner(_)))), "{duplicate:?}");
        assert!(matches!(first, Ok((Side::Current, Begun::InProgress))), "{first:?}");
    }
}

/// A gateway also looks at the rules once a second, but these requests can't wait for that.
#[tokio::test(start_paused = true)]
async fn a_request_right_after_a_switch_runs_under_the_active_id() {
    for has_both_ids in [true, false] {
        let rig = Rig::start();
        let timeout = Duration::from_millis(500);
        let late = gateway(Settings { timeout, ..rig.settings(0) }).await;
        let other = gateway(rig.settings(1)).await;
        for (key, active) in [(1, OLD), (2, NEW), (3, OLD), (4, NEW)] {
            let ids = if has_both_ids { both(key) } else { ids(key, active, None) };
            activate(&other, active).await;

            let (_, begun) = late.begin_either(ids).await.unwrap();

            let hold = owner(begun);
            assert!(other.may_have(with_id(active, key).key).await.unwrap());
            hold.release().await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_is_refused_for_its_id_only_by_the_newest_rules() {
    for loses_sessions in [false, true] {
        let rig = Rig::start();
        let late = gateway(at_own_server(&rig, 0)).await;
        let other = gateway(at_own_server(&rig, 1)).await;
        let refused = late.begin_either(ids(1, NEW, None)).await.unwrap_err();
        assert_eq!(refused.to_string(), lacks_active_id().to_string());
        rig.servers.cause(Fault::Lagging { server: 0, by: Duration::from_millis(300) });
        activate(&other, NEW).await;

        let retry = late.begin_either(ids(1, NEW, None));
        let begun =
            if loses_sessions { losing_sessions(&rig, &late, retry).await } else { retry.await };

        owner(begun.unwrap().1);
    }
}

/// Leaves key 1 unknown under its old id, and then switches the ids. Returns a gateway that knows of both.
async fn with_unknown_old_id(rig: &Rig) -> Arc<ZooKeeper> {
    let earlier = gateway(rig.settings(1)).await;
    let hold = owner(earlier.begin_either(both(1)).await.unwrap().1);
    hold.gate().open().unwrap();
    hold.abandon(Cause::TimedOut).await.unwrap();
    activate(&earlier, NEW).await;
    gateway(rig.settings(0)).await
}

#[tokio::test(start_paused = true)]
async fn a_resend_without_the_active_id_is_refused_for_that_reason() {
    let rig = Rig::start();
    let ledger = with_unknown_old_id(&rig).await;
    let mut resend = ids(1, OLD, None);
    resend.current.takeover = Takeover::UpTo(2);

    let refused = ledger.begin_either(resend).await.unwrap_err();

    assert_eq!(refused.to_string(), lacks_active_id().to_string());
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_loses_its_session_does_not_overlook_an_unknown_key_under_its_old_id() {
    let rig = Rig::start();
    let ledger = with_unknown_old_id(&rig).await;

    let retry = losing_sessions(&rig, &ledger, ledger.begin_either(both(1))).await;

    unknown(retry.unwrap().1);
    assert!(rig.servers.node(&paths(1 + DISTANCE).record).is_none());
}

// === impl Rules ===

impl KeyRules for Rules {
    fn text(&self) -> Vec<u8> {
        OLD.into()
    }

    fn replace(&self, stored: &[u8], _: Timestamp, _: Timestamp) -> Result<Vec<u8>, Vec<Conflict>> {
        Ok(stored.to_vec())
    }

    fn generation(&self, stored: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(Active(stored.to_vec())))
    }
}

// === impl Active ===

impl Generation for Active {
    fn active(&self, rule_names: Option<&RuleNames>) -> Option<Side> {
        if rule_names?.current.as_bytes() == self.0 {
            return Some(Side::Current);
        }
        (rule_names?.previous.as_ref()?.as_bytes() == self.0).then_some(Side::Previous)
    }
}
