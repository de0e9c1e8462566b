//! Runs `oncegate rehearse`: serves the routes of a file in front of a test system, with protection.
//!
//! The file is that of production. [`isolation`] takes out all that leads there, and [`production`]
//! refuses a test system that is none.

mod command;
mod commentary;
mod history;
mod introduction;
mod isolation;
mod production;
mod refusal;
mod test_system;

use std::{io, sync::Arc};

use oncegate_core::telemetry::witness;

pub(crate) use self::command::Rehearse;
use self::{commentary::Commentary, introduction::Introduction};
use crate::{
    app::{self, IfMissing, Inherited, RunError},
    config::Setup,
    telemetry::log::writer,
};

/// A gateway that is ready to start, and that can't reach production.
pub(crate) struct Rehearsal {
    setup: Setup,
    introduction: Introduction,
}

// === impl Rehearsal ===

impl Rehearsal {
    /// Runs until it is stopped. Passes the first and the last text to `print`.
    pub(crate) async fn run(self, print: impl Fn(String)) -> Result<(), RunError> {
        let Self { setup, introduction } = self;
        let (lines, last_lines) = writer::start(io::stdout()).map_err(RunError::Threads)?;
        let commentary = Arc::new(Commentary::new(&setup, lines));
        witness::install(Arc::clone(&commentary) as _);
        // Without the file, no signal and no operator can bring its ledger or its upstreams back.
        let served =
            app::serve(setup, None, Inherited::default(), IfMissing::Default, |addresses| {
                print(introduction.text(addresses));
            });
        Box::pin(served).await.map_err(RunError::in_flags)?;
        let dropped = last_lines.dropped_lines();
        drop(last_lines);
        print(commentary.summary(dropped.count()));
        Ok(())
    }
}
