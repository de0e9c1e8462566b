//! What the targets in `fuzz` need of the gateway.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::Full;
use oncegate_core::{
    domain::Clock,
    settings::{ConfigError, Environment},
    telemetry::trace::Tracer,
};
use oncegate_ledger::backend::{IfInUse, Opened};
use oncegate_tower::counts::Tally;
use serde_json::Value;
use tower::ServiceExt;

use crate::{
    app::{build, descriptors::Descriptors},
    config::{self, Setup},
};

/// A gateway without listeners, whose upstreams have no server. So a request that it forwards gets a 5xx.
#[derive(Debug)]
pub struct Gateway(crate::gateway::Gateway);

/// Reads a file as `serve` does. Returns the configuration in effect, and the text of its warnings.
pub fn read_config(
    file: &[u8],
    environment: &dyn Environment,
) -> Result<(Value, String), Vec<ConfigError>> {
    let setup = Setup::parse(config::DEFAULT_FILE, file, environment)?;
    Ok((setup.effective(), config::render_warnings(&setup.warnings)))
}

impl Gateway {
    pub async fn start(file: &str) -> Self {
        let setup = Setup::parse(config::DEFAULT_FILE, file.as_bytes(), &BTreeMap::new());
        let mut config = setup.expect("the file is valid").config;
        config.upstreams.iter_mut().for_each(|upstream| upstream.settings.endpoints.clear());
        let (plan, clock) = (config.plan(), Clock::system());
        let id = plan.new_gateway_id();
        let (Opened { ledger, operator, watch, rules, .. }, disputes) =
            plan.open(&id, IfInUse::Fail).await.expect("the ledger is in memory");
        let tally = Tally::start(watch, &id, clock.clone());
        let arbiter = plan.arbiter((&ledger, &operator), &rules, clock);
        let descriptors = Descriptors::claim(&config, 1);
        let shared = build::shared(&config, arbiter, &tally, Tracer::default(), descriptors);
        let upstreams = config.upstreams.iter().map(|it| Arc::new(it.build().expect("no TLS")));
        Self(build::gateway(&config, &shared, &upstreams.collect::<Vec<_>>(), &disputes))
    }

    pub async fn status_of(&self, request: Request<Full<Bytes>>) -> StatusCode {
        let Ok(response) = self.0.clone().oneshot(request).await;
        response.status()
    }
}
