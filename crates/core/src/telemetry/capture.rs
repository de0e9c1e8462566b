//! Lets a test read the log of its own thread while other tests run.

use std::sync::LazyLock;

use tracing::{
    Dispatch,
    dispatcher::{self, DefaultGuard},
    subscriber::NoSubscriber,
};

/// With only one subscriber, `tracing` asks the thread that first reaches an event whether anybody
/// wants it, and caches the reply. A test without a subscriber would turn the event off for all.
static SECOND: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

/// Sends this thread's events to `dispatch` until the guard is dropped.
pub fn start(dispatch: &Dispatch) -> DefaultGuard {
    LazyLock::force(&SECOND);
    dispatcher::set_default(dispatch)
}

pub fn during(dispatch: &Dispatch, act: impl FnOnce()) {
    let _logging = start(dispatch);
    act();
}
