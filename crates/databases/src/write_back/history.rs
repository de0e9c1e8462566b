//! What all sessions of a gateway know about the past of the store: old servers, and lost writes.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicU64, Ordering},
};

use parking_lot::Mutex;

use crate::store::ALONE;

#[derive(Debug, Default)]
pub(crate) struct History {
    known: Mutex<Known>,
    token_base: AtomicU64,
}

#[derive(Debug, Default)]
struct Known {
    current: Option<Server>,
    left: VecDeque<Server>,
    /// The token base under which writes were lost, and how that showed.
    loss: Option<(u64, String)>,
}

#[derive(Debug)]
struct Server {
    id: String,
    lineage: Option<String>,
}

/// How many servers are remembered.
const MAX_SERVERS: usize = 1024;

// === impl History ===

impl History {
    /// Whether the gateway has gone on to another server. An old primary may still take writes.
    pub(crate) fn has_left(&self, server: &str) -> bool {
        self.known.lock().left.iter().any(|left| left.id == server)
    }

    pub(crate) fn is_at(&self, server: &str) -> bool {
        self.known.lock().current.as_ref().is_some_and(|current| current.id == server)
    }

    /// Goes on to a server, before anything is sent to it. Fails if the gateway has left it, or its
    /// lineage: an old primary that restarts has a new id.
    ///
    /// A server on which an operator has accepted a loss since then counts as new.
    pub(crate) fn arrive(&self, id: &str, lineage: Option<String>, token_base: u64) -> bool {
        let lineage = lineage.filter(|lineage| lineage != ALONE);
        let Known { current, left, .. } = &mut *self.known.lock();
        let is_kin = |other: &Server| lineage.is_some() && other.lineage == lineage;
        let is_current = current.as_ref().is_some_and(is_kin);
        let is_same = |other: &Server| other.id == id || (is_kin(other) && !is_current);
        if token_base > self.token_base() {
            left.retain(|other| !is_same(other));
        } else if left.iter().any(is_same) {
            return false;
        }
        let before = current.replace(Server { id: id.to_owned(), lineage });
        left.extend(before.filter(|before| before.id != id));
        if left.len() > MAX_SERVERS {
            left.pop_front();
        }
        true
    }

    /// Returns whether this is news.
    pub(crate) fn lose(&self, token_base: u64, reason: String) -> bool {
        let loss = &mut self.known.lock().loss;
        let is_news = loss.as_ref().is_none_or(|(base, _)| *base < token_base);
        if is_news {
            *loss = Some((token_base, reason));
        }
        is_news
    }

    /// A loss that the head with this token base has not accepted yet, and the base at that time.
    pub(crate) fn loss(&self, token_base: u64) -> Option<(u64, String)> {
        self.known.lock().loss.clone().filter(|(base, _)| *base >= token_base)
    }

    pub(crate) fn raise(&self, token_base: u64) {
        self.token_base.fetch_max(token_base, Ordering::SeqCst);
    }

    /// The highest that a session has seen.
    pub(crate) fn token_base(&self) -> u64 {
        self.token_base.load(Ordering::SeqCst)
    }
}
