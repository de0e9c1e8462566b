//! Offers a request that has succeeded to the probe, as a control for `release_after`.

use std::sync::Arc;

use oncegate_core::domain::{Clock, References, Scope, StoredKey, Subject};

use super::Probing;
use crate::{
    arbiter::{KeyedCall, Verdict},
    probe::{Control, Places, Shape},
};

/// A request whose verdict is still open.
pub(super) struct Candidate {
    control: Control,
    subject: Arc<Subject>,
    caller: Option<Scope>,
    shape: Shape,
    places: Places,
}

// === impl Candidate ===

impl Candidate {
    /// `None` if the route has no `release_after`, or if this request's value can vouch for no other.
    pub(super) fn of(call: &KeyedCall, probe: &Probing, clock: &Clock) -> Option<Box<Self>> {
        let Probing::Frees(rule, release) = probe else { return None };
        let places = release.places(call.annex.as_ref()?)?;
        let reference: Option<Box<str>> =
            match (rule.target.reference(), &call.annex.as_ref()?.references) {
                (None, _) => None,
                (Some(name), Some(StoredKey::Plain(all))) => {
                    Some(References(all.to_vec()).get(name)?.into())
                }
                (Some(_), _) => return None,
            };
        let (key, begun_at) = (call.stored_key.clone()?, clock.wall());
        let shape = reference
            .as_deref()
            .map_or_else(|| Shape::of_key(key.as_bytes()), Shape::of_reference)
            .ok()?;
        // The header shares its memory with the connection's buffer.
        let key = http::HeaderValue::from_bytes(key.as_bytes()).ok()?;
        Some(Box::new(Self {
            control: Control { id: call.key, key, reference, begun_at },
            subject: Arc::clone(&call.subject),
            caller: call.permit.scope(),
            shape,
            places,
        }))
    }

    /// A later attempt is no control: its operation can be that of an earlier one.
    pub(super) fn offer<L>(self, verdict: &Verdict<L>, probe: &Probing) {
        if let (Verdict::Executed { record, .. }, Probing::Frees(_, release)) = (verdict, probe)
            && record.response.status.is_success()
            && record.attempt == 1
        {
            let kind = release.kind(
                self.subject.method.as_str(),
                &self.subject.path,
                self.shape,
                self.places,
            );
            release.add(kind, self.caller, self.control);
        }
    }
}
