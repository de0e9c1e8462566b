//! What `examine` reports about a file. It never changes the file.

use std::path::Path;

use oncegate_core::domain::Clock;
use oncegate_ledger::{Finding, Ledger, Severity};
use tempfile::TempDir;

use super::harness::{START, settings};
use crate::{Durability, Embedded, Settings, examine};

fn of(path: &Path) -> Settings {
    settings(&Clock::manual(START).0, Durability::Fsync { path: path.to_owned() })
}

/// Returns the only finding, and checks that the disk did not change.
#[track_caller]
fn examined(path: &Path) -> Finding {
    let before = std::fs::read(path).ok();
    let [finding] = examine(&of(path)).try_into().unwrap();
    assert_eq!(std::fs::read(path).ok(), before);
    finding
}

#[tokio::test]
async fn examine_reports_what_a_start_would_find() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("ledger.redb");
    let missing = examined(&path);
    assert!(missing.detail.contains("is missing or empty"), "{missing:?}");

    std::fs::write(&path, "").unwrap();
    assert_eq!(examined(&path).detail, missing.detail);

    let ledger = Embedded::open(&of(&path)).unwrap();
    let held = examined(&path);
    assert!(held.detail.contains("in use by a running process"), "{held:?}");
    // Like after a crash.
    let killed = folder.path().join("killed.redb");
    std::fs::copy(&path, &killed).unwrap();
    ledger.close().await;

    let closed = examined(&path);
    assert!(closed.detail.contains("can be opened"), "{closed:?}");
    assert_eq!(missing.severity, Severity::Fail);
    assert!([held, closed].iter().all(|finding| finding.severity == Severity::Ok));
    let killed = examined(&killed);
    assert_eq!(killed.severity, Severity::Warn);
    assert!(killed.detail.contains("not closed cleanly"), "{killed:?}");
}

#[test]
fn a_file_that_the_gateway_would_refuse_is_a_failure() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("ledger.redb");
    std::fs::write(&path, "a diary").unwrap();
    let nowhere = folder.path().join("no/ledger.redb");
    for path in [&path, &nowhere, &folder.path().to_owned()] {
        let finding = examined(path);
        assert_eq!(finding.severity, Severity::Fail, "{finding:?}");
        assert!(finding.detail.contains(&path.display().to_string()), "{finding:?}");
    }
}

#[test]
fn a_ledger_in_memory_is_a_warning() {
    let settings = settings(&Clock::manual(START).0, Durability::Memory);
    assert_eq!(examine(&settings)[0].severity, Severity::Warn);
}
