//! Examines the ledger and the upstreams of a configuration.

mod upstreams;

use std::io;

use tokio_util::sync::CancellationToken;

use self::upstreams::upstreams;
use super::{
    ledger::backend,
    signals::{Signals, stop_requested},
};
use crate::{config::Setup, ledger::Finding};

/// Examines the ledger and all upstreams. A signal to stop ends it early, with the findings so far.
///
/// # Errors
///
/// The process can't receive signals.
pub(crate) async fn examine(config: &Setup) -> io::Result<Vec<Finding>> {
    let mut signals = Signals::new()?;
    let stop = CancellationToken::new();
    let stopped = stop.clone();
    let listening = tokio::spawn(async move {
        stop_requested(&mut signals).await;
        stopped.cancel();
    });
    let backend = backend(config);
    let (mut findings, upstreams) = tokio::join!(backend.examine(&stop), upstreams(config, &stop));
    findings.extend(upstreams);
    if stop.is_cancelled() {
        findings.push(Finding::fail("doctor", "was stopped before it was finished"));
    }
    listening.abort();
    Ok(findings)
}
