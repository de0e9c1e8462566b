//! What has really happened to the sessions and the keys, so that a test can judge the gateways.

use std::time::Duration;

use zookeeper_client::MultiWriteResult;

use super::network::Millis;

/// Its times count from the start of the servers.
#[derive(Clone, Debug, Default)]
pub struct Story {
    pub host: usize,
    pub opened_at: Duration,
    /// When each heartbeat or transaction was sent, and when its successful reply arrived.
    pub writes: Vec<(Duration, Duration)>,
    /// The newest of those.
    pub newest_zxid: i64,
    /// When each reply to a write or to a read of the witness arrived. What is sent at such a moment may have
    /// waited for it.
    pub replies: Vec<Duration>,
    /// When each of its connections has ended.
    pub disconnections: Vec<Duration>,
    /// When the client asked for its end. `None` if it had expired before.
    pub closed_at: Option<Duration>,
    pub ended_at: Option<Duration>,
    /// When a leader first refused to resume it. One without a quorum does that before the end is committed.
    pub refused_at: Option<Duration>,
    /// An end that a restore has taken back.
    pub undone_end: Option<Duration>,
}

// === impl Story ===

impl Story {
    pub(super) fn new(host: usize, now: Millis) -> Self {
        Self { host, opened_at: Duration::from_millis(now), ..Self::default() }
    }

    pub(super) fn acknowledged(&mut self, times: (Millis, Millis), results: &[MultiWriteResult]) {
        self.replies.push(Duration::from_millis(times.1));
        // Each heartbeat and transaction ends with a write of the witness.
        if let [_, .., MultiWriteResult::SetData { stat }] = results {
            self.writes.push((Duration::from_millis(times.0), Duration::from_millis(times.1)));
            self.newest_zxid = stat.mzxid;
        }
    }

    pub(super) fn disconnected(&mut self, now: Millis) {
        self.disconnections.push(Duration::from_millis(now));
    }
}
