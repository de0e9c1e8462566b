//! Protects requests without a key: their caller and their fingerprint are the key.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use http::{HeaderMap, header::CONTENT_TYPE};
use oncegate_core::{
    domain::{
        BodyMode, CallerRule, Fingerprint, IdempotencyKey, KeyId, Recipe, Retention, Scope, Subject,
    },
    telemetry::compared_as_bytes,
};
use oncegate_ledger::Observed;

use super::{
    fair_semaphore::FairSemaphore,
    fingerprint::{fingerprint_or_bytes, rewrite},
    plain::Plain,
};
use crate::{arbiter::Policy, watch::Tally};

const TARGET: &str = "oncegate::gateway::idempotency::keyless";

/// The `keyless` of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyless {
    /// That of the route, with `window` and `unknown` as its retention.
    pub policy: Arc<Policy>,
    recipe: Arc<Recipe>,
    /// A browser chooses a new boundary for each click, which must not make a new key.
    multipart: Arc<Recipe>,
}

/// What identifies a request without a key.
#[derive(Debug)]
pub struct Identified {
    pub id: KeyId,
    pub fingerprint: Fingerprint,
    /// Set if its plain spelling has another id.
    pub plain: Option<Box<Plain>>,
    /// Whether its body can't be read in any spelling, so that each other byte makes it a new request.
    pub is_by_bytes: bool,
}

/// Reports the bodies of one route that are compared as bytes.
#[derive(Debug, Default)]
pub struct ByteCounter {
    has_logged: AtomicBool,
}

// === impl Keyless ===

impl Keyless {
    pub(super) fn new(retention: Retention, policy: &Policy, recipe: &Arc<Recipe>) -> Self {
        let headers = recipe.headers.iter().filter(|name| **name != CONTENT_TYPE).cloned();
        let in_query = recipe.ignored().filter(|it| it.starts_with(Recipe::QUERY));
        let multipart = Recipe::new(BodyMode::Multipart, headers.collect(), recipe.authority)
            .ignoring(in_query.map(str::to_owned).collect());
        Self {
            policy: Arc::new(Policy { retention, ..policy.clone() }),
            recipe: Arc::clone(recipe),
            multipart: Arc::new(multipart),
        }
    }

    /// Returns the id and the fingerprint of a request whose caller is `scope` by `rule`. Cancel safe.
    pub async fn identify(
        &self,
        subject: &Arc<Subject>,
        namespace: &str,
        payer: (&CallerRule, Scope),
        threads: &FairSemaphore,
    ) -> (KeyId, Fingerprint) {
        let identified = self.as_spelled(subject, namespace, payer, threads).await;
        (identified.id, identified.fingerprint)
    }

    /// Also identifies the plain spelling of the request. Cancel safe.
    pub async fn identify_all(
        &self,
        subject: &Arc<Subject>,
        namespace: &str,
        payer: (&CallerRule, Scope),
        threads: &FairSemaphore,
    ) -> Identified {
        let own = self.as_spelled(subject, namespace, payer, threads).await;
        if !own.is_by_bytes && !subject.is_encoded() {
            return own;
        }
        // Boxed, so that the futures of all other requests stay small.
        Box::pin(async move {
            let recipe = Arc::clone(&own.fingerprint.recipe);
            let plain = rewrite(subject, payer.1, threads, move |it| it.plain(&recipe)).await;
            let Some(subject) = plain else { return own };
            let Identified { id, fingerprint, is_by_bytes, .. } =
                self.as_spelled(&subject, namespace, payer, threads).await;
            let plain = Plain { id, fingerprint, subject, key: IdempotencyKey::absent() };
            Identified { plain: (id != own.id).then(|| Box::new(plain)), is_by_bytes, ..own }
        })
        .await
    }

    async fn as_spelled(
        &self,
        subject: &Arc<Subject>,
        namespace: &str,
        (rule, scope): (&CallerRule, Scope),
        threads: &FairSemaphore,
    ) -> Identified {
        let recipe = if is_multipart(&subject.headers) { &self.multipart } else { &self.recipe };
        let (own, is_by_bytes) = fingerprint_or_bytes(subject, recipe, Some(scope), threads).await;
        // Only a verified claim shows that two tokens belong to one payer.
        let credentials = rule.claims().next().is_none().then_some(&subject.headers);
        let id = KeyId::keyless(subject.secret.as_deref(), namespace, &scope, credentials, &own);
        Identified { id, fingerprint: own, plain: None, is_by_bytes }
    }
}

// === impl ByteCounter ===

impl ByteCounter {
    /// Counts a request, and logs the first one.
    pub fn count(&self, route: &str, request_id: &str, tally: Option<&Tally>) {
        compared_as_bytes(route, 1);
        if let Some(tally) = tally {
            tally.defer(route, Observed::ComparedAsBytes);
        }
        if !self.has_logged.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                target: TARGET,
                route,
                request_id,
                "`keyless` can't read a body, so it compares the bytes, and a retry with other \
                 bytes runs again; check `fingerprint.body` and the client; further requests are \
                 only counted"
            );
        }
    }
}

fn is_multipart(headers: &HeaderMap) -> bool {
    const PREFIX: &[u8] = b"multipart/";
    let start = headers.get(CONTENT_TYPE).and_then(|it| it.as_bytes().get(..PREFIX.len()));
    start.is_some_and(|start| start.eq_ignore_ascii_case(PREFIX))
}
