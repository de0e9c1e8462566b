//! Ends a session that the pool no longer uses.

use std::{sync::Arc, time::Duration};

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Session;

/// How long the attempts of a lost session may take to abort their calls, to answer their clients
/// and to take their places in the queues again.
const ABORT_GRACE: Duration = Duration::from_secs(5);

/// How long the library may take to end a session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Ends a session once no attempt needs it, or after a while.
pub(super) async fn end(session: Arc<Session>, closing: CancellationToken) {
    let idle = async {
        drop(timeout(ABORT_GRACE, session.idle()).await);
    };
    if closing.run_until_cancelled(idle).await.is_none() {
        drop(timeout(CLOSE_TIMEOUT, session.idle()).await);
    }
    if let Some(mut watcher) = session.client.close() {
        drop(timeout(CLOSE_TIMEOUT, watcher.changed()).await);
    }
}
