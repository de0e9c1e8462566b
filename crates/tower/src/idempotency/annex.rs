//! Collects what the intent of a request stores about resends, its references and the probe.

use std::sync::Arc;

use oncegate_core::domain::{
    Annex, ClaimValues, KeyCarrier, KeyForm, PathValues, ReferenceRules, References, ReplacedKey,
    StoredKey, Subject,
};

use super::{Protection, Shared, fingerprint::MAX_JSON_AT_ONCE};
use crate::arbiter::Call;

/// `None` if there is nothing to store. Never fails a request.
pub(super) async fn annex(
    call: &Call,
    claims: &ClaimValues,
    shared: &Shared,
    settings: &Protection,
) -> Option<Arc<Annex>> {
    let replaced = settings.order.replaces_key.then(ReplacedKey::random);
    let form = || match replaced {
        Some(_) => KeyForm::Bare,
        None => KeyForm::of(call.subject.headers.get(&settings.header)),
    };
    let path = || settings.order.path_values(&call.subject.path);
    let resend = settings.resend_mark(shared.arbiter.clock(), form);
    let references = match &settings.references {
        None => None,
        Some(rules) if call.subject.body.len() <= MAX_JSON_AT_ONCE => {
            Some(read(rules, &path(), &call.subject, claims))
        }
        Some(rules) => {
            let (rules, subject, claims) =
                (Arc::clone(rules), Arc::clone(&call.subject), claims.clone());
            let path = path();
            // Boxed, so that the futures of all other requests stay small.
            let reading = move || read(&rules, &path, &subject, &claims);
            Box::pin(shared.hashing.run(call.permit.scope(), reading)).await
        }
    };
    let references =
        references.filter(|it| !it.0.is_empty()).map(|it| StoredKey::Plain(it.0.into()));
    let release = settings.probe_options.release.as_ref().filter(|_| !call.key.is_keyless());
    let sighting = release.map(|release| release.unseen());
    let annex = Annex { resend, replaced, sighting, references };
    (annex != Annex::default()).then(|| Arc::new(annex))
}

fn read(
    rules: &ReferenceRules,
    path: &PathValues,
    subject: &Subject,
    claims: &ClaimValues,
) -> References {
    let query = subject.query.as_deref().unwrap_or_default();
    rules.read(KeyCarrier { path, query, headers: &subject.headers, body: &subject.body }, claims)
}
