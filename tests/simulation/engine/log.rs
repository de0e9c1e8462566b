//! Copies the log of the gateways into the trace.

use std::{
    fmt::{self, Write},
    sync::Arc,
};

use oncegate_core::simulation::Process;
use tracing::{
    Event, Level, Metadata, Subscriber,
    field::Field,
    span::{Attributes, Id, Record},
    subscriber::Interest,
};

use super::world::World;

pub(super) struct Log {
    pub(super) world: Arc<World>,
    /// The least important level that is copied.
    pub(super) level: Level,
}

impl Subscriber for Log {
    /// Other threads have other levels.
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= self.level.max(Level::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        let Some(process) = Process::current().map(|it| it.id()) else { return };
        let (level, mut text) = (*event.metadata().level(), String::new());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            }
            .unwrap();
        });
        let complaint = if level == Level::ERROR { "could not" } else { "could not confirm" };
        if text.starts_with(complaint) {
            self.world.change_life(process, |it| it.has_complained |= it.stopping_since.is_some());
        }
        self.world.trace(format_args!("    g{process} {level} {text}"));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
