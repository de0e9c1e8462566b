//! Runs the demo on a real ensemble, under a root that exists only as long as the demo.

use std::{any::Any, collections::BTreeMap, str::FromStr};

use http::HeaderValue;
use oncegate_core::{BoxError, telemetry::Chain};
use oncegate_tower::common::LedgerKind;
use oncegate_zookeeper::{Configured, RootSession, znode_of};
use rustix::process::{Signal, getpid, kill_process};
use tokio::signal::unix::{SignalKind, signal};
use uuid::Uuid;

use super::{DemoError, Settings, configuration, serve, tour::Znodes};
use crate::{
    admin::KeyName,
    app::{
        self, RunError,
        signals::{Signals, stop_requested},
    },
    config::{Config, Setup},
};

/// The servers of `--zookeeper`, with the name of a new root.
#[derive(Clone, Debug)]
pub(crate) struct Ensemble(Box<Configured>);

#[derive(Debug, thiserror::Error)]
pub(crate) enum EnsembleError {
    #[error(
        "no session with ZooKeeper at {servers} (--zookeeper): {reason}\n\
         The demo needs a server without TLS and without a login. Start one in either way:\n  \
         tests/ensemble.sh start   # in a clone, on Debian or Ubuntu; then use 127.0.0.1:22181\n  \
         zkServer.sh start         # from ZooKeeper's own release; then use 127.0.0.1:2181"
    )]
    Connect { servers: String, reason: BoxError },
    #[error("could not create the demo's root {root}: {reason}")]
    Create { root: String, reason: BoxError },
    #[error(
        "{earlier}could not delete the demo's root: {reason}\n\
         Delete it with: zkCli.sh -server '{servers}' deleteall {root}"
    )]
    Delete { earlier: String, servers: String, root: String, reason: BoxError },
    #[error(transparent)]
    Demo(#[from] DemoError),
}

/// Only the ledger is used. Its `heap` keeps a forgotten `--traffic` from filling the servers.
const CONFIG: &str = r#"
listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090 }
allow: [zookeeper-version]
ledger:
  kind: zookeeper
  zookeeper: { servers: "${SERVERS}", root: "${ROOT}", session_timeout: 10s, heap: 64MiB, create: true }
upstreams: { api: { endpoints: ["http://127.0.0.1:9000"] } }
routes: [{ name: all, match: { path_prefix: / }, upstream: api }]
"#;

impl FromStr for Ensemble {
    type Err = &'static str;

    fn from_str(servers: &str) -> Result<Self, Self::Err> {
        let root = format!("/oncegate-demo-{:08x}", Uuid::new_v4().as_fields().0);
        let values = [("SERVERS".to_owned(), servers.to_owned()), ("ROOT".to_owned(), root)];
        let setup = Setup::parse("demo", CONFIG.as_bytes(), &BTreeMap::from(values));
        if let Ok(LedgerKind::ZooKeeper(ledger)) = setup.map(|it| it.config.ledger.kind) {
            return Ok(Self(Box::new(ledger)));
        }
        Err("write each server once as `host:port`, like `zk1:2181,zk2:2181`; a chroot like \
             `/test` may follow")
    }
}

impl Ensemble {
    /// Runs the demo until it is stopped or fails, and then deletes the root. Must not be cancelled.
    pub(crate) async fn run(
        &self,
        settings: Settings,
        print: impl Fn(String),
    ) -> Result<(), EnsembleError> {
        let (servers, root) = (self.0.ensemble.servers.join(","), self.0.ensemble.root.clone());
        let mut setup = configuration(settings);
        setup.config.ledger.kind = LedgerKind::ZooKeeper((*self.0).clone());
        let backend: Box<dyn Any> = setup.plan().backend();
        let session = RootSession::open(*backend.downcast().expect("the kind is ZooKeeper")).await;
        let session = session
            .map_err(|reason| EnsembleError::Connect { servers: servers.clone(), reason })?;

        // From here on, a signal must not end the process before the root is deleted.
        let no_signals = |error| DemoError::Gateway(RunError::Signals(error));
        let mut signals = Signals::new().map_err(no_signals)?;
        let mut hang_up = signal(SignalKind::hangup()).map_err(no_signals)?;
        let created = session.create().await;
        let created =
            created.map_err(|reason| EnsembleError::Create { root: root.clone(), reason })?;
        let is_stopped = tokio::select! {
            biased;
            () = stop_requested(&mut signals) => true,
            () = async {} => false,
        };
        let znodes = Znodes { servers: &servers, root: &root, key: &locked_znode(&setup, &root) };
        let mut closing = None;
        let started = |tour| {
            print(tour);
            // A closed terminal sends SIGHUP, which a gateway takes for a reload.
            closing = Some(tokio::spawn(async move {
                hang_up.recv().await;
                kill_process(getpid(), Signal::TERM).ok();
            }));
        };
        let ran = if is_stopped {
            Ok(())
        } else {
            Box::pin(serve(settings, setup, Some(znodes), started)).await
        };
        if let Some(closing) = closing {
            closing.abort();
        }

        // Only a further signal interrupts the deletion.
        let mut signals = Signals::new().map_err(no_signals)?;
        print(format!("Deleting {root} from ZooKeeper.\n"));
        let deleted = tokio::select! {
            deleted = created.delete() => deleted,
            () = stop_requested(&mut signals) => Err("interrupted".into()),
        };
        let Err(reason) = deleted else { return Ok(ran?) };
        let earlier = ran.err().map_or_default(|error| format!("{}\n", Chain(&error)));
        Err(EnsembleError::Delete { earlier, servers, root, reason })
    }
}

/// The znode of the key whose lock the tour shows.
fn locked_znode(config: &Config, root: &str) -> String {
    let mut name = KeyName::new("charges".to_owned(), "order-lock".to_owned());
    name.scope.insert("x-api-key", HeaderValue::from_static("shop-1"));
    znode_of(root, &app::id_of_key(config, &name).expect("the built-in file has this route"))
}
