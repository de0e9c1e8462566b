//! Counts the rare branches that the gateways log, and copies their log into the trace.
//!
//! No check depends on the log.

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

use super::world::{Count, World};

pub(super) struct Log {
    pub(super) world: Arc<World>,
    /// The beginnings of the messages to count.
    pub(super) rare: &'static [&'static str],
}

impl Subscriber for Log {
    /// Other threads have other subscribers.
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // The shared protocol logs the branches of its repair after a failover only for debugging.
        let is_shared = metadata.target().starts_with("oncegate_databases::");
        metadata.is_event() && (*metadata.level() <= Level::INFO || is_shared)
    }

    fn event(&self, event: &Event<'_>) {
        let Some(process) = Process::current().map(|it| it.id()) else { return };
        let (level, mut text) = (*event.metadata().level(), String::new());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| match field.name() {
            "message" => write!(text, "{value:?}").unwrap(),
            name if self.world.is_traced => write!(text, " {name}={value:?}").unwrap(),
            _ => {}
        });
        if let Some(name) = self.rare.iter().find(|name| text.starts_with(**name)) {
            self.world.count(Count::Logged, name);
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
