//! The counts behind the alert `OncegateNothingSucceeds` include the requests whose client has left.

use oncegate_ledger::Operator;
use tokio::time::timeout;

use super::*;
use crate::watch::{Row, Tally};

/// Otherwise an API that is slower than its clients would seem to have no successes.
#[tokio::test(start_paused = true)]
async fn the_layer_counts_a_success_only_if_no_client_gets_it() {
    // The gateway counts each response that it sends, so the layer must leave those out.
    for (patience_millis, expected) in [(5, Some(1)), (1000, None)] {
        let mut world = World::new();
        let clock = world.shared.arbiter.clock().clone();
        let settings = embedded::Settings { clock: clock.clone(), ..embedded::Settings::memory() };
        let counts = Arc::new(Embedded::with_latency(&settings, Duration::ZERO));
        let tally = Tally::start(counts.clone(), &world.shared.gateway, clock);
        world.shared.tally = Some(tally.clone());

        let patience = Duration::from_millis(patience_millis);
        drop(timeout(patience, world.send(keyed("k", "{}"))).await);
        world.shared.arbiter.idle().await;
        tally.flush().await;

        let mut days = counts.watched(1).await.unwrap();
        let mut rows = days.iter_mut().flat_map(Row::take);
        let succeeded = rows.find(|row| row.label == Row::SUCCEEDED).map(|row| row.number);
        assert_eq!((succeeded, world.calls()), (expected, 1));
    }
}
