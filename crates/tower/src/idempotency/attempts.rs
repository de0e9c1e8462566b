//! Decides whether a request has succeeded or failed, and counts it for the metrics and the report.
//!
//! Only a response of the API can be a success. Each error of the gateway is a failure, except `in-progress`.

use std::sync::Arc;

use http::{Method, StatusCode};
use oncegate_core::{
    domain::Code,
    telemetry::{AttemptMetrics, Outcome},
};
use tokio::time::Instant;

use super::Protection;
use crate::{
    arbiter::{Disposition, Execution},
    counts::{Cause, Results, Tally},
};

/// Counts the requests of one route.
#[derive(Debug)]
pub struct Attempts {
    methods: Vec<Method>,
    is_webhook: bool,
    metrics: AttemptMetrics,
    results: Arc<Results>,
}

// === impl Attempts ===

impl Attempts {
    pub fn new(tally: &Tally, settings: &Protection) -> Self {
        Self {
            methods: settings.methods.clone(),
            is_webhook: settings.webhook().is_some(),
            metrics: AttemptMetrics::new(&settings.route),
            results: tally.results(&settings.route),
        }
    }

    /// Whether requests with this method count.
    pub fn includes(&self, method: &Method) -> bool {
        self.methods.contains(method)
    }

    /// Counts a request that has got a response.
    pub fn count(&self, outcome: Outcome, status: StatusCode, now: Instant) {
        let is_delivered = self.is_webhook && status.is_success();
        match outcome {
            Outcome::Refused(code) => self.refused(code),
            _ if status.as_u16() >= 400 => self.failed(Cause::Status(status)),
            // Otherwise retries would hide an outage.
            Outcome::Replayed | Outcome::Joined => {}
            Outcome::Released if !is_delivered => self.failed(Cause::Released(status)),
            Outcome::UpstreamUnknown if !is_delivered => self.failed(Cause::Unknown(status)),
            Outcome::Executed | Outcome::Passed | Outcome::Released | Outcome::UpstreamUnknown => {
                self.metrics.succeeded();
                self.results.succeeded(now);
            }
        }
    }

    /// Counts an attempt whose client has left. It gets no response, and its retry gets a replay.
    #[cold]
    pub(super) fn count_abandoned<L>(&self, execution: &Execution<L>) {
        let (outcome, status) = match execution {
            Execution::Answered { stored, disposition, .. } => match disposition {
                Disposition::Store => (Outcome::Executed, stored.status),
                Disposition::Release => (Outcome::Released, stored.status),
                Disposition::Unknown => (Outcome::UpstreamUnknown, stored.status),
            },
            Execution::InUse { response, .. } => (Outcome::UpstreamUnknown, response.status),
            Execution::NotSent => return self.refused(Code::UpstreamUnreachable),
            Execution::Lapsed => return self.refused(Code::SessionLost),
            Execution::Interrupted => return self.refused(Code::UpstreamInterrupted),
            Execution::TimedOut => return self.refused(Code::UpstreamTimeout),
        };
        self.count(outcome, status, Instant::now());
    }

    fn refused(&self, code: Code) {
        if code != Code::InProgress {
            self.failed(Cause::Error(code));
        }
    }

    fn failed(&self, cause: Cause) {
        self.metrics.failed();
        self.results.failed(cause);
    }
}
