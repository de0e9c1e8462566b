//! Decides which step of a move a ledger allows. Each ledger stores the result by version.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Finding, Severity};

/// A ledger's id and its part in a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    pub id: Uuid,
    pub phase: Phase,
}

/// Gateways use keys only while their ledger is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// `source` is the ledger whose import has opened this one.
    Open { source: Option<Uuid> },
    /// It has never been open.
    Importing,
    /// Its keys move to `target`, or have moved.
    Sealed { target: Uuid },
    /// It has never been open, and never will be.
    Abandoned,
}

/// Why a ledger does not allow a step of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error(
        "there is no ledger in this place; check the configuration, or create a target with \
         `oncegate ledger init --importing`"
    )]
    NoLedger,
    #[error(
        "{0} is the id of this ledger itself; `--seal-for` takes the id that `oncegate ledger init \
         --importing` printed for the new one"
    )]
    OwnTarget(Uuid),
    #[error(
        "the source is sealed for the ledger {wanted}, but the target has id {found}; use the \
         configuration of that ledger"
    )]
    OtherTarget { wanted: Uuid, found: Uuid },
    #[error(
        "the ledger waits for an import; run `oncegate ledger export --seal-for {0} --config OLD | \
         oncegate ledger import --config NEW`"
    )]
    Importing(Uuid),
    #[error(
        "the ledger is sealed, because its keys move to the ledger {0}; use that one once its import \
         has succeeded, or cancel the move with `oncegate ledger unseal`"
    )]
    Sealed(Uuid),
    #[error(
        "the ledger is sealed for good, because the move to it was cancelled; use the old ledger, or \
         create a new target in another place"
    )]
    Abandoned,
    #[error(
        "the ledger {0} has been open, so it may have keys of its own; for a move, create one in \
         another place with `oncegate ledger init --importing`, and see docs/stores/move-to-another-store.md if a source \
         is sealed for this one"
    )]
    WasOpen(Uuid),
    #[error("the ledger is not sealed for {0} any more, so the export is incomplete")]
    Unsealed(Uuid),
    #[error("another import or `oncegate ledger unseal` has taken over the target")]
    Superseded,
    #[error("the ledger is in a phase of a move that only a newer oncegate knows")]
    Unreadable,
}

// === impl Standing ===

impl Standing {
    /// Fails unless gateways may use the ledger.
    pub fn ensure_open(self) -> Result<(), Refusal> {
        match self.phase {
            Phase::Open { .. } => Ok(()),
            Phase::Importing => Err(Refusal::Importing(self.id)),
            Phase::Sealed { target } => Err(Refusal::Sealed(target)),
            Phase::Abandoned => Err(Refusal::Abandoned),
        }
    }

    /// Fails unless this is the ledger `id`, and it waits for an import.
    pub fn ensure_importing(self, id: Uuid) -> Result<(), Refusal> {
        match self.phase {
            _ if self.id != id => Err(Refusal::OtherTarget { wanted: id, found: self.id }),
            Phase::Importing => Ok(()),
            Phase::Open { .. } | Phase::Sealed { .. } => Err(Refusal::WasOpen(id)),
            Phase::Abandoned => Err(Refusal::Abandoned),
        }
    }

    /// The phase of a source during and after its export.
    pub fn sealed_for(self, target: Uuid) -> Result<Phase, Refusal> {
        let sealed = Phase::Sealed { target };
        if self.id == target {
            return Err(Refusal::OwnTarget(target));
        }
        if self.phase != sealed {
            self.ensure_open()?;
        }
        Ok(sealed)
    }

    /// The phase of the target `id` after its move was cancelled.
    pub fn abandoned(self, id: Uuid) -> Result<Phase, Refusal> {
        match self.ensure_importing(id) {
            Ok(()) | Err(Refusal::Abandoned) => Ok(Phase::Abandoned),
            Err(refusal) => Err(refusal),
        }
    }

    /// The phase of a source after its move to `target` was cancelled.
    pub fn unsealed(self, target: Uuid) -> Result<Phase, Refusal> {
        if self.phase == (Phase::Sealed { target }) {
            return Ok(Phase::Open { source: None });
        }
        self.ensure_open().map(|()| self.phase)
    }

    /// What `oncegate doctor` shows, unless the ledger is open.
    pub fn finding(self) -> Option<Finding> {
        self.ensure_open().err().map(Refusal::finding)
    }
}

// === impl Refusal ===

impl Refusal {
    pub(super) fn finding(self) -> Finding {
        let is_expected = matches!(self, Self::Importing(_));
        let severity = if is_expected { Severity::Warn } else { Severity::Fail };
        Finding::new(severity, "move", self.to_string())
    }
}
