//! What each kind of ledger makes of its section of the settings, and the fields that several have.

pub mod access;
pub mod postgres;

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::Clock, settings::Warnings};

use super::{CurrentRules, Password, backend::Backend};

/// The settings of one kind of ledger, after all checks.
pub trait Section {
    /// Connects to nothing yet.
    fn backend(&self, common: Common) -> Box<dyn Backend>;

    /// `None` if the ledger has no sessions.
    fn session_timeout(&self) -> Option<Duration>;

    /// Whether a session can outlive its lease, so that calls can pause.
    fn resumes_sessions(&self) -> bool {
        false
    }

    /// The largest `max_stored_body`, if the ledger has a limit of its own.
    fn body_limit(&self) -> Option<BodyLimit>;

    /// Its name in a message about [`MAX_RULES_BYTES`](super::MAX_RULES_BYTES). `None` without that limit.
    fn place_of_rules(&self) -> Option<&'static str>;

    /// `ssl_mode` is the variable `PGSSLMODE`, or empty.
    fn warn(&self, warnings: &mut Warnings<'_>, ssl_mode: &str);

    /// The passwords that a reload can replace.
    fn passwords_mut(&mut self) -> Vec<&mut Password>;

    /// Removes other copies of those passwords, and whatever else a reload can change, before a comparison.
    fn forget_reloadable(&mut self) {}
}

/// The settings that don't depend on the kind of ledger.
#[derive(Debug)]
pub struct Common {
    pub timeout: Duration,
    /// The gateway's id with its random suffix.
    pub gateway: Arc<str>,
    pub clock: Clock,
    pub key_rules: CurrentRules,
    /// Whether the API of every protected route notices a second run by its receipt.
    pub has_receipts: bool,
    /// Whether opening a ledger in a file creates it if the file is missing or empty.
    pub creates_file: bool,
}

/// A limit of `max_stored_body`, with the message for a route that exceeds it.
#[derive(Debug)]
pub struct BodyLimit {
    pub bytes: u64,
    pub wrong: &'static str,
    pub right: String,
}
