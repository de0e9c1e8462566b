//! Gateways that share one root in the ensemble.

use std::{collections::BTreeMap, net::SocketAddr, sync::Mutex};

use http::{HeaderMap, HeaderName};
use oncegate_core::domain::{AcceptedKeys, CallerRule, IdempotencyKey, KeyFormat, KeyId};
use oncegate_testing::{Gateway, Home, with_statements};

use super::{Ensemble, KazooClient, Link, Node, WallClock};

/// A root, and the configuration of all its gateways.
pub(crate) struct Deployment {
    pub(crate) ensemble: Ensemble,
    pub(crate) root: String,
    endpoint: SocketAddr,
    /// The folders of the gateways, which must outlive them.
    homes: Mutex<Vec<Home>>,
    session_timeout: &'static str,
    /// `ledger.timeout`.
    timeout: &'static str,
    tick_time: &'static str,
    sessions: usize,
    rules: String,
    limits: &'static str,
    upstream: &'static str,
    ledger: String,
    admin: &'static str,
    top: &'static str,
    zookeeper: String,
    /// The line that lets the first gateway create the ledger.
    create: &'static str,
}

/// A gateway that has not started yet.
pub(crate) struct Plan<'a> {
    deployment: &'a Deployment,
    servers: Vec<SocketAddr>,
    endpoint: SocketAddr,
    timeout: &'static str,
    ledger: String,
    zookeeper: String,
    environment: Vec<(&'static str, String)>,
}

/// How long a duplicate waits, unless the rules have their own `in_progress`.
const WAITING: &str = ", in_progress: { wait: 20s }";

// === impl Deployment ===

impl Deployment {
    /// Uses servers that other tests use, too.
    pub(crate) async fn to(endpoint: SocketAddr) -> Self {
        Self::on(Ensemble::shared().await, endpoint)
    }

    /// Uses servers that this test may break.
    pub(crate) async fn alone(endpoint: SocketAddr) -> Self {
        Self::on(Ensemble::alone().await, endpoint)
    }

    /// The same, with the default times of ZooKeeper and of the gateway.
    pub(crate) async fn with_defaults(endpoint: SocketAddr) -> Self {
        Self::on(Ensemble::with_defaults().await, endpoint).default_times()
    }

    /// Gives the gateways their default times.
    pub(crate) fn default_times(self) -> Self {
        Self { session_timeout: "12s", timeout: "5s", tick_time: "2s", sessions: 2, ..self }
    }

    /// Uses a server whose sessions outlast every wait of a test. So if the nodes of a session
    /// vanish, it was closed. `lines` are added to the server's configuration.
    pub(crate) async fn without_expiry(endpoint: SocketAddr, lines: &str) -> Self {
        let ensemble = Ensemble::single(&format!("maxSessionTimeout=300000\n{lines}")).await;
        Self::on(ensemble, endpoint).session_timeout("5m")
    }

    /// All limits are long, so that a busy machine reaches none of them.
    pub(crate) fn on(ensemble: Ensemble, endpoint: SocketAddr) -> Self {
        Self {
            ensemble,
            root: format!("/dedup-{}", uuid::Uuid::new_v4().simple()),
            endpoint,
            homes: Mutex::default(),
            session_timeout: "30s",
            timeout: "20s",
            tick_time: "500ms",
            sessions: 1,
            rules: "scope: [X-Api-Key]".into(),
            limits: "",
            upstream: "",
            ledger: String::new(),
            admin: "",
            top: "",
            zookeeper: String::new(),
            create: "create: true",
        }
    }

    pub(crate) fn session_timeout(self, session_timeout: &'static str) -> Self {
        Self { session_timeout, ..self }
    }

    /// For a test that waits for the end of a lease or a session. The lease is at least 5.75 seconds.
    pub(crate) fn short_session(self) -> Self {
        self.session_timeout("10s")
    }

    /// Sets `ledger.timeout`. A gateway without a session waits this long before it starts, and
    /// before it returns `ledger-unavailable`.
    pub(crate) fn timeout(self, timeout: &'static str) -> Self {
        Self { timeout, ..self }
    }

    pub(crate) fn sessions(self, sessions: usize) -> Self {
        Self { sessions, ..self }
    }

    /// More fields of the keyed route's `idempotency`.
    pub(crate) fn rules(self, fields: &str) -> Self {
        Self { rules: format!("{}, {fields}", self.rules), ..self }
    }

    pub(crate) fn limits(self, limits: &'static str) -> Self {
        Self { limits, ..self }
    }

    /// More fields of the upstream.
    pub(crate) fn upstream(self, upstream: &'static str) -> Self {
        Self { upstream, ..self }
    }

    /// More lines of `ledger`.
    pub(crate) fn ledger(self, lines: impl Into<String>) -> Self {
        Self { ledger: lines.into(), ..self }
    }

    /// More fields of `admin`.
    pub(crate) fn admin(self, admin: &'static str) -> Self {
        Self { admin, ..self }
    }

    /// More lines of the top level.
    pub(crate) fn top(self, top: &'static str) -> Self {
        Self { top, ..self }
    }

    /// One more line of `ledger.zookeeper`.
    pub(crate) fn zookeeper(self, line: &str) -> Self {
        Self { zookeeper: line.into(), ..self }
    }

    /// Leaves `create` out, so that the gateways need `ledger init`.
    pub(crate) fn needing_init(self) -> Self {
        Self { create: "", ..self }
    }

    /// Prepares one more gateway.
    pub(crate) fn plan(&self) -> Plan<'_> {
        let servers = self.ensemble.servers().to_vec();
        let (ledger, zookeeper) = (self.ledger.clone(), self.zookeeper.clone());
        let (endpoint, timeout, environment) = (self.endpoint, self.timeout, Vec::new());
        Plan { deployment: self, servers, endpoint, timeout, ledger, zookeeper, environment }
    }

    pub(crate) async fn gateway(&self) -> Gateway {
        self.plan().start().await
    }

    pub(crate) async fn gateway_via(&self, link: &Link) -> Gateway {
        self.plan().via(link).start().await
    }

    /// The path of this key of `alice`.
    pub(crate) fn path(&self, key: &str) -> String {
        let scope = HeaderName::from_static("x-api-key");
        let name = HeaderName::from_static("idempotency-key");
        let headers = HeaderMap::from_iter([
            (scope.clone(), "alice-secret".parse().unwrap()),
            (name.clone(), key.parse().unwrap()),
        ]);
        let rule = CallerRule::of_headers([scope]);
        let scope = rule.scope_of(&headers).unwrap();
        let rules = AcceptedKeys { max_length: 255, format: KeyFormat::Any };
        let key = IdempotencyKey::read(&headers, &name, rules).unwrap().unwrap();
        let id = KeyId::new(None, "charges", &scope, &key).to_string();
        format!("{}/{}/{id}", self.root, &id[..2])
    }

    /// The path of this key's record.
    pub(crate) fn record(&self, key: &str) -> String {
        format!("{}/record", self.path(key))
    }

    /// All nodes of keys, without those that a start creates, and without the counts for reports.
    pub(crate) async fn key_nodes(&self, peer: &mut KazooClient) -> BTreeMap<String, Node> {
        let mut nodes = peer.tree(&self.root).await;
        nodes.retain(|path, _| {
            let below = &path[self.root.len() + 1..];
            below.split_once('/').is_some_and(|(parent, _)| {
                !["gateways", "history", "unknown", "watched"].contains(&parent)
            })
        });
        nodes
    }

    /// How many keys are said to be unknown.
    pub(crate) async fn hints(&self, peer: &mut KazooClient) -> usize {
        let nodes = peer.tree(&format!("{}/unknown", self.root)).await;
        nodes.keys().filter(|path| path.rsplit('/').next().unwrap().len() == 64).count()
    }

    /// The lock nodes of all keys.
    pub(crate) async fn locks(&self, peer: &mut KazooClient) -> Vec<String> {
        let nodes = self.key_nodes(peer).await;
        nodes.into_iter().filter(|(_, node)| node.is_ephemeral).map(|(path, _)| path).collect()
    }
}

// === impl Plan ===

impl Plan<'_> {
    /// Connects to the ensemble through `link`.
    pub(crate) fn via(self, link: &Link) -> Self {
        self.at(link.servers())
    }

    /// Uses these addresses as servers.
    pub(crate) fn at(self, servers: &[SocketAddr]) -> Self {
        Self { servers: servers.to_vec(), ..self }
    }

    /// Uses another upstream than the other gateways.
    pub(crate) fn to(self, endpoint: SocketAddr) -> Self {
        Self { endpoint, ..self }
    }

    /// Replaces the deployment's `ledger.timeout`.
    pub(crate) fn timeout(self, timeout: &'static str) -> Self {
        Self { timeout, ..self }
    }

    /// Replaces the deployment's additional lines of `ledger`.
    pub(crate) fn ledger(self, lines: impl Into<String>) -> Self {
        Self { ledger: lines.into(), ..self }
    }

    /// Replaces the deployment's additional line of `ledger.zookeeper`.
    pub(crate) fn zookeeper(self, line: &str) -> Self {
        Self { zookeeper: line.into(), ..self }
    }

    /// Uses this wall clock instead of the machine's.
    pub(crate) fn under(self, clock: &WallClock) -> Self {
        Self { environment: clock.environment(), ..self }
    }

    /// Waits for the first session, because a gateway listens without one after `ledger.timeout`. So
    /// gateways get their sessions in the order of their starts.
    pub(crate) async fn start(self) -> Gateway {
        let gateway = self.start_without_session().await;
        gateway.logged("session opened").await;
        gateway
    }

    /// Starts a gateway that the servers may give no session.
    pub(crate) async fn start_without_session(self) -> Gateway {
        let home = Home::new();
        let gateway = home.start_under(&self.text(), &self.environment).await;
        self.deployment.homes.lock().unwrap().push(home);
        gateway
    }

    /// Starts a gateway that must fail. Returns its exit code and its output.
    pub(crate) async fn fail(self) -> (i32, String) {
        Home::new().fail_with(&self.text()).await
    }

    pub(crate) fn text(&self) -> String {
        let Deployment { root, session_timeout, tick_time, sessions, create, .. } = self.deployment;
        let Deployment { rules, limits, upstream, admin, top, .. } = self.deployment;
        let servers: Vec<_> = self.servers.iter().map(|server| format!("'{server}'")).collect();
        let servers = servers.join(", ");
        let Self { endpoint, timeout, ledger, zookeeper, .. } = self;
        let waiting = if rules.contains("in_progress") { "" } else { WAITING };
        with_statements(&format!(
            "
listen: {{ address: '127.0.0.1:0' }}
admin: {{ address: '127.0.0.1:0', {admin} }}
gateway_id: tested
ledger:
  kind: zookeeper
  timeout: {timeout}
  zookeeper:
    servers: [{servers}]
    root: {root}
    session_timeout: {session_timeout}
    tick_time: {tick_time}
    sessions: {sessions}
    {create}
    {zookeeper}
  {ledger}
limits: {{ {limits} }}
upstreams:
  payments: {{ endpoints: ['http://{endpoint}'], {upstream} }}
routes:
  - name: charges
    match: {{ path_prefix: /v1/charges }}
    upstream: payments
    idempotency: {{ {rules}{waiting} }}
  - name: plain
    match: {{ path_prefix: / }}
    upstream: payments
{top}
"
        ))
    }
}
