//! Slows searches and long lists down while this gateway has payments to run.

use std::{collections::HashSet, time::Duration};

use oncegate_core::domain::KeyId;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

use crate::admin::Directory;

/// Lets all searches and lists take turns, so that together they get one share of the time.
#[derive(Debug, Default)]
pub(in crate::admin::api) struct Pace(Mutex<LastTurn>);

#[derive(Debug, Default)]
struct LastTurn {
    took: Duration,
    executing: HashSet<KeyId>,
}

/// The pause for each payment that has begun since the last page. A few slow payments leave the
/// ledger idle, so their rate counts, and not their number.
const PAUSE_PER_PAYMENT: Duration = Duration::from_millis(3);

/// On a slow machine, a payment gets this part of the time for a page instead.
const PAYMENTS_PER_PAGE: u32 = 4;

/// The longest pause, as a multiple of the time for a page. Searches get at least an eighth of the time.
const MAX_PAUSE_FACTOR: u32 = 7;

/// After a page that a failing ledger has held up.
const MAX_PAUSE: Duration = Duration::from_secs(1);

// === impl Pace ===

impl Pace {
    /// Waits for a turn and for the pause, and then reads a page. Cancel safe if `page` is.
    pub(in crate::admin::api) async fn turn<T>(
        &self,
        directory: &dyn Directory,
        page: impl Future<Output = T>,
    ) -> T {
        let mut last = self.0.lock().await;
        let executing: HashSet<KeyId> = directory.executing().into_iter().collect();
        let pause = pause(executing.difference(&last.executing).count(), last.took);
        last.executing = executing;
        if !pause.is_zero() {
            sleep(pause).await;
        }
        let started = Instant::now();
        let page = page.await;
        last.took = started.elapsed();
        page
    }
}

fn pause(new_payments: usize, took: Duration) -> Duration {
    let per_payment = PAUSE_PER_PAYMENT.max(took / PAYMENTS_PER_PAGE);
    let wanted = per_payment * u32::try_from(new_payments).unwrap_or(u32::MAX);
    wanted.min(took * MAX_PAUSE_FACTOR).min(MAX_PAUSE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_pauses_only_for_payments_and_never_starves() {
        let page = Duration::from_millis(10);
        assert_eq!([0, 1, 64].map(|payments| pause(payments, page).as_millis()), [0, 3, 70]);
        assert_eq!(pause(8, 10 * page).as_millis(), 200);
    }
}
