//! Chooses between servers that all take writes.

use super::{
    connection::Contact,
    history::History,
    settings::Settings,
    store::{Status, server_name},
};

/// A server that takes writes.
#[derive(Clone, Debug)]
pub(super) struct Primary {
    pub(super) status: Status,
    /// `None` without a ledger.
    pub(super) contact: Option<Contact>,
    /// Whether a new connection has reached it. Otherwise only an open one still does.
    pub(super) is_listed: bool,
}

/// The servers that can be the right one, by their places in a list.
#[derive(Debug)]
pub(super) struct Choice<'a> {
    all: &'a [Primary],
    pub(super) left: Vec<usize>,
}

// === impl Primary ===

impl Primary {
    pub(super) fn name(&self) -> String {
        let former = if self.is_listed { "" } else { "the former " };
        format!("{former}{}", server_name(&self.status.address, self.status.shared_address))
    }

    /// Whether a failover has gone from `old` to this server.
    pub(super) fn has_replaced(&self, old: &Self, settings: &Settings) -> bool {
        let Some((own, other)) = self.contact.as_ref().zip(old.contact.as_ref()) else {
            return false;
        };
        let is_promoted = own.head.id == other.head.id
            && own.head.token_base >= other.head.token_base
            && settings.driver.is_promoted(&self.status, &old.status);
        is_promoted || self.has_taken_over(old, settings)
    }

    /// Whether it has passed a roll call after `old`, or was promoted and has got its name. A restart
    /// undoes no roll call, because the server keeps the keys that it has served.
    fn has_taken_over(&self, old: &Self, settings: &Settings) -> bool {
        let Some((own, other)) = self.contact.as_ref().zip(old.contact.as_ref()) else {
            return false;
        };
        // A replica that missed that roll call can have been promoted since.
        let is_waiting = !other.is_verified()
            && (old.status.promoted_from.is_some()
                || settings.driver.is_promoted(&old.status, &self.status));
        (own.head.follows(&other.head) && !is_waiting)
            || (!old.is_listed && self.has_name_of(&old.status, settings))
    }

    /// Whether it is a promoted copy of `old`, at the same address.
    pub(super) fn has_name_of(&self, old: &Status, settings: &Settings) -> bool {
        let is_promoted = old.lineage.is_none() || settings.driver.is_promoted(&self.status, old);
        let is_copy = self.contact.as_ref().is_some_and(|it| it.head.server == old.server);
        self.status.address == old.address && is_copy && is_promoted
    }
}

// === impl Choice ===

impl<'a> Choice<'a> {
    /// Rules out what the heads and the gateway's own past rule out.
    pub(super) fn new(all: &'a [Primary], settings: &Settings, history: &History) -> Self {
        let mut choice = Self { all, left: (0..all.len()).collect() };
        let (id, head) =
            (&settings.key_rules.id, |at: usize| all[at].contact.as_ref().map(|it| &it.head));
        choice.prefer(|at| head(at).is_some_and(|head| id.check(Some(head.id)).is_ok()));
        choice.prefer(|at| head(at).map(|head| head.id) == id.opened());
        choice.prefer(|at| head(at).is_some_and(|head| head.replaced_by.is_none()));
        choice.prefer(|at| !history.has_left(&all[at].status.server));
        choice.drop_if(|new, old| new.has_taken_over(old, settings));
        choice
    }

    /// Goes on with the servers whose sessions write, and then with the one that was promoted.
    pub(super) fn narrow(&mut self, advancing: &[usize], settings: &Settings) {
        let all = self.all;
        self.prefer(|at| advancing.contains(&at) && !all[at].status.lacks_replicas);
        self.drop_if(|new, old| new.has_replaced(old, settings));
        // Sessions in a roll call serve no key, but it can be the roll call of a later primary.
        let contacts = || all.iter().filter_map(|it| it.contact.as_ref());
        self.prefer(|at| {
            let own =
                all[at].contact.as_ref().filter(|it| it.is_verified() && advancing.contains(&at));
            own.is_some_and(|own| !contacts().any(|other| other.head.follows(&own.head)))
        });
    }

    /// `None` while several are left.
    pub(super) fn only(&self) -> Option<usize> {
        self.left.first().copied().filter(|_| self.left.len() == 1)
    }

    /// Keeps those that fit, if any does.
    pub(super) fn prefer(&mut self, fits: impl Fn(usize) -> bool) {
        if self.left.iter().any(|at| fits(*at)) {
            self.left.retain(|at| fits(*at));
        }
    }

    fn drop_if(&mut self, replaces: impl Fn(&Primary, &Primary) -> bool) {
        let (all, left) = (self.all, self.left.clone());
        self.prefer(|old| !left.iter().any(|new| *new != old && replaces(&all[*new], &all[old])));
    }
}
