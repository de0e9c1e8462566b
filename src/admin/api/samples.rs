//! Shows what the gateway did in the last 15 minutes, for charts.

use std::collections::BTreeMap;

use axum::{extract::State, response::Response};
use serde::Serialize;

use super::answer;
use crate::telemetry::{Latency, Metrics, SAMPLE_INTERVAL, Sample};

#[derive(Serialize)]
struct View {
    interval_seconds: u64,
    samples: Vec<SampleView>,
}

#[derive(Serialize)]
struct SampleView {
    at: String,
    seconds: f64,
    requests: BTreeMap<String, u64>,
    /// By phase.
    ledger: BTreeMap<&'static str, Option<Latency>>,
    upstream: Option<Latency>,
    keys_in_flight: u64,
    waiters: u64,
}

pub(super) async fn show(State(metrics): State<Metrics>) -> Response {
    let samples = metrics.samples().into_iter().map(SampleView::from).collect();
    answer(&View { interval_seconds: SAMPLE_INTERVAL.as_secs(), samples })
}

// === impl SampleView ===

impl From<Sample> for SampleView {
    fn from(sample: Sample) -> Self {
        let phases = ["begin", "wait", "commit"];
        Self {
            at: sample.at.to_rfc3339(),
            seconds: sample.elapsed.as_secs_f64(),
            ledger: phases.map(|phase| (phase, sample.ledger.get(phase).copied())).into(),
            requests: sample.requests,
            upstream: sample.upstream,
            keys_in_flight: sample.keys_in_flight,
            waiters: sample.waiters,
        }
    }
}
