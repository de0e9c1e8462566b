//! Opens the file for a step of a move, in whatever phase it is.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use oncegate_core::BoxError;
use oncegate_ledger::transfer::{Phase, Refusal, Standing, marked};
use tokio::time::{Instant, sleep};

use crate::{
    Durability, OpenError, Settings,
    key_rules::overrule,
    open_in_any_phase,
    store::{
        Store,
        file::{FileStore, Opener, is_missing},
    },
};

/// An open file. Dropping it closes the file.
pub(super) struct LedgerFile {
    pub(super) store: FileStore,
    /// As it was found.
    pub(super) standing: Standing,
    /// Without the phase.
    pub(super) rules: Vec<u8>,
}

/// How long to try a file that is in use. A gateway that waits for it has it only for a moment.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

fn path_of(settings: &Settings) -> Result<&Path, BoxError> {
    match &settings.durability {
        Durability::Fsync { path } => Ok(path),
        Durability::Memory => {
            Err("this ledger exists only in the memory of a gateway (ledger.embedded.durability)"
                .into())
        }
    }
}

// === impl LedgerFile ===

impl LedgerFile {
    /// Fails if there is no file.
    pub(super) async fn open(settings: &Settings) -> Result<Self, BoxError> {
        if is_missing(path_of(settings)?) {
            return Err(Refusal::NoLedger.into());
        }
        Self::open_with(settings, Opener::existing).await
    }

    /// Creates a missing file.
    pub(super) async fn create(settings: &Settings) -> Result<Self, BoxError> {
        Self::open_with(settings, Opener::file).await
    }

    async fn open_with(
        settings: &Settings,
        opener_of: fn(PathBuf) -> Opener,
    ) -> Result<Self, BoxError> {
        let (path, until) = (path_of(settings)?, Instant::now() + PATIENCE);
        let store = loop {
            match open_in_any_phase(settings, opener_of(path.to_owned())) {
                Err(OpenError::InUse { .. }) if Instant::now() < until => {}
                Err(OpenError::InUse { path }) => {
                    let reason = format!(
                        "{} is in use, so nothing was changed; stop the gateway that serves from \
                         it, or wait for the other command; the target of a move is served only \
                         after its import has succeeded",
                        path.display()
                    );
                    return Err(reason.into());
                }
                opened => break opened?,
            }
            sleep(RETRY_INTERVAL).await;
        };
        let stored = store.rules()?;
        let (standing, rules) = marked::read(store.id(), store.source()?, &stored)?;
        Ok(Self { rules: rules.to_vec(), standing, store })
    }

    /// Whether no gateway has used it. Each stores its rules first.
    pub(super) fn is_unused(&self) -> Result<bool, BoxError> {
        let is_new = self.standing.phase == Phase::Open { source: None };
        Ok(is_new && self.rules.is_empty() && self.store.indexed()? == 0)
    }

    pub(super) fn set_phase(&self, phase: Phase) -> Result<(), BoxError> {
        self.store.set_open(matches!(phase, Phase::Open { .. }));
        Ok(overrule(&self.store, marked::write(phase, &self.rules), self.store.mark())?)
    }
}

impl Drop for LedgerFile {
    fn drop(&mut self) {
        self.store.close();
    }
}
