//! The primary answers, but stores nothing more.

use std::time::Duration;

use oncegate_testing::{Gateway, Step, Upstream, answer, post, soon};
use tokio::time::sleep;

use super::{deployment, pay, repeat};
use crate::support::{Database, Ensemble};

/// As many answers as `max_waiting` allows.
const ROOM: usize = 20;

pub(super) async fn refused_for_lack_of_space(ensemble: &Ensemble) {
    let database = Database::new().await;
    let (full, free) = (database.database("fill"), database.database("free"));
    only_new_keys_wait(ensemble, &database, full, free).await;
}

pub(super) async fn refused_for_lack_of_rights(ensemble: &Ensemble) {
    let database = Database::new().await;
    let revoked = database.sql("REVOKE INSERT ON oncegate.record FROM oncegate");
    let granted = database.sql("GRANT INSERT ON oncegate.record TO oncegate");
    only_new_keys_wait(ensemble, &database, revoked, granted).await;
}

async fn only_new_keys_wait(
    ensemble: &Ensemble,
    database: &Database,
    refused: impl Future<Output = ()>,
    mended: impl Future<Output = ()>,
) {
    let upstream = Upstream::scripted(|received| {
        // Can't be compressed, so that 20 answers have more than 1 MiB.
        let body: Vec<u8> = (0..3750).flat_map(|_| uuid::Uuid::new_v4().into_bytes()).collect();
        let mut script = answer("201 Created", "", body);
        if received.key() == "held" {
            script.insert(0, Step::Wait);
        }
        script
    });
    let deployment = deployment(ensemble, &upstream, &database.records(&[1, 2], ""));
    let (first, second) = (deployment.gateway().await, deployment.gateway().await);
    refused.await;
    let held = post("held");
    let mut client = first.send(&held).await;
    upstream.received(1).await;
    pay(&first, "paid", 0..ROOM).await;

    // New keys run until the gateway has counted the answers.
    let mut extra = 0;
    while second.ask(&post(&format!("extra-{extra}"))).await.status == 201 {
        extra += 1;
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(status(&second).await, (503, Some("overloaded".into())));
    upstream.go();
    assert_eq!(client.answer_to(&held).await.status, 201);
    repeat(&second, "paid", 0..5).await;

    mended.await;
    let accepted = async {
        while status(&second).await.0 != 201 {
            sleep(Duration::from_millis(100)).await;
        }
    };
    soon("room for new keys", accepted).await;
    repeat(&second, "paid", 5..ROOM).await;
    assert_eq!(upstream.count(), ROOM + extra + 2);
}

/// How the gateway answers to a key that has not run before.
async fn status(gateway: &Gateway) -> (u16, Option<String>) {
    let answer = gateway.ask(&post("new")).await;
    (answer.status, (answer.status != 201).then(|| answer.code()))
}
