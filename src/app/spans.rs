//! Starts sending spans, and gives the collector new headers after a reload.

use std::sync::Arc;

use oncegate_core::{
    settings::ProcessEnvironment,
    telemetry::trace::Tracer,
    tls::{Mistake, Reloaded, client_config},
};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::error::RunError;
use crate::{
    config::{Otlp, Setup},
    gateway::proxy::Tls,
    telemetry::trace::{self, Collector, Exporter, Https},
};

/// Keeps spans sent. Call [`flush`](Self::flush) at the end.
pub(super) struct Spans {
    exporter: Exporter,
    collector: Collector,
    closing: CancellationToken,
    _following: DropGuard,
}

/// If tracing is off, the tracer does nothing.
pub(super) fn start(config: &Setup, gateway: &str) -> Result<(Tracer, Option<Spans>), RunError> {
    let off = || Ok((Tracer::default(), None));
    let Some(file) = &config.tracing else { return off() };
    let (otlp, warnings) = file.with_variables(&ProcessEnvironment);
    for warning in warnings {
        tracing::warn!(%warning, "configuration");
    }
    let Some(Otlp { export, tls, headers, compresses }) = otlp else {
        tracing::info!("tracing is off because of the OTEL variables");
        return off();
    };
    let closing = CancellationToken::new();
    // The reader has checked the files in `tracing.tls`, so a mistake comes from the environment.
    let https = match tls.map(|tls| https(tls, &closing)).transpose() {
        Ok(https) => https,
        Err(error) => {
            tracing::warn!(%error, "tracing is off; check the OTEL variables for certificates");
            return off();
        }
    };
    let collector = Collector::new(headers, https, compresses);
    let (tracer, exporter) =
        trace::start_export(export, collector.clone(), gateway).map_err(RunError::Tracing)?;
    let following = closing.clone().drop_guard();
    Ok((tracer, Some(Spans { exporter, collector, closing, _following: following })))
}

/// Whether a reload applies all changes of the section `tracing`.
pub(super) fn is_reloadable(old: &Setup, new: &Setup) -> bool {
    match (&old.tracing, &new.tracing) {
        (Some(old), Some(new)) => old.differs_only_in_headers(new),
        (old, new) => old.is_none() && new.is_none(),
    }
}

fn https(tls: Tls, closing: &CancellationToken) -> Result<Https, Mistake> {
    let Tls { files, server_name, min_version } = tls;
    let reloaded =
        Arc::new(Reloaded::new(files.load()?, move |it| client_config(it, min_version))?);
    let config = reloaded.changes();
    tokio::spawn(reloaded.follow(closing.clone()));
    Ok(Https { config, server_name: server_name.and_then(|name| name.try_into().ok()) })
}

// === impl Spans ===

impl Spans {
    /// Applies the headers of each later configuration, unless it means another collector.
    pub(super) fn follow(&self, mut in_effect: watch::Receiver<Arc<Setup>>) {
        let started = Arc::clone(&in_effect.borrow_and_update());
        let collector = self.collector.clone();
        tokio::spawn(self.closing.clone().run_until_cancelled_owned(async move {
            while in_effect.changed().await.is_ok() {
                let new = Arc::clone(&in_effect.borrow_and_update());
                if let Some(file) = new.tracing.as_ref().filter(|_| is_reloadable(&started, &new))
                    && let (Some(otlp), _) = file.with_variables(&ProcessEnvironment)
                {
                    collector.set_headers(otlp.headers);
                }
            }
        }));
    }

    pub(super) async fn flush(self) {
        self.exporter.flush().await;
    }
}
