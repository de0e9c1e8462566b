//! What each kind of ledger makes of its section of the settings, and the fields that several have.

pub(crate) mod access;
pub(crate) mod postgres;

use std::{sync::Arc, time::Duration};

use super::{CurrentRules, Password, backend::Backend};
use crate::{domain::Clock, settings::Warnings};

/// The settings of one kind of ledger, after all checks.
pub(crate) trait Section {
    /// Connects to nothing yet.
    fn backend(&self, common: Common) -> Box<dyn Backend>;

    /// `None` if the ledger has no sessions.
    fn session_timeout(&self) -> Option<Duration>;

    /// The largest `max_stored_body`, if the ledger has a limit of its own.
    fn body_limit(&self) -> Option<BodyLimit>;

    /// Its name in a message about [`MAX_RULES_BYTES`](super::MAX_RULES_BYTES). `None` without that limit.
    fn place_of_rules(&self) -> Option<&'static str>;

    /// `ssl_mode` is the variable `PGSSLMODE`, or empty.
    fn warn(&self, warnings: &mut Warnings<'_>, ssl_mode: &str);

    /// The passwords that a reload can replace.
    fn passwords_mut(&mut self) -> Vec<&mut Password>;

    /// Removes other copies of those passwords, before a comparison.
    fn forget_copied_passwords(&mut self) {}
}

/// The settings that don't depend on the kind of ledger.
#[derive(Debug)]
pub(crate) struct Common {
    pub(crate) timeout: Duration,
    /// The gateway's id with its random suffix.
    pub(crate) gateway: Arc<str>,
    pub(crate) clock: Clock,
    pub(crate) key_rules: CurrentRules,
    /// Whether the API of every protected route notices a second run by its receipt.
    pub(crate) has_receipts: bool,
}

/// A limit of `max_stored_body`, with the message for a route that exceeds it.
#[derive(Debug)]
pub(crate) struct BodyLimit {
    pub(crate) bytes: u64,
    pub(crate) wrong: &'static str,
    pub(crate) right: String,
}
