//! Records how many contenders a key had recently, by route.

use std::{collections::HashMap, sync::Arc, time::Duration};

use oncegate_core::telemetry::ensemble;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The highest number of lock nodes that one key of each route had recently.
#[derive(Debug, Default)]
pub(super) struct Contention(Mutex<HashMap<Arc<str>, Peak>>);

#[derive(Debug)]
struct Peak {
    locks: usize,
    seen_at: Instant,
}

/// Long enough for several scrapes to see a peak.
const RETENTION: Duration = Duration::from_mins(5);

// === impl Contention ===

impl Contention {
    /// One key of this route has this many lock nodes.
    pub(super) fn record(&self, route: &Arc<str>, locks: usize) {
        let mut peaks = self.0.lock();
        let seen_at = Instant::now();
        let peak = peaks.entry(Arc::clone(route)).or_insert(Peak { locks: 0, seen_at });
        if locks >= peak.locks {
            *peak = Peak { locks, seen_at };
            let locks = u32::try_from(locks).unwrap_or(u32::MAX);
            ensemble::locks_of_a_key(route, f64::from(locks));
        }
    }

    /// Resets the routes whose peak is over. Without this, the first crowd would be reported until
    /// the next restart.
    pub(super) fn expire(&self) {
        self.0.lock().retain(|route, peak| {
            let is_recent = peak.seen_at.elapsed() < RETENTION;
            if !is_recent {
                ensemble::locks_of_a_key(route, 0.0);
            }
            is_recent
        });
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_peak_is_reported_for_five_minutes() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _local = metrics::set_default_local_recorder(&recorder);
        let reports = |locks| {
            let line = format!("zk_ephemeral_nodes_per_key_max{{route=\"charges\"}} {locks}\n");
            recorder.handle().render().contains(&line)
        };
        let contention = Contention::default();
        contention.record(&"charges".into(), 7);
        advance(RETENTION / 2).await;
        contention.record(&"charges".into(), 3);
        contention.expire();
        assert!(reports(7), "{}", recorder.handle().render());

        advance(RETENTION / 2).await;
        contention.expire();
        assert!(reports(0), "{}", recorder.handle().render());
        contention.record(&"charges".into(), 3);
        assert!(reports(3), "{}", recorder.handle().render());
    }
}
