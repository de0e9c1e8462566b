//! A move into another ledger changes nothing about a key, on servers in memory.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    Ledger, Operator as _,
    suite::{
        operator::left_unknown,
        requests::{COMPLETED, answer, executing, request, takeover},
    },
    transfer::{LargeBodies, export, import},
};
use tokio::{join, time::sleep};

use super::rig::{Rig, open};
use crate::{
    Settings, ZooKeeper, init,
    memory::traps::{Mishap, Verb},
};

/// Moves the keys of `source` into a new ledger, and starts a gateway for that on host 1.
async fn move_ledger(rig: &Rig, source: &Settings) -> Arc<ZooKeeper> {
    let mut target = rig.settings(1);
    target.ensemble.root = "/target".to_owned();
    let (id, mut file) = (init(&target, true).await.unwrap(), Vec::new());
    export((source, &source.key_rules), id, &mut file, |_| {}).await.unwrap();
    let now = rig.clock.wall();
    import((&target, &target.key_rules), &file[..], LargeBodies::Refuse, now, |_| {})
        .await
        .unwrap();
    open(target).await
}

/// The stat of an imported node only shows when it was copied.
#[tokio::test(start_paused = true)]
async fn imported_keys_keep_their_tokens_and_their_times() {
    let rig = Rig::start();
    let source = rig.settings(0);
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

    let new = move_ledger(&rig, &source).await;

    for entry in entries {
        assert_eq!(new.show(entry.key).await.unwrap(), Some(entry));
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_response_of_an_imported_key_is_kept_from_the_time_of_its_write() {
    let rig = Rig::start();
    let source = rig.settings(0);
    let old: Arc<dyn Ledger> = open(source.clone()).await;
    left_unknown(&old, 1).await;
    old.close().await;
    sleep(Duration::from_mins(1)).await;
    let new = move_ledger(&rig, &source).await;
    let resend = executing(&(Arc::clone(&new) as _), takeover(1, 2)).await;
    let write = rig.servers.trap(1, Mishap::HoldRequest, |it| it.has(Verb::Set, "/record"));

    let (ended, written_at) = join!(resend.commit(answer("paid")), async {
        sleep(Duration::from_secs(1)).await;
        drop(write);
        rig.clock.wall()
    });

    ended.unwrap();
    let entry = new.show(request(1).key).await.unwrap().expect("the key is stored");
    assert!(entry.expires_at >= Some(written_at.after(COMPLETED)), "{entry:?}");
}
