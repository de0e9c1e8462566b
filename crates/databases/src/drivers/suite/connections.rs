//! Several connections to one place, also at the same time.

use std::{
    future::ready,
    sync::{Arc, Mutex},
};

use tokio::task::JoinSet;

use super::{Client, bytes, delete, put};
use crate::store::{Applied, Batch, ChangeResult, Driver, Expect};

const CONNECTIONS: usize = 6;

/// How many batches each connection sends in a race.
const ROUNDS: usize = 60;

/// What the connections of a race know about a key.
#[derive(Clone, Copy, Default)]
struct Key {
    is_owned: bool,
    version: u64,
}

pub(crate) async fn all_connections_see_one_server_and_its_rows(driver: &dyn Driver) {
    let (mut one, mut other) = (Client::new(driver).await, Client::new(driver).await);
    let before = one.store.status().await.unwrap();
    assert_ne!(before.server, "");
    assert_ne!(before.release, "");
    assert_eq!(before.unsafe_settings, [""; 0]);
    assert!(driver.servers().contains(&before.address), "{before:?}");
    let row = one.insert("a", 1, "value").await;
    for _ in 0..=driver.servers().len() {
        assert_eq!(other.row("a").await.as_ref(), Some(&row));
        let status = other.store.status().await.unwrap();
        assert_eq!((&status.server, &status.lineage), (&before.server, &before.lineage));
        assert!(status.size > 0);
        other.store.leave();
    }
}

pub(crate) async fn preparing_again_keeps_the_rows(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let row = client.insert("a", 1, "value").await;
    assert_eq!(tokio::join!(driver.prepare(), driver.prepare()), (Ok(()), Ok(())));
    driver.repair().await.unwrap();
    assert_eq!(client.row("a").await.as_ref(), Some(&row));
    let next = client.write(put("a", Expect::of(Some(&row)), 1, "next")).await.unwrap();
    assert!(next.version > row.version);
}

pub(crate) async fn a_cancelled_call_does_not_answer_the_next(driver: &dyn Driver) {
    let mut client = Client::new(driver).await;
    let row = client.insert("kept", 1, "value").await;
    for (name, leaves) in [("a", false), ("b", true)] {
        let batch = client.batch(vec![put(name, Expect::Absent, 1, "cancelled")]);
        tokio::select! {
            biased;
            _ = client.store.apply(&batch) => {}
            () = ready(()) => {}
        }
        if leaves {
            client.store.leave();
        }
        let outcome = client.change(put("kept", Expect::Absent, 1, "other")).await;
        assert_eq!(outcome, ChangeResult::Found(Some(row.clone())));
    }
}

/// Each connection inserts all keys, and deletes those that it got.
pub(crate) async fn six_connections_never_own_a_key_together(driver: &dyn Driver) {
    let keys = Arc::new(Mutex::new([Key::default(); 4]));
    let mut racers = JoinSet::new();
    for racer in 0..CONNECTIONS {
        let (mut client, keys) = (Client::new(driver).await, Arc::clone(&keys));
        // Opposite orders would deadlock with locks that wait.
        let names: [u8; 4] = if racer % 2 == 0 { [0, 1, 2, 3] } else { [3, 2, 1, 0] };
        racers.spawn(async move {
            let mut owned = 0;
            for _ in 0..ROUNDS {
                let inserts = names.map(|name| put([name], Expect::Absent, -1, "intent"));
                let outcomes = client.try_apply(inserts.to_vec()).await.unwrap();
                let won = names.into_iter().zip(outcomes).filter_map(|(name, outcome)| {
                    let ChangeResult::Done(version) = outcome else { return None };
                    let key = &mut keys.lock().unwrap()[usize::from(name)];
                    assert!(!key.is_owned, "key {name} has two owners");
                    assert!(version > key.version, "{version} after {}", key.version);
                    *key = Key { is_owned: true, version };
                    Some((name, version))
                });
                for (name, version) in won.collect::<Vec<_>>() {
                    owned += 1;
                    keys.lock().unwrap()[usize::from(name)].is_owned = false;
                    release(&mut client, name, version).await;
                }
            }
            owned
        });
    }
    let owned: usize = racers.join_all().await.into_iter().sum();
    assert!(owned > 4, "no key had a second owner");
}

async fn release(client: &mut Client, name: u8, version: u64) {
    loop {
        match client.change(delete([name], Expect::Version { version, rank: -1 })).await {
            ChangeResult::Done(_) => return,
            ChangeResult::Busy => {}
            ChangeResult::Found(row) => panic!("key {name} was taken from its owner: {row:?}"),
        }
    }
}

/// Each connection raises a counter, which only the guard protects.
pub(crate) async fn six_connections_never_pass_one_guard_together(driver: &dyn Driver) {
    let mut racers = JoinSet::new();
    for _ in 0..CONNECTIONS {
        let mut client = Client::new(driver).await;
        racers.spawn(async move {
            let (mut seen, mut written) = (None::<usize>, Vec::new());
            for _ in 0..ROUNDS {
                let next = seen.map_or(0, |seen| seen + 1);
                let raise = put("counter", Expect::Any { rank: 0 }, 0, next.to_be_bytes());
                let guards = vec![(bytes("counter"), seen.map(|it| bytes(it.to_be_bytes())))];
                let batch = Batch { guards, ..client.batch(vec![raise]) };
                match client.store.apply(&batch).await.unwrap() {
                    Applied::Yes(outcomes) => {
                        assert!(matches!(outcomes[..], [ChangeResult::Done(_)]), "{outcomes:?}");
                        written.push(next);
                        seen = Some(next);
                    }
                    Applied::Refused { guards, .. } => {
                        let value = guards[0].as_deref();
                        seen = value.map(|it| usize::from_be_bytes(it.try_into().unwrap()));
                    }
                }
            }
            written
        });
    }
    let mut written = racers.join_all().await.concat();
    written.sort_unstable();
    assert_ne!(written, [0; 0]);
    assert_eq!(written, (0..written.len()).collect::<Vec<_>>());
}
