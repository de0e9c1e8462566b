//! Takes the alias of a request before its key, and ends the alias after the key.
//!
//! Two tries of one request can be spelled differently, for example with and without white space around the order
//! number, or with one and with two equal lines of their caller's header. They then get different key ids. The
//! *alias* of a request is the id of its plain, normalised spelling. A request that is spelled otherwise locks its
//! alias as well as its key, so that only one spelling runs. [`Link`] records in the ledger that the two belong
//! together.
//!
//! All of this runs in the attempt's task. If the task is dropped before anything can have been sent, the alias is
//! freed. If the task is dropped later, the alias becomes unknown. Whenever `Operator::show` reads an unknown
//! alias, the alias *follows* its key: it gets a copy of the key's response, or is freed if the key is gone.

use std::sync::Arc;

use oncegate_core::domain::{Cause, KeyId, Link, Record};
use oncegate_ledger::{Begun, Hold, KeyState, LedgerError};

use super::{Arbiter, KeyedCall, Verdict, begin::Answered};

/// The alias of a request that runs.
pub(super) struct Taken {
    /// The request in its plain spelling, under the id that the ledger has chosen.
    call: Arc<KeyedCall>,
    /// The lock of the alias. `None` if the alias is already in the ledger and so can't be locked. That is the case
    /// for a resend, because the alias of an unknown key is unknown, too.
    hold: Option<Hold>,
}

/// The ledger's answer, whether the upstream will be asked again, and the alias to end.
pub(super) type Began = (Answered, bool, Option<Box<Taken>>);

/// How often a request starts again because its key or its alias has just become free.
const MAX_RESTARTS: usize = 2;

// === impl Taken ===

impl Taken {
    /// The record that the alias gets a copy of, if the verdict has one.
    pub(super) fn record_of<L>(verdict: &Verdict<L>) -> Option<Arc<Record>> {
        match verdict {
            Verdict::Executed { record, .. } | Verdict::Replay { record, .. } => {
                Some(Arc::clone(record))
            }
            Verdict::NotStored { .. } | Verdict::Shared { .. } | Verdict::Refused(_) => None,
        }
    }
}

// === impl Arbiter ===

impl Arbiter {
    /// Whether an alias follows its key, also after a decision of an operator.
    pub(crate) fn can_settle_aliases(&self) -> bool {
        self.0.operator.is_some()
    }

    /// Like [`begin_or_inquire`](Self::begin_or_inquire), for a request that can have an alias.
    pub(super) async fn begin_all(&self, current: &Arc<KeyedCall>) -> Began {
        if let Some(alias) = &current.alias {
            // Boxed, so that the futures of all other requests stay small.
            return Box::pin(self.begin_with_alias(current, &alias.call)).await;
        }
        let (answered, is_asking) = self.begin_or_inquire(current).await;
        (answered, is_asking, None)
    }

    /// Ends the alias, if the request has one. `record` is the record of `key`, if the attempt has stored one.
    pub(super) async fn end_any_alias(
        &self,
        alias: Option<Box<Taken>>,
        key: KeyId,
        record: Option<Arc<Record>>,
    ) {
        if let Some(alias) = alias {
            Box::pin(self.end_alias(*alias, key, record)).await;
        }
    }

    /// Begins the alias, and then the key. If the alias is completed or unknown, or belongs to a different request,
    /// the ledger's result for the key still applies as long as the key exists. Without the key, the request gets
    /// the result for the alias.
    async fn begin_with_alias(&self, current: &Arc<KeyedCall>, alias: &Arc<KeyedCall>) -> Began {
        let by_alias = |answered: Answered, is_asking: bool| -> Began {
            current.select(answered.0.key);
            (answered, is_asking, None)
        };
        for _ in 0..=MAX_RESTARTS {
            let ((call, begun), _) = self.begin_past_alias(alias).await;
            let hold = match begun {
                // The alias has the same id as the key. This happens with `previous_key`, where the previous id of
                // both spellings comes from the key header. It also happens if only one of the two scopes has a
                // repeated header. The request would wait for its own lock, so it frees the alias and goes on
                // without one.
                Ok(Begun::Owner(hold)) if current.has_id(call.key) => {
                    drop(hold.release().await);
                    let (answered, is_asking) = self.begin_or_inquire(current).await;
                    return (answered, is_asking, None);
                }
                Ok(Begun::Owner(hold)) => Some(hold),
                Ok(Begun::InProgress) | Err(_) => return by_alias((call, begun), false),
                Ok(begun) => match self.is_stored(current).await {
                    Ok(true) => None,
                    Ok(false) if matches!(begun, Begun::Unknown(_)) => {
                        match self.begin_or_inquire(alias).await {
                            ((_, Ok(Begun::Owner(hold))), _) => drop(hold.release().await),
                            (answered, is_asking) => return by_alias(answered, is_asking),
                        }
                        continue;
                    }
                    Ok(false) => return by_alias((call, Ok(begun)), false),
                    Err(error) => return by_alias((call, Err(error)), false),
                },
            };
            if let Some(began) = self.begin_key(current, Taken { call, hold }).await {
                return began;
            }
        }
        ((Arc::clone(current), Ok(Begun::InProgress)), false, None)
    }

    /// Begins the key after the alias. Returns `None` if the key has become free while the request doesn't hold the
    /// alias. The request must then start again, because a first attempt may only run while it holds its alias.
    async fn begin_key(&self, current: &Arc<KeyedCall>, alias: Taken) -> Option<Began> {
        let mut linked = Arc::clone(current);
        Arc::make_mut(&mut linked).origin.link = Some(Arc::new(Link::Alias(alias.call.key)));
        let ((call, begun), is_asking) = self.begin_or_inquire(&linked).await;
        let begun = match begun {
            Ok(Begun::Owner(key)) => {
                // Once its gate is open, the alias becomes unknown if its hold is dropped. The gate is opened only
                // now that the key's intent is stored, so that a request that finds the alias unknown also finds
                // the key.
                if alias.hold.as_ref().map_or(key.attempt() > 1, |it| it.gate().open().is_ok()) {
                    return Some(((call, Ok(Begun::Owner(key))), is_asking, Some(Box::new(alias))));
                }
                drop(key.release().await);
                alias.hold.as_ref()?;
                Err(LedgerError::SessionLostBeginning)
            }
            begun => begun,
        };
        if let Some(hold) = alias.hold {
            drop(hold.release().await);
        }
        Some(((call, begun), is_asking, None))
    }

    /// Gives the alias the state in which the attempt has left `key`. If that fails, the alias becomes
    /// unknown.
    async fn end_alias(&self, Taken { call, hold }: Taken, key: KeyId, of: Option<Arc<Record>>) {
        let is_redirected_to_alias = |record: &Record| {
            record.response.next_hop().is_some_and(|next| next.digest == call.fingerprint.digest)
        };
        let is_ended = match (hold, of) {
            (None, _) => false,
            // The response redirects to the plain spelling. If the alias stored a copy, the request that
            // follows the redirect would be redirected to itself.
            (Some(hold), Some(record)) if is_redirected_to_alias(&record) => {
                hold.release().await.is_ok()
            }
            (Some(hold), Some(record)) => {
                let copy = record.response.for_alias();
                let retention = copy.retention(call.policy.retention.completed);
                self.0.stored.add(call.permit.scope(), copy.stored_bytes(), retention);
                self.0.caller_limit.add_completed(&call, copy.stored_bytes(), retention);
                let sealed = self.0.sealing.seal(&call.key, hold.token(), &copy);
                hold.commit(sealed.unwrap_or_else(|| copy.without_cookies())).await.is_ok()
            }
            (Some(hold), None) if matches!(self.0.ledger.may_have(key).await, Ok(false)) => {
                hold.release().await.is_ok()
            }
            (Some(hold), None) => {
                drop(hold.abandon(Cause::HolderGone).await);
                false
            }
        };
        if let Some(operator) = self.0.operator.as_ref().filter(|_| !is_ended) {
            drop(operator.show(call.key).await);
        }
    }

    /// Begins an attempt. The id of this request can be the alias of another request's key. If the ledger reports
    /// such an alias as unknown, this lets the alias follow its key. If that key is completed or gone, it then
    /// begins again.
    ///
    /// Also returns the id of the other request's key if that key is not completed, so that the probe can ask about
    /// it.
    pub(super) async fn begin_past_alias(
        &self,
        current: &Arc<KeyedCall>,
    ) -> (Answered, Option<KeyId>) {
        let (call, mut begun) = self.begin(current).await;
        let may_be_alias = match &begun {
            Ok(Begun::Unknown(intent)) => intent.origin.is_alias(),
            begun => matches!(begun, Ok(Begun::FingerprintMismatch(KeyState::Unknown, _))),
        };
        let Some(operator) = self.0.operator.as_ref().filter(|_| may_be_alias) else {
            return ((call, begun), None);
        };
        // Boxed, so that the futures of all other requests stay small.
        Box::pin(async move {
            let key = match operator.show(call.key).await {
                Ok(Some(key)) if key.state != KeyState::Completed => {
                    // An alias always says that its holder is gone. Only its key knows whether it can still heal.
                    if let Ok(Begun::Unknown(intent)) = &mut begun {
                        intent.cause = key.cause.or(intent.cause);
                    }
                    Some(key.key)
                }
                Ok(_) => return (self.begin(current).await, None),
                Err(_unavailable) => None,
            };
            ((call, begun), key)
        })
        .await
    }
}
