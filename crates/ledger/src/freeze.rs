//! Notices that the process was frozen.
//!
//! After a freeze, each timeout has passed, so servers that were never given their time look silent. A check
//! that draws conclusions from a silent server must then start again.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// How late a timer is if the process was frozen.
const MIN_FREEZE: Duration = Duration::from_secs(1);

/// Returns once the process has been frozen.
pub async fn frozen() {
    loop {
        let started = Instant::now();
        sleep(MIN_FREEZE / 10).await;
        if started.elapsed() > MIN_FREEZE {
            return;
        }
    }
}
