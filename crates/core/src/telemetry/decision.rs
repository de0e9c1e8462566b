//! An operator's decision, as the audit log and the events of a key show it.

use std::{net::SocketAddr, sync::Arc};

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

/// An [`Action`], or one that the public type lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    Resolve,
    Release,
    Force,
    Ask,
    Erase,
}

/// A [`Decision`] with its verified operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    pub action: Act,
    pub key: KeyId,
    pub attempt: Option<FencingToken>,
    /// Whose credentials the request had. `None` if the admin address needs none.
    pub operator: Option<Arc<str>>,
    pub actor: Option<String>,
    pub peer: Option<SocketAddr>,
    pub reason: String,
    pub status: Option<u16>,
}

// === impl Act ===

impl Act {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Resolve => "resolve",
            Self::Release => "release",
            Self::Force => "force",
            Self::Ask => "ask",
            Self::Erase => "erase",
        }
    }
}

impl From<Action> for Act {
    fn from(action: Action) -> Self {
        match action {
            Action::Resolve => Self::Resolve,
            Action::Release => Self::Release,
            Action::Force => Self::Force,
            Action::Ask => Self::Ask,
        }
    }
}

// === impl Audit ===

impl Audit {
    /// `None` for an action that the public type lacks.
    pub(super) fn into_decision(self) -> Option<Decision> {
        let Self { action, key, attempt, actor, peer, reason, status, .. } = self;
        let action = match action {
            Act::Resolve => Action::Resolve,
            Act::Release => Action::Release,
            Act::Force => Action::Force,
            Act::Ask => Action::Ask,
            Act::Erase => return None,
        };
        Some(Decision { action, key, attempt, actor, peer, reason, status })
    }
}

impl From<Decision> for Audit {
    fn from(Decision { action, key, attempt, actor, peer, reason, status }: Decision) -> Self {
        Self { action: action.into(), key, attempt, operator: None, actor, peer, reason, status }
    }
}
