//! Builds a file's routes between a client, a ledger and an API that are all in memory.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use oncegate_core::{
    domain::{Clock, Code},
    telemetry::trace::Tracer,
};
use oncegate_ledger::backend::{IfInUse, OpenError, Opened};
use oncegate_tower::{
    arbiter::Arbiter,
    counts::Tally,
    idempotency::RouteVerifier,
    message::problem::{KnownOutcome, Problem},
};
use tower::ServiceExt;

use super::{api::Api, routed::Routed};
use crate::{
    app::{build, descriptors::Descriptors},
    config::Config,
    gateway::{Gateway, OfflineVerifier, proxy::Upstream},
};

pub(super) struct World {
    pub(super) api: Api,
    pub(super) arbiter: Arbiter,
    gateway: Gateway,
    max_header_size: usize,
}

/// What a client has got.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) is_replay: bool,
    /// Set if the gateway itself has answered.
    pub(super) problem: Option<Problem>,
}

/// Replaces shorter ones, so that a busy machine doesn't change the result.
const MIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The server's limit for HTTP/1.1.
const MAX_HEADER_LINES: usize = 100;

/// The same configuration with a ledger in memory, and with verifiers that call no service.
pub(super) fn offline(file: &Config) -> Config {
    let mut config = file.clone();
    config.keep_keys_in_memory();
    for upstream in &mut config.upstreams {
        upstream.settings.request_timeout = upstream.request_timeout.max(MIN_REQUEST_TIMEOUT);
    }
    for route in &mut config.routes {
        // A page has the same status, but doesn't keep its problem.
        route.has_error_pages = false;
        for rules in route.idempotency.iter_mut().chain(&mut route.watched) {
            rules.verifier = rules.verifier.take().and_then(|verifier| {
                let named = file.verifiers.iter().find(|it| it.name() == verifier.name())?;
                Some(RouteVerifier::new(OfflineVerifier(named.settings().clone())))
            });
        }
    }
    config
}

// === impl World ===

impl World {
    /// `config` must be [`offline`]. There is no listener, prober or exporter.
    pub(super) async fn start(config: &Config) -> Result<Self, OpenError> {
        let (plan, clock) = (config.plan(), Clock::system());
        let id = plan.new_gateway_id();
        let (Opened { ledger, operator, watch, rules, .. }, disputes) =
            plan.open(&id, IfInUse::Fail).await?;
        let tally = Tally::start(watch, &id, clock.clone());
        let arbiter = plan.arbiter((&ledger, &operator), &rules, clock);
        let descriptors = Descriptors::claim(config, 1);
        let shared = build::shared(config, arbiter.clone(), &tally, Tracer::default(), descriptors);
        let (api, address) = Api::start();
        let upstreams = config.upstreams.iter().map(|it| {
            Arc::new(Upstream::in_memory(it.settings.clone(), it.rewrite.clone(), address.clone()))
        });
        let gateway = build::gateway(config, &shared, &upstreams.collect::<Vec<_>>(), &disputes);
        Ok(Self { api, arbiter, gateway, max_header_size: config.listen.limits.max_header_size })
    }

    /// Dropping the future hangs up.
    pub(super) async fn send(&self, sent: &Routed<'_>) -> Answer {
        if self.is_head_too_large(&sent.request) {
            let (code, detail) =
                (Code::HeadersTooLarge, "The head of the request is over the limit.");
            let problem = Some(Problem::new(code, KnownOutcome::NotSent, detail));
            return Answer { status: code.status(), is_replay: false, problem };
        }
        let Ok(response) = self.gateway.clone().oneshot(sent.request.clone().map(Full::new)).await;
        let (mut head, body) = response.into_parts();
        // The request counts for the limits until its response is read.
        drop(body.collect().await);
        let is_replay = sent.rules.is_some_and(|it| head.headers.contains_key(&it.replay_header));
        Answer { status: head.status, is_replay, problem: head.extensions.remove() }
    }

    /// The server refuses such a request before it has a route.
    fn is_head_too_large(&self, request: &Request<Bytes>) -> bool {
        let start = format!("{} {} HTTP/1.1\r\n\r\n", request.method(), request.uri());
        let lines = request.headers().iter();
        let lines = lines.map(|(name, value)| name.as_str().len() + value.len() + ": \r\n".len());
        request.headers().len() > MAX_HEADER_LINES
            || start.len() + lines.sum::<usize>() > self.max_header_size
    }
}
