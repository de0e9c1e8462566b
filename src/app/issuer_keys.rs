//! Keeps a hot restart or a reload from replacing a verifier that has its issuer's keys by one that has none.
//!
//! Such a gateway would be ready, and return 503 for each payment.

use std::time::Duration;

use tokio::time::Instant;

use crate::{config::Config, verifier::Verifier};

/// A verifier of a protected route has got no keys in time.
#[derive(Debug, thiserror::Error)]
#[error(
    "the verifier `{verifier}` has got no keys within {limit:?}, so its payments would get 503: \
     {cause}; try again when `oncegate doctor` can read the issuer's keys"
)]
pub(crate) struct NoKeys {
    verifier: String,
    limit: Duration,
    cause: String,
}

/// Enough for three reads. The old process serves meanwhile.
const RESTART_LIMIT: Duration = Duration::from_secs(30);

/// Shorter, because the gateway obeys no signal during a reload.
const RELOAD_LIMIT: Duration = Duration::from_secs(5);

/// The names of the verifiers that already refuse payments for lack of keys.
pub(super) fn lacking(config: &Config) -> Vec<&str> {
    of_protected_routes(config).filter(|it| it.lacks_keys()).map(name).collect()
}

/// Waits for the keys of a new process, except for those that the old one is `lacking`, too. Its
/// verifiers must have started. Cancel safe.
pub(super) async fn before_takeover(config: &Config, lacking: &[String]) -> Result<(), NoKeys> {
    let needed =
        of_protected_routes(config).filter(|it| !lacking.iter().any(|old| old == name(it)));
    wait(needed.collect(), RESTART_LIMIT).await
}

/// Waits for the keys of each verifier that works in the `old` configuration, and has another source
/// in the `new` one. A file is left out, because emptying it is the way to revoke its keys. Cancel safe.
pub(super) async fn before_reload(old: &Config, new: &Config) -> Result<(), NoKeys> {
    let working: Vec<_> =
        of_protected_routes(old).filter(|it| !it.lacks_keys()).map(name).collect();
    let needed = of_protected_routes(new)
        .filter(|it| working.contains(&name(it)) && it.settings().kind.file().is_none());
    wait(needed.collect(), RELOAD_LIMIT).await
}

/// All verifiers read at the same time, so they share the `limit`.
async fn wait(verifiers: Vec<&Verifier>, limit: Duration) -> Result<(), NoKeys> {
    let start = Instant::now();
    for verifier in verifiers {
        if verifier.lacks_keys() {
            tracing::info!(verifier = name(verifier), "waiting for the keys of an issuer");
        }
        let waited = verifier.wait_for_keys(limit.saturating_sub(start.elapsed())).await;
        waited.map_err(|cause| NoKeys { verifier: name(verifier).to_owned(), limit, cause })?;
    }
    Ok(())
}

/// A route in shadow mode forwards what its verifier can't check, and `admin.sso` sees no payment.
fn of_protected_routes(config: &Config) -> impl Iterator<Item = &Verifier> {
    let rules = config.routes.iter().filter_map(|route| route.idempotency.as_ref());
    let names: Vec<_> = rules.filter_map(|it| Some(it.verifier.as_ref()?.name())).collect();
    let used = config.verifiers.iter().filter(move |it| names.contains(&it.name()));
    used.filter_map(|it| it.get().ok()).map(AsRef::as_ref)
}

fn name(verifier: &Verifier) -> &str {
    &verifier.settings().name
}
