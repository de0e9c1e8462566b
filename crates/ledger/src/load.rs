//! Decides how long a write waits for others, so that they share a transaction.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The attempts that have ended lately.
#[derive(Debug, Default)]
pub struct Load(Mutex<Option<Window>>);

#[derive(Debug)]
struct Window {
    began_at: Instant,
    ends: u32,
    /// The sum of what each of these attempts could have waited.
    allowed: Duration,
    /// What the window before has shown.
    wait: Duration,
}

const WINDOW: Duration = Duration::from_millis(500);

/// With fewer attempts in a window, a wait would rarely meet another change. This is 350 a second.
const MIN_ENDS: u32 = 175;

/// A change waits for at most this part of an attempt's time, and for at most [`MAX_WAIT`].
const WAIT_PART: u32 = 100;

const MAX_WAIT: Duration = Duration::from_millis(5);

/// How late a timer can fire.
const TIMER_STEP: Duration = Duration::from_millis(1);

// === impl Load ===

impl Load {
    /// Notes the end of an attempt that has held its key for this long.
    pub fn count_end(&self, held: Duration) {
        let (now, mut window) = (Instant::now(), self.0.lock());
        let next = |wait| Window { began_at: now, ends: 0, allowed: Duration::ZERO, wait };
        let window = window.get_or_insert_with(|| next(Duration::ZERO));
        let age = now - window.began_at;
        if age >= WINDOW {
            let is_busy = window.ends >= MIN_ENDS && age < 2 * WINDOW;
            *window = next(if is_busy { window.allowed / window.ends } else { Duration::ZERO });
        }
        window.ends += 1;
        window.allowed += MAX_WAIT.min(held / WAIT_PART);
    }

    /// How long a change may wait for others. `None` unless the gateway is busy, and its API is slow.
    pub fn wait(&self) -> Option<Duration> {
        let window = self.0.lock();
        let window = window.as_ref().filter(|it| it.wait > TIMER_STEP)?;
        window.wait.checked_sub(TIMER_STEP).filter(|_| window.began_at.elapsed() < 2 * WINDOW)
    }
}
