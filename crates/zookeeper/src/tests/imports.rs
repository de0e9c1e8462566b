//! A move into another ledger changes nothing about a key, on servers in memory.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    Ledger, Operator as _,
    suite::{
        operator::left_unknown,
        requests::{answer, executing, request},
    },
    transfer::{LargeBodies, export, import},
};
use tokio::time::sleep;

use super::rig::{Rig, open};
use crate::init;

/// The stat of an imported node only shows when it was copied.
#[tokio::test(start_paused = true)]
async fn imported_keys_keep_their_tokens_and_their_times() {
    let rig = Rig::start();
    let (source, mut target) = (rig.settings(0), rig.settings(1));
    target.ensemble.root = "/target".to_owned();
    let old = open(source.clone()).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&old) as _;
    executing(&ledger, request(1)).await.commit(answer("paid")).await.unwrap();
    left_unknown(&ledger, 2).await;
    let mut entries = Vec::new();
    for key in 1..=2 {
        entries.push(old.show(request(key).key).await.unwrap().expect("the key is stored"));
    }
    ledger.close().await;
    sleep(Duration::from_mins(1)).await;

    let (id, mut file) = (init(&target, true).await.unwrap(), Vec::new());
    export((&source, &source.key_rules), id, &mut file, |_| {}).await.unwrap();
    let now = rig.clock.wall();
    import((&target, &target.key_rules), &file[..], LargeBodies::Refuse, now, |_| {})
        .await
        .unwrap();

    let new = open(target).await;
    for entry in entries {
        assert_eq!(new.show(entry.key).await.unwrap(), Some(entry));
    }
}
