//! Shadow mode, the rehearsal, and the switch to protection.

mod readiness;
mod rehearse;
mod watch;
mod watch_costs;
mod watch_log;
mod watch_overlaps;
mod watch_retries;

use std::time::Duration;

use oncegate_testing::{Gateway, ask, get, soon};

/// Waits until `oncegate report` has these counts of the route.
pub(crate) async fn counted(gateway: &Gateway, wanted: &[(&str, u64)]) {
    let request = get("/api/v1/report").without("Host").header("Host", "localhost");
    let reached = async {
        loop {
            let report = ask(gateway.admin, &request).await.json();
            let counts = &report["routes"]["charges"];
            if wanted.iter().all(|(member, count)| counts[member] == *count) {
                return;
            }
            // Leaves the processor to the gateway.
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    soon(&format!("{wanted:?} in the report"), reached).await;
}
