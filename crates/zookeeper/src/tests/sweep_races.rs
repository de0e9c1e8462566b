//! The sweeper deletes only what has expired, whatever happens between its look at a key and its lock.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    Ledger,
    lifecycle::expiry::GRACE,
    suite::{
        operator::left_unknown,
        requests::{COMPLETED, UNKNOWN, answer, begin, completed, executing, request, unknown},
    },
};
use tokio::{
    join,
    time::{sleep, timeout},
};
use zookeeper_client::Error;

use super::{
    harness::resign,
    rig::{Rig, open, paths},
};
use crate::{
    ZooKeeper,
    memory::traps::{Mishap, Verb},
    session::request_error::RequestError,
    sweep::{self, Pass},
};

/// One gateway on host 0, which sweeps when the test says so.
struct Scene {
    rig: Rig,
    sweeper: Arc<ZooKeeper>,
    /// The gateway on host 1, which gets the requests.
    ledger: Arc<dyn Ledger>,
    /// The same as `ledger`.
    other: Arc<ZooKeeper>,
}

// === impl Scene ===

impl Scene {
    /// The response of key 1 is due.
    async fn start() -> Self {
        let rig = Rig::start();
        let (sweeper, other) = (open(rig.settings(0)).await, open(rig.settings(1)).await);
        resign(&sweeper).await;
        resign(&other).await;
        let scene = Self { rig, sweeper, ledger: Arc::clone(&other) as _, other };
        scene.pay("old").await;
        scene.skip(COMPLETED + 2 * GRACE).await;
        scene
    }

    async fn pay(&self, response: &'static str) {
        executing(&self.ledger, request(1)).await.commit(answer(response)).await.unwrap();
    }

    async fn skip(&self, duration: Duration) {
        // Servers stamp in milliseconds, so nothing may be written in the one where time is skipped.
        sleep(Duration::from_millis(2)).await;
        self.sweeper.core.time().pass(duration);
        self.other.core.time().pass(duration);
        sleep(Duration::from_millis(2)).await;
    }

    async fn sweep(&self) -> Result<Pass, RequestError> {
        let session = self.sweeper.core.sessions.any().expect("a session");
        sweep::pass(&self.sweeper.core, &session).await
    }

    /// Sweeps, and runs `meanwhile` just before the sweeper joins the key's queue.
    async fn sweep_after<T>(&self, meanwhile: impl Future<Output = T>) -> T {
        let trap =
            self.rig.servers.trap(0, Mishap::HoldRequest, |it| it.has(Verb::Create, "-lock-"));
        let (swept, result) = join!(self.sweep(), async {
            timeout(Duration::from_secs(5), trap.sprung()).await.expect("the key is swept");
            let result = meanwhile.await;
            drop(trap);
            result
        });
        swept.unwrap();
        result
    }

    /// How many nodes key 1 has, with its record.
    fn children(&self) -> i32 {
        self.rig.servers.node(&paths(1).node).map_or(0, |(_, stat)| stat.num_children)
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_runs_again_just_before_the_sweeper_locks_it_keeps_its_new_response() {
    let scene = Scene::start().await;

    scene.sweep_after(scene.pay("new")).await;

    assert_eq!(completed(begin(&scene.ledger, request(1)).await).response, answer("new"));
    assert_eq!(scene.children(), 1, "no lock is left");
}

#[tokio::test(start_paused = true)]
async fn a_key_that_becomes_unknown_just_before_the_sweeper_locks_it_stays_unknown() {
    let scene = Scene::start().await;

    let token = scene.sweep_after(left_unknown(&scene.ledger, 1)).await;

    assert_eq!(unknown(begin(&scene.ledger, request(1)).await).token, token);
}

/// By its age alone, the intent has expired. Only the queue shows that its attempt goes on.
#[tokio::test(start_paused = true)]
async fn a_key_that_begins_just_before_the_sweeper_locks_it_stays_however_long_it_runs() {
    let scene = Scene::start().await;
    let run_for_long = async {
        let hold = executing(&scene.ledger, request(1)).await;
        scene.skip(UNKNOWN + 2 * GRACE).await;
        hold
    };

    let hold = scene.sweep_after(run_for_long).await;

    hold.commit(answer("new")).await.unwrap();
    assert_eq!(completed(begin(&scene.ledger, request(1)).await).response, answer("new"));
}

#[tokio::test(start_paused = true)]
async fn a_sweep_whose_deletion_is_refused_twice_leaves_no_lock() {
    let scene = Scene::start().await;
    let busy = || {
        let mishap = Mishap::Refuse(Error::Throttled);
        scene.rig.servers.trap(0, mishap, |it| it.has(Verb::Delete, "-lock-"))
    };
    let _traps = [busy(), busy()];

    scene.sweep().await.unwrap_err();

    assert_eq!(scene.children(), 1, "only the record is left");
    assert_eq!(scene.sweep().await.unwrap().deleted, 1);
}
