//! Nodes in the queue for a key's lock that keep an operator out.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{AttemptId, Cause, Secret};
use oncegate_ledger::{
    DecideError, EndError, Ledger, Operator,
    suite::requests::{begin, executing, owner, request},
};
use tokio::time::timeout;
use zookeeper_client::{Acl, AuthId, Client, CreateMode, Permission};

use super::harness::{new_root, open, poll_interval, servers, settings};
use crate::{Auth, ZooKeeper};

/// The digest of `owner:of-key`.
const OWNER: &str = "owner:kP56JbzlMEj5gEvoOVTyyo/jOOg=";

/// Everybody may change the key's queue from now on, but only its owner may read it.
async fn hide(key: &str) {
    let rights = [
        Acl::new(Permission::CREATE | Permission::DELETE, AuthId::anyone()),
        Acl::new(Permission::ALL, AuthId::new("digest", OWNER)),
    ];
    let client = Client::connect(&servers().join(",")).await.unwrap();
    client.set_acl(key, &rights, None).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_gateway_that_may_not_read_a_key_anymore_does_not_keep_the_operator_out() {
    let root = new_root();
    let ledger = open(&root).await;
    let mut settings = settings(&root);
    let credentials = Secret::new(*b"owner:of-key");
    settings.ensemble.auth = vec![Auth { scheme: "digest".to_owned(), credentials }];
    let operator = ZooKeeper::open(settings).await.unwrap();
    let key = request(1).key;
    let first: Arc<dyn Ledger> = Arc::clone(&ledger) as _;
    let hold = owner(begin(&first, request(1)).await);
    let token = hold.token();
    hide(&ledger.core.layout.key(&key).node).await;
    drop(ledger.core.sessions.usable(&key).expect("a session").client.close());
    hold.lost().await;
    // From now on, the gateway tries to free the key.
    assert_eq!(hold.release().await.unwrap_err(), EndError::LockLost);

    let released = async {
        while let Err(error) = operator.release(key, token).await {
            assert!(matches!(error, DecideError::InProgress), "{error}");
            poll_interval().await;
        }
    };
    timeout(Duration::from_secs(40), released).await.expect("the operator can decide");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn an_operator_learns_that_an_unknown_key_is_unavailable_and_not_in_progress() {
    let root = new_root();
    let ledger = open(&root).await;
    let mut settings = settings(&root);
    settings.timeout = Duration::from_secs(3);
    let operator = ZooKeeper::open(settings).await.unwrap();
    let key = request(1).key;
    let first: Arc<dyn Ledger> = Arc::clone(&ledger) as _;
    let hold = executing(&first, request(1)).await;
    let token = hold.token();
    hold.abandon(Cause::Interrupted).await.unwrap();
    // Somebody else in the queue does not finish.
    let session = ledger.core.sessions.usable(&key).expect("a session");
    let prefix = ledger.core.layout.key(&key).lock_prefix(AttemptId::random());
    session.client.create(&prefix, b"", CreateMode::EphemeralSequential).await.unwrap();

    let refused = operator.release(key, token).await.unwrap_err();

    assert!(matches!(refused, DecideError::Ledger(_)), "{refused}");
}
