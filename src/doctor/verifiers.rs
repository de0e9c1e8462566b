//! Tries each verifier.

use oncegate_ledger::{Finding, Severity};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{config::Config, gateway::NamedVerifier};

/// One finding for each verifier, in the order of the file.
pub(super) async fn verifiers(config: &Config, stop: &CancellationToken) -> Vec<Finding> {
    let numbered = config.verifiers.iter().cloned().enumerate();
    let checks: JoinSet<_> =
        numbered.map(|(place, verifier)| async move { (place, check(&verifier).await) }).collect();
    let mut found = stop.run_until_cancelled(checks.join_all()).await.unwrap_or_default();
    found.sort_by_key(|(place, _)| *place);
    found.into_iter().map(|(_, finding)| finding).collect()
}

async fn check(verifier: &NamedVerifier) -> Finding {
    let subject = format!("verifier {}", verifier.name());
    let examined = match verifier.get() {
        Ok(running) => running.examine().await,
        Err(mistake) => Err(mistake.to_string()),
    };
    match examined {
        Ok(detail) => Finding::new(Severity::Ok, subject, detail),
        Err(detail) => Finding::fail(subject, detail),
    }
}
