//! Lets one part of the process see each request and each event of a key as it happens.
//!
//! Only `oncegate rehearse` installs a witness. Without one, each event costs a load and a branch.

use std::sync::{Arc, OnceLock};

use http::StatusCode;

use super::{access::Access, decision::Audit, key_events::KeyEvent, lock_event::LoggedKey};
use crate::domain::KeyId;

/// Its methods run on the path of a request, so they must not block.
pub trait Witness: Send + Sync {
    /// `name` is the key as the log may show it.
    fn happened(&self, key: &KeyId, name: LoggedKey<'_>, route: &str, event: &KeyEvent);

    /// A response with this status is about to release the key. No retry has got the key yet.
    fn releasing(&self, key: &KeyId, status: StatusCode);

    /// The decision of an operator has taken effect.
    fn decided(&self, decision: &Audit);

    fn request_ended(&self, request: &Access<'_>);
}

static WITNESS: OnceLock<Arc<dyn Witness>> = OnceLock::new();

/// Only the first call in a process has an effect.
pub fn install(witness: Arc<dyn Witness>) {
    WITNESS.get_or_init(|| witness);
}

#[inline]
pub fn is_installed() -> bool {
    WITNESS.get().is_some()
}

/// Calls `report` if there is a witness.
#[inline]
pub fn tell(report: impl FnOnce(&dyn Witness)) {
    if let Some(witness) = WITNESS.get() {
        report(&**witness);
    }
}
