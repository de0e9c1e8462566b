//! Limits how often an upstream is asked, so that one that just recovered isn't flooded.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use http::{HeaderMap, StatusCode, header::RETRY_AFTER};
use oncegate_core::domain::{Scope, Timestamp};
use oncegate_tower::probe::DEFAULT_RATE;
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit},
    time::{Instant, sleep, sleep_until},
};

/// The pace for one upstream.
#[derive(Debug)]
pub(super) struct Pace {
    at_once: Semaphore,
    /// Questions that no client waits for. They leave room for the others.
    in_background: Arc<Semaphore>,
    /// Questions per second.
    rate: AtomicU32,
    next: Mutex<Instant>,
    paused_until: Mutex<HashMap<Account, Instant>>,
}

/// The caller whose credential a question carries. `None` for the gateway's own.
pub(super) type Account = Option<Scope>;

/// The upstream wants no questions for this long.
#[derive(Debug, thiserror::Error)]
#[error("it limits the rate of requests, so the probe pauses for another {0:.0?}")]
pub(super) struct Paused(Duration);

/// The turn of a question that no client waits for.
pub(super) type Background = OwnedSemaphorePermit;

/// Questions to an upstream at once.
const MAX_AT_ONCE: usize = 10;

/// The same, without those of clients that wait.
const MAX_IN_BACKGROUND: usize = 8;

/// After a 429 without a valid `Retry-After`.
const DEFAULT_PAUSE: Duration = Duration::from_secs(5);

const MIN_PAUSE: Duration = Duration::from_secs(1);

/// A wrong `Retry-After` must not stop the probe until the keys expire.
const MAX_PAUSE: Duration = Duration::from_hours(1);

// === impl Pace ===

impl Pace {
    pub(super) fn new() -> Self {
        Self {
            at_once: Semaphore::new(MAX_AT_ONCE),
            in_background: Arc::new(Semaphore::new(MAX_IN_BACKGROUND)),
            rate: AtomicU32::new(DEFAULT_RATE),
            next: Mutex::new(Instant::now()),
            paused_until: Mutex::default(),
        }
    }

    pub(super) fn set_rate(&self, per_second: u32) {
        self.rate.store(per_second.max(1), Ordering::Relaxed);
    }

    /// Waits until another question may be sent. Keep the permit until its answer is complete.
    /// Fails during a pause, so that no client waits for its end.
    ///
    /// Cancel safe. At most, a turn is lost.
    pub(super) async fn turn(&self, account: Account) -> Result<SemaphorePermit<'_>, Paused> {
        self.check_pause(account)?;
        let permit = self.at_once.acquire().await.expect("the semaphore is never closed");
        let at = {
            let mut next = self.next.lock();
            let at = (*next).max(Instant::now());
            *next = at + Duration::from_secs(1) / self.rate.load(Ordering::Relaxed);
            at
        };
        sleep_until(at).await;
        self.check_pause(account)?;
        Ok(permit)
    }

    /// Pauses the questions of `account` if a response asks for that. APIs limit each account separately,
    /// and one caller must not keep the keys of the others unknown.
    pub(super) fn obey(
        &self,
        account: Account,
        status: StatusCode,
        headers: &HeaderMap,
        now: Timestamp,
    ) {
        let pause = match (status.as_u16(), retry_after(headers, now)) {
            (403 | 429 | 500.., Some(pause)) => pause.clamp(MIN_PAUSE, MAX_PAUSE),
            (429, None) => DEFAULT_PAUSE,
            _ => return,
        };
        let started = Instant::now();
        let mut ends = self.paused_until.lock();
        ends.retain(|_, until| *until > started);
        let until = ends.entry(account).or_insert(started);
        *until = (*until).max(started + pause);
    }

    fn check_pause(&self, account: Account) -> Result<(), Paused> {
        let ends = self.paused_until.lock();
        let Some(until) = ends.get(&account) else { return Ok(()) };
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() { Ok(()) } else { Err(Paused(left)) }
    }

    /// Waits until a question may take its turns that no client waits for.
    pub(super) async fn background(&self) -> Background {
        let permit = Arc::clone(&self.in_background).acquire_owned().await;
        while let Err(Paused(left)) = self.check_pause(None) {
            sleep(left).await;
        }
        permit.expect("the semaphore is never closed")
    }
}

/// Reads `Retry-After`, as seconds or as a date.
fn retry_after(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    if let Ok(seconds) = text.parse() {
        return Duration::try_from_secs_f64(seconds).ok();
    }
    let at = httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(at.saturating_sub(Duration::from_millis(now.as_millis())))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn questions_pause_for_as_long_as_the_upstream_asks() {
        for (status, value, seconds) in [
            (429, "60", 60),
            (429, "2.0", 2),
            (429, "soon", 5),
            (429, "99999999", 3600),
            (503, "Thu, 01 Jan 1970 00:02:00 GMT", 119),
            (503, "", 0),
            (200, "60", 0),
        ] {
            let (pace, started) = (Pace::new(), Instant::now());
            let headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            pace.obey(
                None,
                StatusCode::from_u16(status).unwrap(),
                &headers,
                Timestamp::from_millis(1000),
            );
            assert_eq!(pace.turn(None).await.is_err(), seconds > 0, "{status} {value}");
            drop(pace.background().await);
            assert_eq!(started.elapsed().as_secs(), seconds, "{status} {value}");
            assert!(pace.turn(None).await.is_ok());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_upstream_gets_no_more_questions_than_its_rate() {
        let (pace, started) = (Pace::new(), Instant::now());
        pace.set_rate(4);
        for _ in 0..9 {
            drop(pace.turn(None).await.unwrap());
        }
        assert_eq!(started.elapsed(), Duration::from_secs(2));
    }

    #[tokio::test(start_paused = true)]
    async fn an_upstream_gets_50_questions_a_second_and_10_at_once() {
        let (pace, started) = (Arc::new(Pace::new()), Instant::now());
        let ask = |takes: Duration| {
            let pace = Arc::clone(&pace);
            async move {
                let _permit = pace.turn(None).await.unwrap();
                let at = started.elapsed();
                sleep(takes).await;
                at
            }
        };
        let quick: JoinSet<_> = (0..100).map(|_| ask(Duration::ZERO)).collect();
        assert_eq!(quick.join_all().await.into_iter().max(), Some(Duration::from_millis(1_980)));

        let before = started.elapsed();
        let slow: JoinSet<_> = (0..11).map(|_| ask(Duration::from_secs(5))).collect();
        let last = slow.join_all().await.into_iter().max().unwrap();
        assert!(last >= before + Duration::from_secs(5), "{last:?}");
    }
}
