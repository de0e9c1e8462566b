//! Each event of a lock names its node and its session in the log, so that an operator can find them in the store.

use std::{collections::BTreeMap, fmt, future::ready};

use oncegate_core::telemetry::capture;
use oncegate_ledger::{Begun, LedgerError, Side};
use parking_lot::Mutex;
use tracing::{
    Dispatch, Event, Metadata, Subscriber,
    field::{Field, Visit},
    span,
};

use super::{
    session::{Script, Standing, place},
    *,
};

/// The fields of each event that has the target `lock`.
#[derive(Clone, Default)]
struct LockLog(Arc<Mutex<Vec<Fields>>>);

#[derive(Default)]
struct Fields(BTreeMap<&'static str, String>);

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name(), value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

impl Subscriber for LockLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "lock"
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        self.0.lock().push(fields);
    }

    fn new_span(&self, _span: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _span: &span::Id, _values: &span::Record<'_>) {}

    fn record_follows_from(&self, _span: &span::Id, _follows: &span::Id) {}

    fn enter(&self, _span: &span::Id) {}

    fn exit(&self, _span: &span::Id) {}
}

/// Sends a request, checks the fields of its events, and returns their names.
async fn events_of_a_request(world: &World, attempt: Option<&str>) -> Vec<String> {
    let log = LockLog::default();
    let _logging = capture::start(&Dispatch::new(log.clone()));
    let execute = async |attempt: Attempt| {
        attempt.gate.open().unwrap();
        sleep(WAIT).await;
        answered(1, 201)
    };

    world.arbiter.judge(world.call("k", "a"), execute).await;

    let events = log.0.lock();
    for Fields(fields) in events.iter() {
        let field = |name| fields.get(name).map(String::as_str);
        assert_eq!(field("znode_path"), Some("/locks/k"), "{fields:?}");
        assert_eq!(field("session_id"), Some("0x1f"), "{fields:?}");
        assert_eq!(field("attempt"), attempt, "{fields:?}");
        assert_eq!(field("fencing_token").is_some(), attempt.is_some(), "{fields:?}");
    }
    events.iter().map(|Fields(fields)| fields["event"].clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn the_log_follows_the_lock_of_an_attempt_to_its_end() {
    let cases: [(Script, _); 2] = [(&[], "released"), (&[(5, Standing::Lost)], "session_expired")];
    for (script, last) in cases {
        let world = World::new().with_session(script);

        let events = events_of_a_request(&world, Some("1")).await;

        assert_eq!(events, ["created", "acquired", last]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_log_follows_the_place_of_a_request_that_only_waits() {
    for (error, last) in [(None, "released"), (Some(LedgerError::SessionLost), "session_expired")] {
        let world = World::new().with_begin(move |_, ids| {
            let observer = ids.current.observer.unwrap();
            observer.queued(&place(true));
            observer.woken(&place(true));
            Box::pin(ready(error.clone().map_or(Ok((Side::Current, Begun::InProgress)), Err)))
        });

        let events = events_of_a_request(&world, None).await;

        assert_eq!(events, ["created", "watch_fired", last]);
    }
}
