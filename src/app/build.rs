//! Converts the configuration into the settings of each room.

use std::{collections::HashMap, sync::Arc, time::Duration};

use oncegate_core::{
    domain::Code,
    telemetry::trace::Tracer,
    tls::{self, Reloaded},
};
use oncegate_tower::{
    arbiter::Arbiter,
    counts::Tally,
    idempotency::{Protection, Shared},
    message::problem::{KnownOutcome, Problem},
    routing::Disputes,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::level_filters::LevelFilter;

use super::descriptors::{Descriptors, MAX_ADMIN_CONNECTIONS};
use crate::{
    admin::Access,
    config::{Config, ListenTls},
    gateway::{Gateway, NamedVerifier, Route, proxy::Upstream},
    server,
    telemetry::log,
};

/// For idle client connections, as in nginx.
const KEEP_ALIVE: Duration = Duration::from_secs(75);

/// For a client that reads nothing of its answer, as in nginx.
const WRITE_TIMEOUT: Duration = Duration::from_mins(1);

/// How long the gateway goes on reading after it has closed its own side of a connection. Otherwise
/// the client could lose the last answer.
const LINGER: Duration = Duration::from_secs(2);

/// How long clients can read their answers after a drain timed out and their requests were aborted.
const ABORT_GRACE: Duration = Duration::from_secs(1);

pub(super) fn log(config: &Config) -> log::Settings {
    log::Settings { format: config.log.format, level: LevelFilter::from_level(config.log.level) }
}

/// The public listener.
pub(super) fn public_server(config: &Config) -> Result<server::Settings, tls::Mistake> {
    let listen = &config.listen;
    Ok(server::Settings {
        tls: listen.tls.as_ref().map(certificates).transpose()?,
        proxy_protocol: listen.proxy_protocol.then(|| listen.trusted_proxies.clone()),
        ..server(config)
    })
}

fn certificates(tls: &ListenTls) -> Result<Arc<Reloaded<tls::Acceptance>>, tls::Mistake> {
    Reloaded::server(tls.files.load()?, tls.rules).map(Arc::new)
}

/// What both listeners have in common. They speak plain HTTP.
fn server(config: &Config) -> server::Settings {
    let bytes = |code, detail| Problem::new(code, KnownOutcome::NotSent, detail).to_closing_bytes();
    server::Settings {
        address: config.listen.address,
        tls: None,
        proxy_protocol: None,
        limits: config.listen.limits,
        http2: config.listen.http2,
        keep_alive: KEEP_ALIVE,
        write_timeout: WRITE_TIMEOUT,
        linger: LINGER,
        counts_clients: true,
        drain: watch::Sender::new(drain(config)),
        replaced: CancellationToken::new(),
        responses: server::StaticResponses {
            bad_request: bytes(Code::BadRequest, "This is not an HTTP/1.1 request."),
            headers_too_large: bytes(
                Code::HeadersTooLarge,
                "The head of the request is over the limit.",
            ),
            request_timeout: bytes(
                Code::RequestTimeout,
                "The head of the request did not arrive in time.",
            ),
            tls_required: bytes(
                Code::BadRequest,
                "This port speaks HTTPS only. Send the request to an https:// address.",
            ),
        },
    }
}

pub(super) fn drain(config: &Config) -> server::Drain {
    server::Drain {
        delay: config.drain_delay,
        timeout: config.drain_timeout,
        abort_grace: ABORT_GRACE,
    }
}

/// The admin listener has the time limits of the public one, but its own connections.
pub(super) fn admin_server(config: &Config) -> Result<server::Settings, tls::Mistake> {
    Ok(server::Settings {
        address: config.admin.address,
        tls: config.admin_tls.as_ref().map(certificates).transpose()?,
        limits: server::Limits { max_connections: MAX_ADMIN_CONNECTIONS, ..config.listen.limits },
        http2: false,
        counts_clients: false,
        ..server(config)
    })
}

/// The credentials that the operator's API accepts.
pub(super) fn access(config: &Config) -> Access {
    Access { token: config.admin.token.clone(), operators: config.operators.clone() }
}

pub(crate) fn shared(
    config: &Config,
    arbiter: Arbiter,
    tally: &Tally,
    tracer: Tracer,
    descriptors: Descriptors,
) -> Shared {
    let shared = Shared {
        body_timeout: config.listen.body_timeout,
        key_naming: config.log.keys,
        tracer,
        tally: Some(tally.clone()),
        ..config.plan().shared(arbiter, tally.gateway())
    };
    set_quotas(config, &shared, descriptors);
    shared
}

pub(super) fn set_quotas(config: &Config, shared: &Shared, descriptors: Descriptors) {
    config.plan().set_quotas(shared, descriptors.max_in_flight(config.limits.max_in_flight));
}

/// Builds the upstreams in the order of the file. Reuses unchanged ones from `former`, with
/// their connections and counts.
pub(super) fn upstreams(
    config: &Config,
    former: &[Arc<Upstream>],
) -> Result<Vec<Arc<Upstream>>, tls::Mistake> {
    let former: HashMap<_, _> = former.iter().map(|it| (it.name(), it)).collect();
    let upstreams = config.upstreams.iter().map(|wanted| {
        let same = former.get(&*wanted.name).copied().filter(|it| wanted.describes(it));
        same.cloned().map_or_else(|| wanted.build().map(Arc::new), Ok)
    });
    upstreams.collect()
}

/// Starts the verifiers. Unchanged ones continue those in `former`.
pub(super) fn start_verifiers(
    config: &Config,
    former: &[NamedVerifier],
) -> Result<(), tls::Mistake> {
    config.verifiers.iter().try_for_each(|verifier| verifier.start(former))
}

pub(crate) fn gateway(
    config: &Config,
    shared: &Shared,
    upstreams: &[Arc<Upstream>],
    disputes: &Disputes,
) -> Gateway {
    let rule_names = config.key_rule_set().rule_names();
    let bypassed = config.bypassed(|_| usize::MAX);
    let routes = config.routes.iter().zip(bypassed).enumerate().map(|(index, (route, keyed))| {
        let (matching, upstream) = (route.matching.clone(), &upstreams[route.upstream]);
        let built = match &route.idempotency {
            None => {
                let plain = Route::forwarding(&route.name, matching, upstream, route.errors);
                match (&route.watched, &shared.tally) {
                    (Some(settings), Some(tally)) => {
                        plain.simulating(tally.clone(), shared.clone(), settings.clone())
                    }
                    (None, _) | (_, None) => plain,
                }
            }
            Some(settings) => {
                let settings =
                    Protection { rule_names: rule_names[index].clone(), ..settings.clone() };
                Route::protecting(matching, upstream, shared.clone(), settings)
            }
        };
        built
            .bypassing(keyed)
            .refusing(disputes.of_route(index))
            .with_cors(route.cors.clone())
            .with_error_pages(route.has_error_pages)
    });
    let trusted = config.listen.trusted_proxies.clone();
    Gateway::new(routes.collect(), shared.clone(), trusted)
}
