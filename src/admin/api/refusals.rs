//! Logs refused logins, at a limited rate.

use std::{net::SocketAddr, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::super::problem::Problem;

/// Anyone who reaches the address can cause a refusal, so most are only counted.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<Counted>);

#[derive(Debug, Default)]
struct Counted {
    logged_at: Option<Instant>,
    skipped: u64,
}

const MIN_INTERVAL: Duration = Duration::from_secs(1);

// === impl Refusals ===

impl Refusals {
    /// The detail of `problem` must contain no part of the credentials.
    pub(super) fn log(&self, problem: &Problem, operator: Option<&str>, peer: Option<SocketAddr>) {
        let Some(skipped) = self.take_turn() else { return };
        tracing::warn!(
            code = problem.code.as_str(),
            reason = &*problem.detail,
            operator,
            peer = peer.map(tracing::field::display),
            skipped,
            "login refused"
        );
    }

    /// Returns the number of refusals since the last line, if it is time for another one.
    fn take_turn(&self) -> Option<u64> {
        let mut counted = self.0.lock();
        if counted.logged_at.is_some_and(|at| at.elapsed() < MIN_INTERVAL) {
            counted.skipped += 1;
            return None;
        }
        counted.logged_at = Some(Instant::now());
        Some(std::mem::take(&mut counted.skipped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_refusal_a_second_is_logged_with_the_number_of_the_others() {
        let refusals = Refusals::default();
        assert_eq!([(); 3].map(|()| refusals.take_turn()), [Some(0), None, None]);
        tokio::time::advance(MIN_INTERVAL).await;
        assert_eq!([(); 2].map(|()| refusals.take_turn()), [Some(2), None]);
    }
}
