//! Gives an oddly spelled request its alias: the id and the fingerprint of its plain spelling.
//!
//! The request keeps the id that every release gives it, and it is forwarded as it came.

use std::sync::Arc;

use oncegate_core::domain::{IdempotencyKey, KeyCarrier, KeyId, Scope, Subject};

use super::{
    FairSemaphore, Protection, Shared,
    fingerprint::{fingerprint, rewrite},
    plain::Plain,
    previous,
};
use crate::arbiter::{Alias, Call, Ids};

/// `call` and `ids` are those of the request as it came.
pub(super) async fn alias(
    Plain { id, fingerprint, subject, key }: Plain,
    (call, ids): (&Call, &Ids),
    previous_scope: Option<Scope>,
    (shared, settings): (&Shared, &Protection),
) -> Arc<Alias> {
    let plain = Call { key: id, subject, fingerprint, idempotency_key: key, ..call.clone() };
    let of_plain = previous::ids(&plain, previous_scope, shared, settings).await;
    Alias::new((plain, of_plain), (call, ids))
}

// === impl Protection ===

impl Protection {
    /// `None` unless the keys are orders, and this one has white space around it.
    #[doc(hidden)]
    pub fn trimmed_order(&self, key: &IdempotencyKey) -> Option<IdempotencyKey> {
        self.key_from.as_ref().filter(|_| self.has_order_keys())?.trim_key(key)
    }
}

// === impl Plain ===

impl Plain {
    /// `None` unless `key` is an order with white space around it. A client's key and an event's id are
    /// never trimmed. Cancel safe.
    pub async fn of_order(
        (subject, key): (&Arc<Subject>, &IdempotencyKey),
        (namespace, scope): (&str, Scope),
        settings: &Protection,
        threads: &FairSemaphore,
    ) -> Option<Box<Self>> {
        let (key, sources) = (settings.trimmed_order(key)?, settings.key_from.clone()?);
        // Boxed, so that the futures of all other requests stay small.
        Box::pin(async move {
            let path = settings.order.path_values(&subject.path);
            let (rules, required) = (settings.key, settings.needs_key());
            let trim = move |subject: &Subject| {
                let Subject { headers, body, query, .. } = subject;
                let query = query.as_deref().unwrap_or_default();
                let request = KeyCarrier { path: &path, query, headers, body };
                // Without an order, the key is that of the header.
                sources.read(request, rules, required).ok()??;
                Some(sources.trim_request(subject))
            };
            let subject = rewrite(subject, scope, threads, trim).await?;
            let id = KeyId::new(subject.secret.as_deref(), namespace, &scope, &key);
            let fingerprint = fingerprint(&subject, &settings.recipe, Some(scope), threads).await;
            Some(Box::new(Self { id, fingerprint, subject, key }))
        })
        .await
    }
}
