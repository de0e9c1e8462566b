//! An operator's decision, as the audit log and the events of a key show it.

use std::net::SocketAddr;

use crate::domain::{FencingToken, KeyId};

/// What an operator can do about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Resolve,
    Release,
    /// Take the lock from a holder that cannot be working anymore.
    Force,
    /// Ask the upstream. This decides nothing.
    Ask,
}

/// A decision about a key. It must not contain a body, a header value, a scope value or a
/// credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub action: Action,
    pub key: KeyId,
    /// The attempt that was looked at.
    pub attempt: Option<FencingToken>,
    /// The name that the operator gave.
    pub actor: Option<String>,
    /// The address that the request came from.
    pub peer: Option<SocketAddr>,
    pub reason: String,
    /// The status of the answer that the operator stored.
    pub status: Option<u16>,
}
