//! Keeps the lease of a session, until it is over.

use std::{sync::Arc, time::Duration};

use oncegate_core::telemetry::ensemble::SessionMetrics;
use tokio::time::{sleep, timeout};

use super::{
    Session,
    request_error::{RequestError, ServerError},
};

const TARGET: &str = "oncegate::ledger::zookeeper::session::heartbeats";

/// How often to check the lease. Timers alone do not count the time of a suspended machine.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Between two heartbeats if the first one failed.
const HEARTBEAT_RETRY: Duration = Duration::from_millis(100);

/// Sends heartbeats until one shows that the session has ended.
pub(super) async fn beat(session: &Arc<Session>) {
    loop {
        // In a task of its own: a reply renews the lease even if it comes after the next heartbeat.
        let beating = Arc::clone(session);
        let beating = tokio::spawn(async move { beating.beat().await });
        let Ok(Ok(reply)) = timeout(session.terms.heartbeat(), beating).await else { continue };
        match reply {
            Ok(()) => {
                tokio::select! {
                    () = sleep(session.terms.heartbeat()) => {}
                    () = session.heartbeat_wanted() => {}
                }
            }
            // Its node is gone, and so is the session.
            Err(RequestError::Refused { error: ServerError::NoNode, .. }) => return,
            Err(error) => {
                tracing::debug!(
                    target: TARGET,
                    slot = session.slot,
                    fault = %error,
                    "heartbeat failed"
                );
                sleep(HEARTBEAT_RETRY).await;
            }
        }
    }
}

/// Resolves when the lease is over.
pub(super) async fn lapsed(session: &Session, metrics: &SessionMetrics) {
    loop {
        let left = session.lease_left();
        metrics.lease(left);
        if left.is_zero() {
            return;
        }
        sleep(left.min(LEASE_CHECK_INTERVAL)).await;
    }
}
