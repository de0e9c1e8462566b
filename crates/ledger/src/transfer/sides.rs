//! What a kind of ledger does as the source or the target of a move.

use oncegate_core::{BoxError, domain::FencingToken};
use uuid::Uuid;

use super::{item::Item, phase::Standing};
use crate::BoxFuture;

/// The steps of a move, for a ledger that is configured but not open.
///
/// A process can die in any step, and the step can be repeated. A step that changes the phase asks
/// [`Standing`] for the new one, and stores it only if the old one is still there. No step creates a
/// ledger, and all of them check `ledger.id`.
pub trait Transfer: Send + Sync {
    /// Changes nothing. Fails if there is no ledger.
    fn standing(&self) -> BoxFuture<'_, Result<Standing, BoxError>>;

    /// Stores [`Standing::sealed_for`], and waits until no key can be written. Refuses a ledger that
    /// is stopped after a loss.
    fn seal(&self, target: Uuid) -> BoxFuture<'_, Result<Sealed, BoxError>>;

    /// Checks [`Standing::ensure_importing`], and deletes all items that earlier imports have left.
    /// Before that, it makes sure that none of them can write or open any more.
    fn import(&self, id: Uuid) -> BoxFuture<'_, Result<Box<dyn Target>, BoxError>>;

    /// Stores [`Standing::abandoned`]. No import can open the ledger afterwards.
    fn abandon(&self, id: Uuid) -> BoxFuture<'_, Result<(), BoxError>>;

    /// Stores [`Standing::unsealed`].
    fn unseal(&self, target: Uuid) -> BoxFuture<'_, Result<(), BoxError>>;
}

/// A ledger that is ready for its export.
pub type Sealed = (Contents, Box<dyn Source>);

/// What is known about a sealed ledger before its items are read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    pub id: Uuid,
    /// The text of the key rules. Empty if none are stored.
    pub rules: Vec<u8>,
    /// About how many keys there are, if that is cheap to find out.
    pub keys: Option<u64>,
}

/// A sealed ledger. It can be left idle for a long time, while the reader of the export is slow.
pub trait Source: Send {
    /// Returns some more items, or `None` after the last. A page can be empty. Each item comes once.
    /// Expired keys may be left out, but an unreadable value is an error.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Vec<Item>>, BoxError>>;

    /// Confirms that the ledger is still sealed for the target, and has lost nothing meanwhile. Returns
    /// a token that is at least as high as any that it has given out.
    fn finish(&mut self) -> BoxFuture<'_, Result<FencingToken, BoxError>>;
}

/// A ledger during its import. It can be left idle for a long time, too.
pub trait Target: Send {
    /// The size of the largest response body that it can store, in bytes.
    fn max_body(&self) -> usize;

    /// Stores up to 256 different items, with their tokens and times.
    fn write(&mut self, items: Vec<Item>) -> BoxFuture<'_, Result<(), BoxError>>;

    /// Opens the ledger, unless a written item may be lost or this import was superseded.
    fn open(&mut self, opening: Opening) -> BoxFuture<'_, Result<(), BoxError>>;
}

/// What a target stores when it opens.
#[derive(Clone, Debug)]
pub struct Opening {
    pub source: Uuid,
    /// Those of the source.
    pub rules: Vec<u8>,
    /// All later tokens must be higher.
    pub token: FencingToken,
}
