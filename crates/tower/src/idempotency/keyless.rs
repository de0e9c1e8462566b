//! Protects requests without a key: their caller and their fingerprint are the key.

use std::sync::Arc;

use http::{HeaderMap, header::CONTENT_TYPE};
use oncegate_core::domain::{
    BodyMode, CallerRule, Fingerprint, KeyId, Recipe, Retention, Scope, Subject,
};

use super::{fair_semaphore::FairSemaphore, fingerprint::fingerprint};
use crate::arbiter::Policy;

/// The `keyless` of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyless {
    /// That of the route, with `window` and `unknown` as its retention.
    pub policy: Arc<Policy>,
    recipe: Arc<Recipe>,
    /// A browser chooses a new boundary for each click, which must not make a new key.
    multipart: Arc<Recipe>,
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
        (rule, scope): (&CallerRule, Scope),
        threads: &FairSemaphore,
    ) -> (KeyId, Fingerprint) {
        let recipe = if is_multipart(&subject.headers) { &self.multipart } else { &self.recipe };
        let own = fingerprint(subject, recipe, Some(scope), threads).await;
        // Only a verified claim shows that two tokens belong to one payer.
        let credentials = rule.claims().next().is_none().then_some(&subject.headers);
        (KeyId::keyless(subject.secret.as_deref(), namespace, &scope, credentials, &own), own)
    }
}

fn is_multipart(headers: &HeaderMap) -> bool {
    const PREFIX: &[u8] = b"multipart/";
    let start = headers.get(CONTENT_TYPE).and_then(|it| it.as_bytes().get(..PREFIX.len()));
    start.is_some_and(|start| start.eq_ignore_ascii_case(PREFIX))
}
