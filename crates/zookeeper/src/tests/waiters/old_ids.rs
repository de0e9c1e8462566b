//! Requests that get the lock of their old id, after a scope or `key_secret` has changed.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Timestamp};
use oncegate_ledger::{
    Candidates, Conflict, Generation, KeyRules, Ledger as _, RuleNames, Side,
    suite::requests::{UNKNOWN, answer, completed, executing, owner, request, takeover},
};
use tokio::time::{sleep, timeout};
use zookeeper_client::Error;

use super::{MOMENT, Scene, WAITER, soon};
use crate::{
    memory::traps::{Mishap, Operations, Verb},
    paths::Layout,
    tests::rig::{ROOT, paths},
};

/// Rules under which only the current ids are active.
#[derive(Debug)]
pub(super) struct Switched;

/// The text of the rules after an attempt under an old id.
const PROLONGED: &[u8] = b"switched, and the old ids stay";

/// What a retry does with the unknown key under its old id.
#[derive(Clone, Copy, Debug)]
enum Retry {
    /// The key has expired, so the retry deletes it, and begins under the new id.
    Clears,
    /// The retry takes the key over, after it has written into the rules that the old ids stay.
    Prolongs,
}

/// The old id is that of key 1, and the new id that of key 2.
pub(super) fn ids() -> Candidates {
    let (current, previous) = ("new".to_owned(), Some("old".to_owned()));
    let rule_names = Some(Arc::new(RuleNames { route: "charges".to_owned(), current, previous }));
    Candidates { current: takeover(2, 2), previous: Some(takeover(1, 2)), rule_names }
}

/// Leaves key 1 unknown, and then switches the ids.
async fn start(retry: Retry) -> Scene {
    let scene = Scene::start().await;
    executing(&scene.holder, request(1)).await.abandon(Cause::TimedOut).await.unwrap();
    scene.waiter.change_rules(Arc::new(Switched)).await.unwrap();
    sleep(2 * MOMENT).await;
    if matches!(retry, Retry::Clears) {
        scene.waiter.core.time().pass(UNKNOWN + Duration::from_mins(1));
    }
    scene
}

/// Whether a request deletes a record, or changes the rules.
fn is_first_write(request: &Operations<'_>) -> bool {
    let sets_root = request.has(Verb::Set, ROOT) && !request.touch(&format!("{ROOT}/"));
    sets_root || request.has(Verb::Delete, "/record")
}

#[tokio::test(start_paused = true)]
async fn a_retry_runs_under_the_right_id_although_its_write_for_the_old_id_is_lost() {
    for (retry, expected) in
        [(Retry::Clears, (Side::Current, 1)), (Retry::Prolongs, (Side::Previous, 2))]
    {
        for mishap in [Mishap::LoseRequest, Mishap::LoseReply] {
            let scene = start(retry).await;
            let trap = scene.rig.servers.trap(WAITER, mishap, is_first_write);

            let (side, begun) = soon(scene.waiter.begin_either(ids())).await.unwrap();

            assert_eq!(trap.caught(), 1);
            assert_eq!((side, owner(begun).attempt()), expected);
            let (rules, _) = scene.rig.servers.node(ROOT).unwrap();
            assert_eq!(rules == PROLONGED, side == Side::Previous);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_may_not_write_for_its_old_id_says_so_at_once() {
    for retry in [Retry::Clears, Retry::Prolongs] {
        let scene = start(retry).await;
        let refusal = Mishap::Refuse(Error::NoAuth);
        let _trap = scene.rig.servers.trap_each(WAITER, refusal, is_first_write);

        let error = soon(scene.waiter.begin_either(ids())).await.unwrap_err();

        assert!(error.to_string().contains("ledger.zookeeper.auth"), "{retry:?}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_runs_at_once_if_another_gateway_has_just_prolonged_the_old_ids() {
    let scene = start(Retry::Prolongs).await;
    let (_, stat) = scene.rig.servers.node(ROOT).unwrap();
    let write = scene.rig.servers.trap(WAITER, Mishap::HoldRequest, is_first_write);
    let other_gateway = async {
        soon(write.sprung()).await;
        scene.stranger.set_data(ROOT, PROLONGED, stat.version).await.unwrap();
        drop(write);
    };

    let retry = timeout(MOMENT / 5, scene.waiter.begin_either(ids()));
    let (begun, ()) = tokio::join!(retry, other_gateway);

    let (side, begun) = begun.expect("the request reads the new rules itself").unwrap();
    assert_eq!((side, owner(begun).attempt()), (Side::Previous, 2));
}

#[tokio::test(start_paused = true)]
async fn an_expired_unknown_key_leaves_nothing_under_its_old_id() {
    let scene = start(Retry::Clears).await;
    let hint = Layout::new(ROOT).hint(&request(1).key);
    assert!(scene.rig.servers.node(&hint).is_some());

    owner(scene.waiter.begin_either(ids()).await.unwrap().1);
    sleep(MOMENT / 10).await;

    assert!(scene.rig.servers.node(&paths(1).record).is_none());
    assert!(scene.rig.servers.node(&hint).is_none());
    scene.queue_reaches(1, 0).await;
}

/// The version of the record is no defence, because it starts again with each new node.
#[tokio::test(start_paused = true)]
async fn a_retry_that_has_lost_the_lock_of_its_old_id_deletes_no_newer_response() {
    let scene = start(Retry::Clears).await;
    let deletion = scene.rig.servers.trap(WAITER, Mishap::HoldRequest, is_first_write);
    let other_gateway = async {
        soon(deletion.sprung()).await;
        scene.delete_last_node(1).await;
        scene.stranger.delete(&paths(1).record).await.unwrap();
        executing(&scene.holder, request(1)).await.commit(answer("paid")).await.unwrap();
        drop(deletion);
    };

    let (begun, ()) = tokio::join!(soon(scene.waiter.begin_either(ids())), other_gateway);

    assert_eq!(completed(begun.unwrap().1).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn a_resend_that_loses_its_lock_while_it_writes_its_intent_keeps_its_old_id() {
    let scene = start(Retry::Prolongs).await;
    let is_intent = |request: &Operations<'_>| request.has(Verb::Set, &paths(1).record);
    let write = scene.rig.servers.trap(WAITER, Mishap::HoldRequest, is_intent);
    let person = async {
        soon(write.sprung()).await;
        scene.delete_last_node(1).await;
        drop(write);
    };

    let (begun, ()) = tokio::join!(soon(scene.waiter.begin_either(ids())), person);

    let (side, begun) = begun.unwrap();
    assert_eq!((side, owner(begun).attempt()), (Side::Previous, 2));
}

// === impl Switched ===

impl KeyRules for Switched {
    fn text(&self) -> Vec<u8> {
        b"switched".to_vec()
    }

    fn replace(&self, stored: &[u8], _: Timestamp, _: Timestamp) -> Result<Vec<u8>, Vec<Conflict>> {
        Ok(stored.to_vec())
    }

    fn generation(&self, _stored: &[u8]) -> Option<Arc<dyn Generation>> {
        Some(Arc::new(Self))
    }

    fn prolong(&self, stored: &[u8], _rule_names: &RuleNames, _now: Timestamp) -> Option<Vec<u8>> {
        (stored != PROLONGED).then(|| PROLONGED.to_vec())
    }
}

impl Generation for Switched {
    fn active(&self, _rule_names: Option<&RuleNames>) -> Option<Side> {
        Some(Side::Current)
    }
}
