//! Wrong wall clocks, with libfaketime.

use std::path::Path;

use oncegate_testing::faketime_library;
use tempfile::{NamedTempFile, TempDir};

use super::Which;

/// The time of day for processes that start with it. Their monotonic clocks stay right, and so do
/// timers, leases and session timeouts.
#[derive(Debug)]
pub(crate) struct WallClock {
    offset: NamedTempFile,
}

/// One such clock for each of three servers. All are right at first.
#[derive(Debug)]
pub(crate) struct ServerClocks {
    offsets: TempDir,
}

fn environment(offset: &Path) -> Vec<(&'static str, String)> {
    let path = |path: &Path| path.to_str().unwrap().to_owned();
    vec![
        ("LD_PRELOAD", path(&faketime_library())),
        ("FAKETIME_TIMESTAMP_FILE", path(offset)),
        ("FAKETIME_CACHE_DURATION", "1".into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        // Without it, the timed waits of a JVM return at once.
        ("FAKETIME_FORCE_MONOTONIC_FIX", "0".into()),
    ]
}

// === impl WallClock ===

impl WallClock {
    /// Differs from the machine's clock by this much, for example `-25h`.
    pub(crate) fn off_by(offset: &str) -> Self {
        let clock = Self { offset: NamedTempFile::new().unwrap() };
        clock.step(offset);
        clock
    }

    /// Changes the difference to the machine's clock, within a second.
    pub(crate) fn step(&self, offset: &str) {
        std::fs::write(self.offset.path(), offset).unwrap();
    }

    pub(crate) fn environment(&self) -> Vec<(&'static str, String)> {
        environment(self.offset.path())
    }
}

// === impl ServerClocks ===

impl ServerClocks {
    pub(crate) fn new() -> Self {
        let clocks = Self { offsets: TempDir::new().unwrap() };
        clocks.step(|_| "+0");
        clocks
    }

    /// Gives each server its difference to the machine's clock, within a second.
    pub(crate) fn step(&self, offset: impl Fn(Which) -> &'static str) {
        for number in 1..=3 {
            let file = self.offsets.path().join(number.to_string());
            std::fs::write(file, offset(Which::Number(number))).unwrap();
        }
    }

    pub(crate) fn environment(&self) -> Vec<(&'static str, String)> {
        environment(&self.offsets.path().join("%N"))
    }
}
