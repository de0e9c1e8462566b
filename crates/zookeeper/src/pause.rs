//! Random pauses, so that many gateways do not retry at the same moment.

use std::time::Duration;

use oncegate_core::domain::jitter;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// The pauses between the tries of one piece of work. They grow from `first` to `longest`, and in between each is
/// at most a quarter of all those before it. So the work goes on soon after brief trouble, and servers that refuse
/// it for long get few requests.
#[derive(Debug)]
pub(crate) struct Pauses {
    first: Duration,
    longest: Duration,
    total: Duration,
    /// Once this is cancelled, all pauses are as short as the first.
    closing: Option<CancellationToken>,
}

const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// How long to wait after this many failures in a row. Doubles each time, and half of it is
/// random.
pub(super) fn backoff(failures: u32) -> Duration {
    let max = MIN_BACKOFF.saturating_mul(1 << failures.min(10)).min(MAX_BACKOFF);
    max / 2 + jitter(max / 2)
}

// === impl Pauses ===

impl Pauses {
    pub(crate) fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, total: Duration::ZERO, closing: None }
    }

    /// For work that a closing ledger waits for. A long pause would delay the stop, or outlast it and leave the
    /// work undone. So `closing` ends the current pause, and keeps the later ones short.
    pub(crate) fn short_after(self, closing: &CancellationToken) -> Self {
        Self { closing: Some(closing.clone()), ..self }
    }

    /// Waits for the next pause, of which half is random.
    pub(crate) async fn wait(&mut self) {
        let is_closing = self.closing.as_ref().is_some_and(CancellationToken::is_cancelled);
        let longest = if is_closing { self.first } else { self.longest };
        let max = (self.total / 4).clamp(self.first, longest);
        let pause = max / 2 + jitter(max / 2);
        self.total += pause;
        match &self.closing {
            Some(closing) if !is_closing => {
                closing.run_until_cancelled(sleep(pause)).await;
            }
            Some(_) | None => sleep(pause).await,
        }
    }

    /// The same, but `end` cuts the pause short.
    pub(crate) async fn wait_unless(&mut self, end: &CancellationToken) {
        end.run_until_cancelled(self.wait()).await;
    }

    /// Repeats `request` while its error `may_pass`, for up to `patience` after its first failure.
    pub(crate) async fn repeat<T, E, F>(
        mut self,
        patience: Duration,
        may_pass: impl Fn(&E) -> bool,
        mut request: impl FnMut() -> F,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let mut failed_at = None;
        loop {
            match request().await {
                Err(error)
                    if may_pass(&error)
                        && failed_at.get_or_insert_with(Instant::now).elapsed() < patience => {}
                reply => return reply,
            }
            self.wait().await;
        }
    }
}
