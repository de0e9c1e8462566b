//! Gives a request its second id while a scope, `key_secret` or the place of the key changes.

use std::sync::Arc;

use oncegate_core::domain::{IdempotencyKey, KeyId, KeyRules, Scope, Subject};

use super::{Protection, Shared, fingerprint::fingerprint};
use crate::arbiter::{Call, Ids, PreviousCall};

/// `scope` is the caller by the previous rules, if the request has all their parts.
pub(super) async fn ids(
    call: &Call,
    scope: Option<Scope>,
    shared: &Shared,
    settings: &Protection,
) -> Ids {
    let basis = settings.basis.clone();
    let (Some(rules), Some(scope)) = (&settings.previous, scope) else {
        return Ids { basis, ..Ids::default() };
    };
    let was_keyless = call.key.is_keyless()
        || settings.order.leaves_header && !call.subject.headers.contains_key(&settings.header);
    if let Some(keyless) = settings.keyless.as_ref().filter(|_| was_keyless) {
        let subject =
            Arc::new(Subject { secret: rules.secret.clone(), ..Subject::clone(&call.subject) });
        let (key, fingerprint) = keyless
            .identify(&subject, &settings.namespace, (&rules.scope, scope), &shared.hashing)
            .await;
        let policy = Arc::clone(&keyless.policy);
        let call = Call {
            key,
            subject,
            fingerprint,
            policy,
            stored_key: None,
            inquiry: None,
            ..call.clone()
        };
        return Ids { basis, previous: Some(PreviousCall::new(call)), ..Ids::default() };
    }
    let mut call = call.clone();
    if settings.order.leaves_header {
        let (headers, name) = (&call.subject.headers, &settings.header);
        let Ok(Some(key)) = IdempotencyKey::read(headers, name, KeyRules::ANY) else {
            return Ids { basis, ..Ids::default() };
        };
        call.idempotency_key = key;
        call.stored_key = headers.get(name).filter(|_| settings.store_key).cloned();
    }
    let key =
        KeyId::new(rules.secret.as_deref(), &settings.namespace, &scope, &call.idempotency_key);
    let (mut subject, mut own) = (Arc::clone(&call.subject), call.fingerprint.clone());
    if rules.secret != shared.secret {
        subject = Arc::new(Subject { secret: rules.secret.clone(), ..Subject::clone(&subject) });
        own = fingerprint(&subject, &settings.recipe, call.permit.scope(), &shared.hashing).await;
    }
    let call = Call { key, subject, fingerprint: own, ..call };
    Ids { basis, previous: Some(PreviousCall::new(call)), ..Ids::default() }
}
