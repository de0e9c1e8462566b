//! Starts a real gateway between the API and a shared ledger in memory.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use axum::{Router, body::Body};
use http::{Request, Response, request::Builder};
use http_body_util::BodyExt;
use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::{
    domain::{Clock, Peer},
    settings::ProcessEnvironment,
    simulation::{self, Random, seed_ids},
    telemetry::trace::Tracer,
};
use oncegate_databases::testing::{self, Pair};
use oncegate_ledger::{backend::IfInUse, section::Common};
use oncegate_tower::common::{Ledger, LedgerKind, Surroundings};
use serde_json::Value;
use tempfile::NamedTempFile;
use tokio::{sync::watch, time::sleep};
use tower::ServiceExt;

use super::{api::Api, route::Route};
use crate::{
    admin::{Starting, Unready},
    app::{
        assemble::{Assembled, Process, assemble},
        build,
        descriptors::Descriptors,
        reload::Running,
    },
    config::{Setup, render_errors},
    gateway::Gateway,
    telemetry::{Metrics, log::DroppedLines},
};

/// What clients and operators can reach.
pub(super) struct World {
    /// The route of the pair.
    pub(super) route: Arc<Route>,
    pub(super) api: Arc<Api>,
    gateway: watch::Receiver<Gateway>,
    admin: watch::Receiver<Router>,
    numbers: AtomicU32,
}

/// Reloads the gateway, and breaks its store.
pub(super) struct Controls {
    running: Running,
    store: Pair,
}

/// Paused time jumps to the next timer even if a socket is ready. So this is the longest time that bytes
/// take between the gateway and the API.
const LATENCY: Duration = Duration::from_millis(200);

pub(super) fn read(route: &Route) -> Result<Setup, String> {
    Setup::parse("oncegate.yaml", route.file().as_bytes(), &ProcessEnvironment)
        .map_err(|errors| render_errors(&errors))
}

/// Starts the gateway with `config`. The API has the duties of `route`.
pub(super) async fn start(config: Setup, route: Arc<Route>) -> (Arc<World>, Controls) {
    tokio::spawn(async {
        loop {
            sleep(LATENCY).await;
        }
    });
    let mut random = Random::new(1);
    seed_ids(Some(random.fork()));
    let clock = Clock::following_tokio(Clock::system().wall());
    let servers = testing::Setup {
        is_synchronous: false,
        lag: Duration::ZERO,
        latency: Duration::ZERO,
        keeps_lineage: true,
        commits_late: false,
    };
    let store = Pair::new(servers, clock.clone(), random);
    let backend = |ledger: &Ledger, common: Common| {
        let LedgerKind::Shared(shared) = &ledger.kind else { panic!("the file has Redis") };
        testing::backend(&store, 0, shared.options, common)
    };
    let (plan, around) = (config.plan(), Surroundings { clock: clock.clone(), backend: &backend });
    plan.construct(plan.new_gateway_id(), &around).0.init(false).await.unwrap();
    let gateway_id = plan.new_gateway_id();
    // Outside a simulated process, the ledger starts a runtime of its own, in real time.
    let opening = plan.open_in(&gateway_id, IfInUse::Fail, &around);
    let (opened, disputes) = simulation::Process::new(0).own(opening).await.unwrap();

    let process = Process {
        gateway_id,
        clock: clock.clone(),
        tracer: Tracer::default(),
        descriptors: Descriptors::claim(&config, 1),
        drain: watch::Sender::new(build::drain(&config)),
    };
    let Assembled { running, api, .. } = assemble(config, opened, disputes, process).unwrap();
    tokio::spawn(running.prober.clone().run());
    let recorder = PrometheusBuilder::new().build_recorder();
    let starting = Starting::new(Metrics::new(recorder.handle(), DroppedLines::default()));
    let admin = starting.service();
    let changes = running.in_effect.subscribe();
    starting.end(running.readiness.clone(), api, move || build::access(&changes.borrow()));
    let world = World {
        api: Api::start(Arc::clone(&route), clock),
        route,
        gateway: running.services.subscribe(),
        admin,
        numbers: AtomicU32::new(1000),
    };
    (Arc::new(world), Controls { running, store })
}

fn finish(request: Builder, body: String) -> Request<Body> {
    let request = request.header("content-type", "application/json");
    let request = request.header("content-length", body.len()).header("host", "localhost");
    request.extension(Peer(([127, 0, 0, 1], 5).into())).body(body.into()).unwrap()
}

async fn collect(response: Response<Body>) -> Response<Value> {
    let (head, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    Response::from_parts(head, serde_json::from_slice(&body).unwrap_or_default())
}

// === impl World ===

impl World {
    /// All numbers have four digits, so that any payment can be a control for the probe.
    pub(super) fn number(&self) -> u32 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) async fn call(&self, request: Builder, body: String) -> Response<Value> {
        let gateway = self.gateway.borrow().clone();
        collect(gateway.oneshot(finish(request, body)).await.unwrap().map(Body::new)).await
    }

    pub(super) async fn call_admin(&self, request: Builder, body: String) -> Response<Value> {
        let admin = self.admin.borrow().clone();
        collect(admin.oneshot(finish(request, body)).await.unwrap()).await
    }
}

// === impl Controls ===

impl Controls {
    pub(super) async fn reload(&mut self, route: &Route) -> Result<(), String> {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, route.file()).unwrap();
        let verdict = self.running.reload(Some(file.path()), Unready::Refuse).await;
        verdict.map(drop).map_err(|reasons| reasons.join("\n"))
    }

    pub(super) fn set_stalled(&self, is_stalled: bool) {
        self.store.faults().hangs = [u8::from(is_stalled); 2];
    }
}
