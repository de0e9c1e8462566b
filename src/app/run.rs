//! Runs the gateway from start to shutdown.

use std::{future::pending, path::Path, pin::pin, sync::Arc};

use oncegate_core::domain::Clock;
use oncegate_ledger::backend::{Handover, IfInUse};
use tokio::{sync::mpsc, task::JoinHandle};
use tokio_util::sync::CancellationToken;

use super::{
    Addresses, RunError,
    assemble::{Assembled, Process, assemble},
    build,
    descriptors::Descriptors,
    directory::Reload,
    drain::Unfinished,
    handover::{Inherited, Predecessor, Sockets, Successor, notify, take_over, unless_ended},
    housekeeping::Housekeeping,
    init::{self, IfMissing},
    issuer_keys,
    listen::{Listeners, cannot_listen, processors},
    reload::Running,
    signals::{Request, Signals, unless_stopped},
    spans, switch,
    workers::Workers,
};
use crate::{
    admin::{Readiness, Starting, Unready},
    config::Setup,
    server::{self, Bound},
    telemetry,
};

/// Runs the gateway until it is stopped and the answers of all running requests are stored.
///
/// Calls `started` when the gateway accepts requests. Call this once per process, within a runtime,
/// because logs and metrics are global.
///
/// A gateway without a `file` is no service: it never reloads, is never replaced, and tells systemd nothing.
pub(crate) async fn serve(
    config: Setup,
    file: Option<&Path>,
    Inherited { sockets, predecessor }: Inherited,
    if_missing: IfMissing,
    started: impl FnOnce(Addresses),
) -> Result<(), RunError> {
    let log = telemetry::log::init(build::log(&config))?;
    let metrics = telemetry::install(log.dropped_lines())?;
    let mut signals = Signals::new().map_err(RunError::Signals)?;
    for warning in &config.warnings {
        tracing::warn!(%warning, "configuration");
    }

    let place = place_of_keys(&config, predecessor.as_ref())?;
    let descriptors = Descriptors::claim(&config, processors());
    let if_in_use = if_in_use(&config, predecessor.as_ref(), &sockets);
    let listeners = Listeners::open(&config, &descriptors, sockets)?;
    let Listeners { public, admin, sockets, settings: listener, certificates } = listeners;
    let mut successor = Successor::new(sockets, place);
    let starting = Starting::new(metrics.clone());
    let addresses = Addresses { public: public.local_address(), admin: admin.local_address() };
    let may_answer = CancellationToken::new();
    let mut background = answer_operators(admin, &starting, &may_answer)?;
    if predecessor.is_none() {
        may_answer.cancel();
    }
    let following = certificates.into_iter().map(|tls| tls.follow(CancellationToken::new()));
    background.extend(following.map(tokio::spawn));
    let gateway_id = config.plan().new_gateway_id();
    let (tracer, exporter) = spans::start(&config, &gateway_id)?;
    if predecessor.is_none() && file.is_some() {
        // Not later, because a ledger can take long, and systemd would give up.
        notify("READY=1");
    }
    let opening = async {
        // First, so that a process that gives up has not touched the ledger.
        wait_for_issuers(&config, predecessor.as_ref()).await?;
        let opening =
            init::open(&config, &gateway_id, if_in_use, if_missing, predecessor.is_some());
        opening.await.map_err(RunError::from)
    };
    let opened = unless_stopped(&mut signals, unless_ended(predecessor.as_ref(), opening)).await;
    let Some(opened) = opened.flatten() else {
        tracing::info!("gateway stopped before it was ready");
        return Ok(());
    };
    let (opened, disputes) = opened?;
    let embedded = opened.local.clone();
    let drain = listener.drain.clone();
    let process = Process { gateway_id, clock: Clock::system(), tracer, descriptors, drain };
    let Assembled { mut running, api, tally, reloads } =
        assemble(config, opened, disputes, process)?;
    exporter.as_ref().inspect(|exporter| exporter.follow(running.in_effect.subscribe()));

    let Some(Ok(())) = unless_stopped(&mut signals, take_over(predecessor)).await else {
        tracing::info!("gateway stopped before it was ready");
        return Ok(());
    };
    // Last, so that clients of a starting gateway are refused at once instead of waiting.
    let servers = public.listen().map_err(cannot_listen("listen.address", addresses.public))?;
    let proxies = running.config.listen.trusted_proxies.clone();
    let workers = Workers::start(servers, &running.services.subscribe(), proxies)
        .map_err(RunError::Threads)?;
    let (arbiter, buffered) = (running.shared.arbiter.clone(), running.shared.buffered.clone());
    let housekeeping =
        Housekeeping { metrics, arbiter: arbiter.clone(), buffered: buffered.clone(), embedded };
    background.push(tokio::spawn(housekeeping.run()));
    background.push(tokio::spawn(running.prober.clone().run()));
    background.push(tokio::spawn(api.clone().report_census()));
    let changes = running.in_effect.subscribe();
    let logging =
        switch::log_obstacles(Arc::clone(&changes.borrow()), Arc::clone(&running.operator));
    background.push(tokio::spawn(logging));
    starting.end(running.readiness.clone(), api, move || build::access(&changes.borrow()));
    may_answer.cancel();
    tracing::info!(
        address = %addresses.public,
        admin = %addresses.admin,
        gateway = &*running.shared.gateway,
        version = env!("CARGO_PKG_VERSION"),
        "gateway started"
    );
    started(addresses);

    let is_replaced =
        until_stopped(&mut signals, &mut successor, &mut running, file, reloads).await;
    // Closes the sockets here, and ends a new process that has not taken over.
    drop(successor);
    refuse_more(is_replaced, file.is_some(), &listener, &running.readiness);
    let (limits, ledger) = (running.config.plan().deadlines(), Arc::clone(&running.ledger));
    let unfinished = Unfinished { workers, arbiter, tally, ledger, buffered, limits };
    let losses = unfinished.finish(&mut signals, is_replaced).await;
    if let Some(exporter) = exporter {
        exporter.flush().await;
    }
    background.iter().for_each(JoinHandle::abort);
    // The exit code stays 0, because scripts rely on it.
    if let Some(lost) = losses.describe() {
        tracing::warn!(lost, "gateway stopped");
    } else {
        tracing::info!("gateway stopped");
    }
    Ok(())
}

/// Serves the admin address as soon as this process `may_answer`. Until it has taken over, the old one
/// answers health checks.
fn answer_operators(
    admin: Bound,
    starting: &Starting,
    may_answer: &CancellationToken,
) -> Result<Vec<JoinHandle<()>>, RunError> {
    let failed = cannot_listen("admin.address", admin.local_address());
    let serving = admin.listen().map_err(failed)?.into_iter().map(|server| {
        let (service, may_answer) = (starting.service(), may_answer.clone());
        tokio::spawn(async move {
            may_answer.cancelled().await;
            // Runs until the process ends, unless the listener fails.
            server.serve(service, pending(), CancellationToken::new()).await;
        })
    });
    Ok(serving.collect())
}

/// Only a hot restart waits for the keys of issuers, because the old process can serve meanwhile.
async fn wait_for_issuers(
    config: &Setup,
    predecessor: Option<&Predecessor>,
) -> Result<(), RunError> {
    let Some(predecessor) = predecessor else { return Ok(()) };
    build::start_verifiers(config, &[])?;
    issuer_keys::before_takeover(config, &predecessor.without_keys).await.map_err(RunError::NoKeys)
}

/// While one process replaces another, both have requests. So they must share their keys.
fn place_of_keys(config: &Setup, predecessor: Option<&Predecessor>) -> Result<String, RunError> {
    let now = config.plan().backend().place();
    match predecessor {
        Some(Predecessor { ledger: former, .. }) if *former != now => {
            Err(RunError::OtherLedger { former: former.clone(), now })
        }
        Some(_) | None => Ok(now),
    }
}

/// A process that has inherited its sockets can expect another one to release the ledger's file. So can a
/// pod, because Kubernetes starts it while a deleted one still finishes its requests.
fn if_in_use(config: &Setup, predecessor: Option<&Predecessor>, sockets: &Sockets) -> IfInUse {
    match predecessor {
        Some(predecessor) => IfInUse::Succeed(Handover {
            format: predecessor.file_format,
            timeout: config.drain_delay + config.drain_timeout + config.ledger.timeout,
        }),
        None if sockets.public.is_empty() && !config.is_in_deployment => IfInUse::Fail,
        None => IfInUse::Wait,
    }
}

/// Sends new requests to the process that has taken over, or to other gateways.
fn refuse_more(
    is_replaced: bool,
    is_service: bool,
    listener: &server::Settings,
    readiness: &Readiness,
) {
    if is_replaced {
        listener.replaced.cancel();
        tracing::info!("a new process has taken over, finishing requests in flight");
    } else {
        // Before the log line, so that `/readyz` already fails when the line appears.
        readiness.drain();
        if is_service {
            notify("STOPPING=1");
        }
        tracing::info!("shutting down, draining requests in flight");
    }
}

/// Obeys signals until one ends this process. Returns whether a new one has taken over.
async fn until_stopped(
    signals: &mut Signals,
    successor: &mut Successor,
    running: &mut Running,
    file: Option<&Path>,
    mut reloads: mpsc::Receiver<Reload>,
) -> bool {
    // Whether the successor may have read its files before a reload.
    let mut is_outdated = false;
    let mut census = pin!(running.census(true));
    loop {
        let (request, asked) = tokio::select! {
            request = signals.next() => (request, None),
            Some(asked) = reloads.recv() => (Request::Reload, Some(asked)),
            Some(unknown) = &mut census => {
                running.review(unknown).await;
                census.set(running.census(false));
                continue;
            }
            () = successor.is_ready() => {
                signals.successor = successor.confirm().await;
                if is_outdated {
                    signals.pass_reload_on();
                }
                if signals.successor.is_some() {
                    return true;
                }
                continue;
            }
        };
        // A census that has begun can hold a connection that the ledger needs for this request.
        census.set(running.census(true));
        match request {
            Request::Reload => {
                let unready = asked.as_ref().map_or(Unready::Refuse, |asked| asked.unready);
                let verdict = running.reload(file, unready).await;
                census.set(running.census(true));
                is_outdated = successor.is_starting();
                if let Some(Reload { reply, .. }) = asked {
                    drop(reply.send(verdict));
                }
            }
            Request::Replace if file.is_none() => {
                tracing::warn!("ignoring SIGUSR2, because only `oncegate serve` can be replaced");
            }
            Request::Replace if running.keeps_keys(file).await => {
                successor.start(&issuer_keys::lacking(&running.config));
            }
            Request::Replace => {}
            Request::Stop => return false,
        }
    }
}
