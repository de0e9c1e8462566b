//! A move into another ledger changes nothing about a key, on servers in memory.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    Counts, Day, Ledger, Operator as _,
    suite::{
        operator::left_unknown,
        requests::{COMPLETED, answer, begin, completed, executing, request, takeover},
    },
    transfer::{Item, LargeBodies, MoveError, Transfer as _, export, import},
};
use tokio::{join, time::sleep};
use uuid::Uuid;
use zookeeper_client::Error;

use super::rig::{Rig, open};
use crate::{
    Settings, ZooKeeper, init,
    memory::traps::{Mishap, Operations, Verb},
};

/// Creates a ledger that waits for an import from host 1.
async fn new_target(rig: &Rig) -> (Settings, Uuid) {
    let mut target = rig.settings(1);
    target.ensemble.root = "/target".to_owned();
    let id = init(&target, true).await.unwrap();
    (target, id)
}

async fn move_keys(
    rig: &Rig,
    source: &Settings,
    target: &Settings,
    id: Uuid,
) -> Result<(), MoveError> {
    let mut file = Vec::new();
    export((source, &source.key_rules), id, &mut file, |_| {}).await?;
    let now = rig.clock.wall();
    import((target, &target.key_rules), &file[..], LargeBodies::Refuse, now, |_| {}).await.map(drop)
}

/// Moves the keys of `source` into a new ledger, and starts a gateway for that on host 1.
async fn move_ledger(rig: &Rig, source: &Settings) -> Arc<ZooKeeper> {
    let (target, id) = new_target(rig).await;
    move_keys(rig, source, &target, id).await.unwrap();
    open(target).await
}

/// Whether a request only reads a shard without keys. A move has hundreds of these.
fn is_about_empty_shard(request: &Operations<'_>) -> bool {
    let is_touched = |shard: usize| request.touch(&format!("/{shard:02x}"));
    !request.touch("/record") && (3..256).any(is_touched)
}

/// Moves two keys, while the request after `spared` others meets `mishap`. Returns whether there was one.
async fn move_with_mishap(spared: usize, mishap: &Mishap) -> bool {
    let rig = Rig::start();
    let old: Arc<dyn Ledger> = open(rig.settings(0)).await;
    executing(&old, request(1)).await.commit(answer("paid")).await.unwrap();
    left_unknown(&old, 2).await;
    old.close().await;
    let (target, id) = new_target(&rig).await;
    // Both commands run on the same host, so that one trap sees all requests.
    let (source, mut seen) = (rig.settings(1), 0);
    let trap = rig.servers.trap(1, mishap.clone(), move |request| {
        seen += usize::from(request.touch("/") && !is_about_empty_shard(request));
        seen > spared
    });

    let moved = move_keys(&rig, &source, &target, id).await;

    assert!(moved.is_ok(), "{mishap:?} after {spared} requests: {moved:?}");
    let is_caught = trap.caught() > 0;
    drop(trap);
    let new = open(target).await;
    assert_eq!(new.unsettled().await.unwrap(), [request(2).key]);
    let replay = completed(begin(&(new as _), request(1)).await);
    assert_eq!(replay.response, answer("paid"));
    is_caught
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_move_succeeds_whichever_request_fails() {
    for mishap in [Mishap::Refuse(Error::Throttled), Mishap::LoseRequest, Mishap::LoseReply] {
        let mut spared = 0;
        while move_with_mishap(spared, &mishap).await {
            spared += 1;
        }
        assert!(spared > 20, "the trap catches only {spared} requests");
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_goes_on_after_a_failed_write_unless_another_has_taken_over() {
    for mishap in [Mishap::Refuse(Error::Throttled), Mishap::LoseRequest, Mishap::LoseReply] {
        let rig = Rig::start();
        let (target, id) = new_target(&rig).await;
        let counts = |gateway: &str| {
            let (day, gateway) = (Day::at_start_of("2026-12-17-").unwrap(), gateway.to_owned());
            vec![Item::Counts { day, gateway, counts: Counts::default() }]
        };
        let is_write = |request: &Operations<'_>| request.has(Verb::Create, "/2026-12-17-");
        let mut first = target.import(id).await.unwrap();
        let trap = rig.servers.trap(1, mishap.clone(), is_write);
        first.write(counts("one")).await.unwrap();
        assert_eq!(trap.caught(), 1);

        // Its start leaves the root with the version that the next write of the first would give it.
        let delay =
            rig.servers.trap(1, Mishap::HoldRequest, |it| it.has(Verb::Delete, "/2026-12-17-"));
        let second = target.import(id);
        let late_write = async {
            delay.sprung().await;
            let _trap = rig.servers.trap(1, mishap.clone(), is_write);
            let written = first.write(counts("two")).await;
            drop(delay);
            written
        };
        let (second, written) = join!(second, late_write);

        assert!(written.unwrap_err().to_string().contains("taken over"), "{mishap:?}");
        second.unwrap().write(counts("one")).await.unwrap();
    }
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
