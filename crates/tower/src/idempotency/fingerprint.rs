//! Computes fingerprints without holding up the other requests of a thread.

use std::sync::Arc;

use oncegate_core::domain::{BodyMode, Fingerprint, Recipe, Scope, Subject};

use super::fair_semaphore::FairSemaphore;

/// Large bodies are hashed on other threads, a few at a time. Callers take turns.
pub async fn fingerprint(
    subject: &Arc<Subject>,
    recipe: &Arc<Recipe>,
    scope: Option<Scope>,
    threads: &FairSemaphore,
) -> Fingerprint {
    let for_bom = recipe.for_bom(&subject.body);
    let recipe = for_bom.as_ref().unwrap_or(recipe);
    if subject.body.len() <= max_at_once(recipe) {
        return subject.fingerprint(recipe);
    }
    let (large, how) = (Arc::clone(subject), Arc::clone(recipe));
    let hashed = threads.run(scope, move || large.fingerprint(&how)).await;
    hashed.unwrap_or_else(|| subject.fingerprint(recipe))
}

/// Bytes of a JSON body that are read without another thread.
pub(super) const MAX_JSON_AT_ONCE: usize = 16 * 1024;

/// How many bytes of a body take less time than moving it to another thread is worth: some 0.2 ms.
fn max_at_once(recipe: &Recipe) -> usize {
    match recipe.mode() {
        BodyMode::None => usize::MAX,
        BodyMode::Raw if recipe.ignored().any(|it| it.starts_with(Recipe::FORM)) => {
            MAX_JSON_AT_ONCE
        }
        BodyMode::Raw => 256 * 1024,
        BodyMode::Json { .. } | BodyMode::Form | BodyMode::Multipart => MAX_JSON_AT_ONCE,
    }
}
