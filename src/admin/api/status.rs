//! Shows what this gateway is, whether it is ready, and how it treats each route.

use std::time::Duration;

use axum::{extract::State, response::Response};
use oncegate_core::{domain::Code, telemetry::Outcome};

use super::{Api, answer, visitor::Visitor};
use crate::{
    admin::{
        Readiness,
        types::{RefusedLately, Status},
        verdict,
    },
    telemetry::{Metrics, Sample},
};

/// What a status is read from.
#[derive(Clone)]
pub(super) struct Gateway {
    pub(super) api: Api,
    pub(super) readiness: Readiness,
    pub(super) metrics: Metrics,
}

pub(super) async fn show(State(gateway): State<Gateway>, visitor: Visitor) -> Response {
    let status = gateway.status(&visitor).await;
    answer(&Status { notices: verdict::of_status(&status), ..status })
}

/// `samples` has the oldest first.
fn refused_lately(samples: &[Sample]) -> RefusedLately {
    let mut age = Duration::ZERO;
    let recent = samples.iter().rev().take_while(|sample| {
        let is_recent = age.as_secs() < RefusedLately::SECONDS;
        age += sample.elapsed;
        is_recent
    });
    let recent: Vec<_> = recent.collect();
    let count = |code| {
        let outcome = Outcome::Refused(code).label();
        recent.iter().filter_map(|sample| sample.requests.get(outcome)).sum()
    };
    RefusedLately {
        ledger_unavailable: count(Code::LedgerUnavailable),
        overloaded: count(Code::Overloaded),
        verifier_unavailable: count(Code::VerifierUnavailable),
        upstream_unreachable: count(Code::UpstreamUnreachable),
    }
}

// === impl Gateway ===

impl Gateway {
    /// It has no notices yet.
    pub(super) async fn status(&self, visitor: &Visitor) -> Status {
        let Self { api, readiness, metrics } = self;
        let census = api.look().await.ok().map(|look| look.census);
        let undecided = match census {
            Some(_) => api.known.lock().await.undecided(&*api.directory),
            None => Vec::new(),
        };
        let trouble = readiness.check(true).err().map(|reason| reason.to_string());
        Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            gateway: api.directory.gateway().to_string(),
            started_at: metrics.started_at().to_rfc3339(),
            uptime_seconds: metrics.uptime().as_secs(),
            ready: trouble.is_none(),
            trouble,
            ledger_trouble: readiness.ledger_trouble(),
            store_used_percent: metrics.store_used_percent(),
            unknown_keys: census.map(|it| it.unknown),
            keys_awaiting_retry: census.map(|it| it.awaiting_retry),
            undecided,
            keys_ignored: metrics.keys_ignored(),
            refused_lately: refused_lately(&metrics.samples()),
            was_unprotected: api.directory.was_unprotected(),
            operator: visitor.operator.as_deref().map(str::to_owned),
            role: visitor.role.as_str().to_owned(),
            routes: api.directory.routes(),
            notices: Vec::new(),
        }
    }
}
