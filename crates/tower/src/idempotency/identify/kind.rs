//! The kinds of keys, and how a route's keys get theirs.

use http::HeaderMap;
use oncegate_ledger::Entry;

use crate::{idempotency::Protection, message::problem::Problem};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// The client has chosen it, and can choose another one.
    Client,
    /// It names what is paid, so a client can't choose a new one.
    Order,
    /// The request has no key. Its caller and its content identify it.
    Content,
    /// It names an event of a webhook's sender.
    Event,
}

// === impl KeyKind ===

impl KeyKind {
    /// The kind of the keys at the route's usual place. A request without a key there can have another.
    pub fn of_route(settings: &Protection) -> Self {
        if settings.has_order_keys() {
            Self::Order
        } else if settings.webhook().is_some() {
            Self::Event
        } else {
            Self::Client
        }
    }

    /// The kind of a key that the route has stored.
    pub fn of_entry(entry: &Entry, settings: &Protection) -> Self {
        match Self::of_route(settings) {
            _ if entry.key.is_keyless() => Self::Content,
            Self::Order if entry.lacks_order() => Self::Client,
            usual @ (Self::Client | Self::Order | Self::Content | Self::Event) => usual,
        }
    }

    /// The kind that the headers alone suggest, for a request that is refused before it has a key.
    pub(in crate::idempotency) fn expected(headers: &HeaderMap, settings: &Protection) -> Self {
        if settings.is_keyless(headers) { Self::Content } else { Self::of_route(settings) }
    }

    /// Gives a problem the advice that fits this kind.
    pub(in crate::idempotency) fn word(self, problem: Problem) -> Problem {
        match self {
            Self::Client | Self::Event => problem,
            Self::Order => problem.about_order(),
            Self::Content => problem.about_equal_request(),
        }
    }
}
