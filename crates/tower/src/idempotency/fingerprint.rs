//! Computes fingerprints without holding up the other requests of a thread.

use std::sync::Arc;

use oncegate_core::domain::{BodyMode, Fingerprint, Recipe, Scope, Subject};

use super::fair_semaphore::FairSemaphore;

/// Equal lines of `Authorization` count as one. Large bodies are hashed on other threads, a few at a time.
/// Callers take turns.
pub async fn fingerprint(
    subject: &Arc<Subject>,
    recipe: &Arc<Recipe>,
    scope: Option<Scope>,
    threads: &FairSemaphore,
) -> Fingerprint {
    let once = subject.with_one_authorization(recipe).map(Arc::new);
    fingerprint_or_bytes(once.as_ref().unwrap_or(subject), recipe, scope, threads).await.0
}

/// Also returns whether the recipe couldn't read the body. Here each line of `Authorization` counts, because
/// the ids of requests without a key depend on that.
pub(super) async fn fingerprint_or_bytes(
    subject: &Arc<Subject>,
    recipe: &Arc<Recipe>,
    scope: Option<Scope>,
    threads: &FairSemaphore,
) -> (Fingerprint, bool) {
    let for_bom = recipe.for_bom(&subject.body);
    let recipe = for_bom.as_ref().unwrap_or(recipe);
    if subject.body.len() <= max_at_once(recipe) {
        return subject.fingerprint_or_bytes(recipe);
    }
    let (large, how) = (Arc::clone(subject), Arc::clone(recipe));
    let hashed = threads.run(scope, move || large.fingerprint_or_bytes(&how)).await;
    hashed.unwrap_or_else(|| subject.fingerprint_or_bytes(recipe))
}

/// Rewrites a request. A large one takes its turn on another thread.
pub(super) async fn rewrite(
    subject: &Arc<Subject>,
    scope: Scope,
    threads: &FairSemaphore,
    rewrite: impl FnOnce(&Subject) -> Option<Subject> + Clone + Send + 'static,
) -> Option<Arc<Subject>> {
    if subject.body.len() > MAX_JSON_AT_ONCE {
        let (large, rewrite) = (Arc::clone(subject), rewrite.clone());
        if let Some(rewritten) = threads.run(Some(scope), move || rewrite(&large)).await {
            return rewritten.map(Arc::new);
        }
    }
    rewrite(subject).map(Arc::new)
}

/// Bytes of a JSON body that are read without another thread.
pub(super) const MAX_JSON_AT_ONCE: usize = 16 * 1024;

/// How many bytes of a body take less time than moving it to another thread is worth: some 0.2 ms.
fn max_at_once(recipe: &Recipe) -> usize {
    match recipe.mode {
        BodyMode::None => usize::MAX,
        BodyMode::Raw if recipe.ignored.iter().any(|it| it.field().is_some()) => MAX_JSON_AT_ONCE,
        BodyMode::Raw => 256 * 1024,
        BodyMode::Json | BodyMode::Form | BodyMode::Multipart => MAX_JSON_AT_ONCE,
    }
}
