//! Steps the wall clock while answers are stored.

use super::*;

const DAY_AND_MORE: Duration = Duration::from_hours(25);

/// A wall clock that is stepped back by 25 hours, and one that is stepped forward.
fn stepped() -> [Timestamp; 2] {
    let behind = START.as_millis() - DAY_AND_MORE.as_secs() * 1000;
    [Timestamp::from_millis(behind), START.after(DAY_AND_MORE)]
}

#[tokio::test(start_paused = true)]
async fn a_step_of_the_wall_clock_never_ends_a_retention_early() {
    for wall in stepped() {
        let (clock, control) = Clock::manual(START);
        let world = World::at(clock, 100);
        // A step forward may be a correction, so retention counts from the later time.
        let retention = world.policy.retention.completed + wall.since(START);
        control.step_wall(wall);
        assert_eq!(answer_of(&world.request("a").await), 1);

        control.advance(retention.saturating_sub(Duration::from_secs(1)));
        assert_eq!(answer_of(&world.request("a").await), 1, "wall clock at {wall}");

        control.advance(Duration::from_secs(1));
        assert_eq!(answer_of(&world.request("a").await), 2, "wall clock at {wall}");
    }
}

/// Only the ledger knows the age of a record that it found.
#[tokio::test(start_paused = true)]
async fn a_record_that_was_found_is_kept_as_long_as_one_that_was_stored() {
    for wall in stepped() {
        let (clock, control) = Clock::manual(START);
        let world = World::at(clock, 100);
        let retention = world.policy.retention.completed;
        assert_eq!(answer_of(&world.request("a").await), 1);
        control.step_wall(wall);
        control.advance(retention / 2);

        let world = World { arbiter: fresh_process(&world), ..world };
        assert_eq!(answer_of(&world.request("a").await), 1);
        assert!(world.arbiter.cached_bytes() > 0);
        control.advance((retention / 2).saturating_sub(Duration::from_secs(1)));
        assert_eq!(answer_of(&world.request("a").await), 1, "wall clock at {wall}");

        control.advance(Duration::from_secs(1));
        assert_eq!(answer_of(&world.request("a").await), 2, "wall clock at {wall}");
    }
}
