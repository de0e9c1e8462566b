//! The upstreams of the file.

use std::{ops::Deref, time::Duration};

use oncegate_core::tls;
use oncegate_tower::idempotency::section::UpstreamFacts;

use crate::gateway::proxy::{self, Rewrite, Settings};

/// How to reach an upstream, and what to send it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Upstream {
    pub(crate) settings: Settings,
    pub(crate) rewrite: Rewrite,
    /// How long a request without a key waits for the head of its response.
    pub(crate) unprotected_timeout: Duration,
}

// === impl Upstream ===

impl Upstream {
    pub(crate) fn build(&self) -> Result<proxy::Upstream, tls::Mistake> {
        let upstream = proxy::Upstream::rewriting(self.settings.clone(), self.rewrite.clone())?;
        Ok(upstream.with_unprotected_timeout(self.unprotected_timeout))
    }

    pub(crate) fn facts(&self) -> UpstreamFacts<'_> {
        let (request_timeout, names_endpoint) = (self.request_timeout, self.rewrite.names_endpoint);
        UpstreamFacts { name: &self.name, request_timeout, names_endpoint }
    }

    pub(crate) fn describes(&self, built: &proxy::Upstream) -> bool {
        self.settings == *built.settings()
            && self.rewrite == *built.rewrite()
            && self.unprotected_timeout == built.timeout(false)
    }
}

impl From<Settings> for Upstream {
    fn from(settings: Settings) -> Self {
        Self {
            unprotected_timeout: settings.request_timeout,
            rewrite: Rewrite::default(),
            settings,
        }
    }
}

impl Deref for Upstream {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.settings
    }
}
