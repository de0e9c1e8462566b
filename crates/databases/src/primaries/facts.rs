//! Turns the replies of the servers, and the gateway's own past, into the facts for a choice.

use super::choice::{Facts, Ledger, Relation, Visit};
use crate::{
    settings::Settings,
    store::{Status, connection::Contact, server_name},
    write_back::history::History,
};

/// A server that takes writes.
#[derive(Clone, Debug)]
pub(crate) struct Primary {
    pub(crate) status: Status,
    /// `None` without a ledger.
    pub(crate) contact: Option<Contact>,
    /// Whether a new connection has reached it. Otherwise only an open one still does.
    pub(crate) is_listed: bool,
}

// === impl Primary ===

impl Primary {
    pub(crate) fn name(&self) -> String {
        let former = if self.is_listed { "" } else { "the former " };
        format!("{former}{}", server_name(&self.status.address, self.status.shared_address))
    }

    /// Whether it is a promoted copy of `old`, at the same address.
    pub(crate) fn has_name_of(&self, old: &Status, settings: &Settings) -> bool {
        let is_promoted = old.lineage.is_none() || settings.driver.is_promoted(&self.status, old);
        let is_copy = self.contact.as_ref().is_some_and(|it| it.head.server == old.server);
        self.status.address == old.address && is_copy && is_promoted
    }

    /// The facts that need no further call.
    pub(crate) fn facts(
        &self,
        all: &[Self],
        settings: &Settings,
        history: &History,
        is_serving: bool,
    ) -> Facts {
        let (id, head) = (&settings.key_rules.id, self.contact.as_ref().map(|it| &it.head));
        let ledger = match head {
            None => Ledger::Missing,
            Some(head) if head.replaced_by.is_none() => Ledger::Unfenced,
            Some(head) if head.was_idle => Ledger::FencedAsIdle,
            Some(_) => Ledger::Fenced,
        };
        let is_reopened = head.is_some_and(|head| head.token_base > history.token_base());
        let visit = match (history.is_at(&self.status.server), is_serving) {
            (true, true) => Visit::Serving,
            (true, false) => Visit::Arrived,
            (false, _) if history.has_left(&self.status.server) && !is_reopened => Visit::Left,
            (false, _) => Visit::Never,
        };
        Facts {
            ledger,
            is_allowed: head.is_some_and(|head| id.check(Some(head.id)).is_ok()),
            is_expected: head.map(|head| head.id) == id.opened(),
            is_verified: self.contact.as_ref().is_some_and(Contact::is_verified),
            was_promoted: self.status.promoted_from.is_some(),
            lacks_replicas: self.status.lacks_replicas,
            visit,
            activity: None,
            beside: all.iter().map(|it| self.relation(it, settings).unwrap_or_default()).collect(),
        }
    }

    /// `None` unless they are two servers, and both have a ledger.
    fn relation(&self, other: &Self, settings: &Settings) -> Option<Relation> {
        let (own, theirs) = (&self.contact.as_ref()?.head, &other.contact.as_ref()?.head);
        (self.status.server != other.status.server).then(|| Relation {
            is_up_to_date: own.id == theirs.id && own.token_base >= theirs.token_base,
            follows: own.follows(theirs),
            is_promoted: settings.driver.is_promoted(&self.status, &other.status),
            has_name: !other.is_listed && self.has_name_of(&other.status, settings),
            lead: None,
        })
    }
}
