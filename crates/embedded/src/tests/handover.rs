//! A ledger goes on only with the file that has its keys.

use std::{assert_matches, fs, sync::Arc, time::Duration};

use oncegate_core::domain::Clock;
use oncegate_ledger::{Ledger, backend::Handover, suite::operator::left_unknown};
use tempfile::TempDir;
use tokio::time::Instant;

use super::harness::START;
use crate::{
    Awaited, Embedded, FORMAT, OpenError, Settings, open_store,
    store::{Store, file::Opener},
};

const HANDOVER: Handover = Handover { format: FORMAT, timeout: Duration::from_secs(40) };

#[tokio::test(start_paused = true)]
async fn a_key_waits_for_the_whole_handover_and_after_that_as_its_route_allows() {
    let folder = TempDir::new().unwrap();
    let settings = Settings::file(folder.path().join("ledger.redb"));
    let _running = Embedded::open(&settings).unwrap();
    let next = Awaited::succeed(settings, HANDOVER).unwrap();
    let wait = Duration::from_secs(10);
    for expected in [HANDOVER.timeout, wait] {
        let asked = Instant::now();
        next.opening(Some(asked + wait)).unwrap().await.unwrap_err();
        assert_eq!(asked.elapsed(), expected);
    }
}

#[tokio::test]
async fn a_successor_refuses_another_format_a_missing_file_and_a_copy() {
    let folder = TempDir::new().unwrap();
    let [path, moved] = ["ledger.redb", "moved"].map(|name| folder.path().join(name));
    let _running = Embedded::open(&Settings::file(&path)).unwrap();
    let refusal = |handover| Awaited::succeed(Settings::file(&path), handover).unwrap_err();

    let newer = Handover { format: FORMAT + 1, ..HANDOVER };
    assert_matches!(refusal(newer), OpenError::Version { .. });
    fs::rename(&path, &moved).unwrap();
    assert_matches!(refusal(HANDOVER), OpenError::Io { .. });
    assert!(!path.exists());
    fs::copy(&moved, &path).unwrap();
    assert_matches!(refusal(HANDOVER), OpenError::Io { .. });
}

#[tokio::test]
async fn an_older_copy_is_refused_when_the_file_is_reopened() {
    let folder = TempDir::new().unwrap();
    let [path, copy] = ["ledger.redb", "copy"].map(|name| folder.path().join(name));
    let ledger = Arc::new(Embedded::open(&Settings::file(&path)).unwrap());
    fs::copy(&path, &copy).unwrap();
    left_unknown(&(Arc::clone(&ledger) as _), 1).await;

    fs::rename(&copy, &path).unwrap();

    assert!(ledger.core.store.reopen().unwrap_err().to_string().contains("replaced"));
}

#[test]
fn a_file_keeps_its_creation_time() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("ledger.redb");
    for now in [START, START.after(Duration::from_hours(1))] {
        let settings = Settings { clock: Clock::manual(now).0, ..Settings::file(&path) };
        let store = open_store(&settings, Opener::file(path.clone())).unwrap();
        assert_eq!(store.created_at, START);
        store.close();
    }
}
