//! Tells the gateway's tally which requests ran, so that it can count possible duplicates.

use super::keyed_route::KeyedRoute;
use crate::{
    arbiter::{Attempt, Call, Disposition, Execution},
    watch::RunDigest,
};

/// Reports a run when dropped, because an attempt that is aborted may have run, too.
pub(super) struct Running<'a> {
    digest: Option<RunDigest>,
    route: &'a KeyedRoute,
}

/// `None` outside a gateway, and if all callers have the same scope.
pub(super) fn digest(call: &Call, route: &KeyedRoute) -> Option<RunDigest> {
    let request = (&*route.settings.namespace, &call.idempotency_key, &call.fingerprint);
    Some(route.shared.tally.as_ref()?.digest(request, call.permit.scope()?, call.key))
}

// === impl Running ===

impl<'a> Running<'a> {
    pub(super) fn new(digest: Option<RunDigest>, attempt: &Attempt, route: &'a KeyedRoute) -> Self {
        // The first attempt has reported the key of a later one.
        Self { digest: digest.filter(|_| attempt.number == 1), route }
    }

    pub(super) fn end<L>(mut self, execution: Execution<L>) -> Execution<L> {
        let ran = match &execution {
            // The request that follows a redirect stands for the operation.
            Execution::Answered { stored, disposition, .. } => {
                *disposition != Disposition::Release && stored.next_hop().is_none()
            }
            Execution::NotSent | Execution::Lapsed => false,
            Execution::InUse { .. } | Execution::Interrupted | Execution::TimedOut => true,
        };
        self.digest = self.digest.filter(|_| ran);
        execution
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if let (Some(digest), Some(tally)) = (self.digest, &self.route.shared.tally) {
            tally.ran(&self.route.settings.route, digest);
        }
    }
}
