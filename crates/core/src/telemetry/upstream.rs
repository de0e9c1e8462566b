//! The metrics of upstreams.

use std::{fmt, sync::Arc, time::Duration};

use http::StatusCode;
use metrics::{Counter, Histogram, SharedString, counter, histogram};

use super::names;

/// The metrics of one upstream. Clones share one set of handles.
#[derive(Clone)]
pub struct UpstreamMetrics(Arc<Handles>);

struct Handles {
    durations: [Histogram; STATUS_CLASSES.len()],
    connections: [Counter; ConnectionEvent::ALL.len()],
}

/// What happened to a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionEvent {
    Opened,
    /// It could not be opened.
    Failed,
    /// The TLS handshake failed.
    TlsFailed,
    /// The upstream closed a reused connection without an answer to a keyed request.
    Stale,
    /// The upstream refused the gateway's certificate.
    Refused,
}

/// The first class is for calls that ended without a status.
const STATUS_CLASSES: [&str; 6] = ["none", "1xx", "2xx", "3xx", "4xx", "5xx"];

// === impl UpstreamMetrics ===

impl UpstreamMetrics {
    /// Handles for the upstream of this name from the configuration.
    pub fn new(upstream: &str) -> Self {
        let name = SharedString::from(upstream.to_owned());
        let durations = STATUS_CLASSES.map(|class| {
            histogram!(
                names::UPSTREAM_DURATION,
                "upstream" => name.clone(),
                "status_class" => class,
            )
        });
        let connections = ConnectionEvent::ALL.map(|event| {
            let event = event.label();
            counter!(names::UPSTREAM_CONNECTIONS, "upstream" => name.clone(), "event" => event)
        });
        Self(Arc::new(Handles { durations, connections }))
    }

    /// Records a call, from connecting to its end. `status` is `None` if none came back.
    pub fn call_ended(&self, status: Option<StatusCode>, duration: Duration) {
        let class = status.map_or(0, |status| usize::from(status.as_u16() / 100));
        // Statuses above 599 count as 5xx (RFC 9110 section 15).
        self.0.durations[class.min(STATUS_CLASSES.len() - 1)].record(duration);
    }

    /// Counts an event of a connection.
    pub fn connection(&self, event: ConnectionEvent) {
        self.0.connections[event as usize].increment(1);
    }
}

impl fmt::Debug for UpstreamMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UpstreamMetrics")
    }
}

// === impl ConnectionEvent ===

impl ConnectionEvent {
    /// In the order of their values.
    const ALL: [Self; 5] =
        [Self::Opened, Self::Failed, Self::TlsFailed, Self::Stale, Self::Refused];

    const fn label(self) -> &'static str {
        match self {
            Self::Opened => "opened",
            Self::Failed => "failed",
            Self::TlsFailed => "tls_failed",
            Self::Stale => "stale",
            Self::Refused => "refused",
        }
    }
}
