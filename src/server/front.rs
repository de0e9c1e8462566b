//! What the public address does beyond its [`Settings`](super::Settings).

use std::{fmt, sync::Arc, time::Duration};

use oncegate_tower::message::headers::TrustedProxies;

/// How long a trusted proxy's connection may be idle.
///
/// The proxy must be the side that closes, or its next request can meet a closed connection. Google's load
/// balancer waits for 10 minutes, Envoy for an hour, and that of AWS for up to 4,000 seconds.
pub(super) const PROXY_KEEP_ALIVE: Duration = Duration::from_mins(70);

/// How a server treats the proxies and clients in front of the gateway.
#[derive(Clone)]
pub(crate) struct Front {
    pub(crate) proxies: TrustedProxies,
    /// Whether a new connection notes how header names are spelled. A reload can change that.
    pub(crate) keeps_spelling: Arc<dyn Fn() -> bool + Send + Sync>,
}

// === impl Front ===

impl fmt::Debug for Front {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Front").field("proxies", &self.proxies).finish_non_exhaustive()
    }
}
