//! The plain spelling of a request, from which its alias is made.

use std::sync::Arc;

use oncegate_core::domain::{Fingerprint, IdempotencyKey, KeyId, Subject};

/// A request in the spelling that all its tries share.
#[derive(Debug)]
pub struct Plain {
    pub id: KeyId,
    pub fingerprint: Fingerprint,
    pub subject: Arc<Subject>,
    pub key: IdempotencyKey,
}
