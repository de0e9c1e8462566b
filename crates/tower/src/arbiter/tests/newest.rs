//! The list of the keys that this process began last.

use super::{
    tampered::{keyed, paid, send},
    *,
};

#[tokio::test(start_paused = true)]
async fn a_route_remembers_only_its_last_hundred_attempts() {
    let world = World::new();
    let [old, busy] = ["old", "busy"].map(|key| keyed(&world, key).key);
    let turn_away = || send(&world, keyed(&world, "busy"), |number| answered(number, 429));
    send(&world, keyed(&world, "old"), paid).await;
    for _ in 0..99 {
        turn_away().await;
    }
    assert_eq!(world.arbiter.newest(None), [busy, old]);

    turn_away().await;

    assert_eq!(world.arbiter.newest(None), [busy]);
}
