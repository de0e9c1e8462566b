//! Tells requests whether they may begin attempts in a lane, and under which key rules.

use std::sync::Arc;

use oncegate_ledger::stored_rules::StoredRules;

use super::{Runner, lane::View};
use crate::{rules, store::connection::Contact, trouble::Trouble};

// === impl Runner ===

impl Runner {
    /// Publishes the `View` that requests need to begin an attempt. If the lane isn't ready, it withdraws the
    /// view instead, and requests get the reason.
    pub(super) async fn publish(&mut self, contact: &Arc<Contact>) -> Result<(), Trouble> {
        let core = Arc::clone(&self.core);
        let lane = &core.lanes[self.slot];
        let rules = match self.ensure_ready(contact) {
            Ok(()) => self.rules(contact).await,
            Err(trouble) => Err(trouble),
        };
        let rules = match rules {
            Ok(rules) => rules,
            Err(trouble @ (Trouble::Store(_) | Trouble::NoLedger | Trouble::OldServer)) => {
                return Err(trouble);
            }
            // The head or the server has changed. The store will refuse the next batch, which leads to a check.
            Err(Trouble::Contended) => {
                lane.wake();
                lane.withdraw(Trouble::NoSession);
                return Ok(());
            }
            // No new attempt may begin, but the session goes on, so that running attempts can store their results.
            Err(trouble) => {
                core.report(Some(&trouble));
                lane.withdraw(trouble);
                return Ok(());
            }
        };
        let Some(lease) = lane.lease.borrow().clone() else { return Ok(()) };
        let is_same = lane.view.borrow().as_ref().is_ok_and(|view| {
            Arc::ptr_eq(&view.contact, contact)
                && Arc::ptr_eq(&view.lease, &lease)
                && Arc::ptr_eq(&view.rules, &rules)
        });
        if !is_same {
            debug_assert!(contact.is_verified(), "attempts can begin during a roll call");
            debug_assert!(contact.head.stopped.is_none(), "attempts can begin in a stopped ledger");
            let (session, contact) = (self.witness.session(), Arc::clone(contact));
            let view = View { session, contact, lease, rules, epoch: lane.epoch() };
            drop(lane.view.send_replace(Ok(Arc::new(view))));
            if core.lanes.iter().all(|lane| lane.usable().is_ok()) {
                core.report(None);
            }
        }
        Ok(())
    }

    fn ensure_ready(&self, contact: &Contact) -> Result<(), Trouble> {
        let seen = self.core.seen();
        let status = seen.status.as_ref().filter(|(status, _)| status.server == contact.server);
        if self.core.closing.is_cancelled() {
            return Err(Trouble::NoSession);
        }
        status.map_or(Ok(()), |(status, _)| Trouble::unless_safe(status))?;
        if let Some(servers) = &seen.undecided {
            return Err(Trouble::TwoPrimaries(servers.clone()));
        }
        if !contact.is_verified() {
            return Err(seen.silent.clone().map_or(Trouble::RollCall, Trouble::Silent));
        }
        // Without a status, the task in `monitor.rs` has not yet read this server's settings, or compared the
        // gateway's clock with those of the store and the other gateways. Attempts must wait for both.
        status.map(drop).ok_or(Trouble::NoSession)
    }

    /// Returns the key rules. Asks the store only for a new session, after a reload, and after a change of
    /// the head.
    async fn rules(&mut self, contact: &Contact) -> Result<Arc<StoredRules>, Trouble> {
        let (own, session) = (self.core.settings.key_rules.get(), self.witness.session());
        if self.agreed != Some(session) {
            if let Some(own) = &own {
                rules::agree(&self.core, &mut self.connection, &contact.server, &**own).await?;
            }
            (self.agreed, self.rules) = (Some(session), None);
        }
        if let Some(rules) = &self.rules
            && rules.own.as_ref().map(Arc::as_ptr).map(<*const _>::cast::<()>)
                == own.as_ref().map(Arc::as_ptr).map(<*const _>::cast::<()>)
        {
            return Ok(Arc::clone(rules));
        }
        let (found, text) = rules::read(&mut self.connection).await?;
        if found != *contact {
            return Err(Trouble::Contended);
        }
        if let Some(own) = &own {
            own.follow(&text, self.core.time.earliest());
        }
        Ok(Arc::clone(self.rules.insert(Arc::new(StoredRules::new(text.into(), own)))))
    }
}
