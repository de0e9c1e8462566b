//! A result after which a client stops retrying never comes from a server that lags behind.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{AttemptId, StoredBody, StoredResponse};
use oncegate_ledger::{
    Amendment, Ledger, Operator as _,
    suite::{
        operator::left_unknown,
        requests::{answer, completed, executing, other, owner, request},
    },
};
use tokio::time::sleep;

use super::{at_own_server, losing_sessions};
use crate::{
    ZooKeeper,
    attempt::lock::{self, Lock, Search},
    memory::Fault,
    tests::rig::{Rig, open, paths},
};

const LAG: Duration = Duration::from_millis(300);

struct Gateways {
    rig: Rig,
    /// Its server is the one that will lag.
    behind: Arc<ZooKeeper>,
    current: Arc<dyn Ledger>,
    operator: Arc<ZooKeeper>,
}

// === impl Gateways ===

impl Gateways {
    async fn start() -> Self {
        let rig = Rig::start();
        let operator = open(at_own_server(&rig, 1)).await;
        let behind = open(at_own_server(&rig, 0)).await;
        Self { rig, behind, current: Arc::clone(&operator) as _, operator }
    }

    /// The server of `behind` shows all that has happened so far, and each later change only after [`LAG`].
    async fn fall_behind(&self) {
        sleep(Duration::from_millis(10)).await;
        self.rig.servers.cause(Fault::Lagging { server: 0, by: LAG });
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_was_just_resolved_is_not_reported_as_unknown() {
    let gateways = Gateways::start().await;
    let token = left_unknown(&gateways.current, 1).await;
    gateways.fall_behind().await;
    gateways.operator.resolve(request(1).key, token, answer("by hand")).await.unwrap();

    let retry = gateways.behind.begin(request(1)).await.unwrap();

    assert_eq!(completed(retry).response, answer("by hand"));
}

#[tokio::test(start_paused = true)]
async fn a_session_that_is_lost_before_its_server_has_caught_up_reports_no_unknown_outcome() {
    let gateways = Gateways::start().await;
    let Gateways { rig, behind, current, operator } = &gateways;
    let token = left_unknown(current, 1).await;
    gateways.fall_behind().await;
    operator.resolve(request(1).key, token, answer("by hand")).await.unwrap();

    let retry = losing_sessions(rig, behind, behind.begin(request(1))).await;

    assert_eq!(completed(retry.unwrap()).response, answer("by hand"));
}

#[tokio::test(start_paused = true)]
async fn a_key_that_was_just_freed_is_not_reported_as_reused() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.current, request(1)).await;
    gateways.fall_behind().await;
    hold.release().await.unwrap();

    let corrected = gateways.behind.begin(other(1)).await.unwrap();

    owner(corrected);
}

#[tokio::test(start_paused = true)]
async fn a_response_without_its_body_is_not_replayed_just_after_its_key_was_released() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.current, request(1)).await;
    let token = hold.token();
    hold.commit(StoredResponse { body: StoredBody::Dropped, ..answer("") }).await.unwrap();
    gateways.fall_behind().await;
    let release = Amendment::ReleaseCompleted { is_event: true };
    gateways.operator.amend(request(1).key, token, release).await.unwrap();

    let retry = gateways.behind.begin(request(1)).await.unwrap();

    owner(retry);
}

/// The gateway asks this to find a payment under its other id, and runs it again if there is none.
#[tokio::test(start_paused = true)]
async fn a_key_that_has_just_run_is_found_by_a_look_up() {
    let gateways = Gateways::start().await;
    gateways.fall_behind().await;
    executing(&gateways.current, request(1)).await.commit(answer("paid")).await.unwrap();

    assert!(gateways.behind.may_have(request(1).key).await.unwrap());
}

/// After a lost reply, a request runs if this search finds its lock.
#[tokio::test(start_paused = true)]
async fn a_lock_that_has_just_ended_with_its_session_is_not_found() {
    let gateways = Gateways::start().await;
    left_unknown(&gateways.current, 1).await;
    let session = gateways.behind.core.sessions.any().expect("a session");
    let ours = Lock::enqueue(&session, &paths(1), AttemptId::random(), b"").await.unwrap();
    gateways.fall_behind().await;
    gateways.rig.servers.expire(0);

    let search = lock::find(&ours.guard, &paths(1)).await;

    assert_eq!(search, Search::SessionLost);
}
