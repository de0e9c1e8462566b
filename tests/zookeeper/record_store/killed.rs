//! The gateway that moves answers is killed, and another one takes over.

use oncegate_testing::Upstream;
use tokio::join;

use super::{deployment, moved, pay, repeat};
use crate::support::{Database, Ensemble, Fate, Kind, Link};

/// The last thing that the killed gateway has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Has sent copies, which are committed after its end.
    SendCopies,
    /// Has copied answers.
    Copy,
    /// Has checked the copies. Its transaction reaches no ZooKeeper server.
    Check,
    /// Has deleted the answers from ZooKeeper, without knowing it.
    Delete,
}

pub(super) async fn movers_lose_and_repeat_nothing(ensemble: &Ensemble) {
    join!(
        killed_after(Step::SendCopies, ensemble),
        killed_after(Step::Copy, ensemble),
        killed_after(Step::Check, ensemble),
        killed_after(Step::Delete, ensemble),
    );
}

async fn killed_after(step: Step, ensemble: &Ensemble) {
    let (database, upstream) = (Database::new().await, Upstream::start());
    let deployment = deployment(ensemble, &upstream, &database.records(&[1, 2], ""));
    let link = Link::to(&deployment.ensemble).await;
    // Alone, so that it is elected again if a busy machine ends its session.
    let mover = deployment.gateway_via(&link).await;
    let owner = database.connect().await;
    match step {
        Step::SendCopies => {
            owner.batch_execute("BEGIN; LOCK TABLE oncegate.mark IN SHARE MODE").await.unwrap();
        }
        Step::Copy => {}
        Step::Check => link.next(Kind::Depart, Fate::RequestHeld),
        Step::Delete => link.next(Kind::Depart, Fate::ReplyHeld),
    }
    pay(&mover, "paid", 0..4).await;
    match step {
        Step::SendCopies => {
            let waits = "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted \
                         AND relation = 'oncegate.mark'::regclass)";
            database.until(waits).await;
        }
        Step::Copy => {
            database.until("SELECT count(*) = 4 FROM oncegate.record WHERE length(key) = 32").await;
        }
        Step::Check | Step::Delete => link.holds().await,
    }
    mover.kill();
    drop(owner);
    let other = deployment.gateway().await;
    database.until("SELECT count(*) = 4 FROM oncegate.record WHERE length(key) = 32").await;

    repeat(&other, "paid", 0..2).await;
    pay(&other, "later", 0..1).await;
    moved(&[&other], if step == Step::Delete { 1 } else { 5 }).await;
    repeat(&other, "paid", 2..4).await;
    assert_eq!(upstream.count(), 5, "{step:?}");
}
