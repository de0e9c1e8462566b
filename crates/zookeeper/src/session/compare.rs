//! Finds out which servers belong to one ensemble. A node is created through one server, and the servers that
//! show it are in that server's ensemble.
//!
//! Lists of peers prove nothing. A server that restarts alone keeps the old list in
//! `/zookeeper/config`, because that node is in its snapshot.

use std::slice;

use futures_util::future::join_all;
use oncegate_core::{domain::random_id, telemetry::ensemble::OperationMetrics};
use oncegate_ledger::Server;
use zookeeper_client::CreateMode;

use super::{
    client::Client,
    connect::connect,
    request_error::{RequestError, ServerError},
};
use crate::{settings::Settings, tls::Tls};

/// Whether the server of `client` has the node `probe`, which was written before this call.
pub(crate) async fn shows(client: &Client, probe: &str) -> Result<bool, RequestError> {
    client.catch_up(probe).await?;
    Ok(client.exists(probe).await?.is_some())
}

/// Sorts `servers` into ensembles, and leaves out those that give no session. `None` if a request fails.
///
/// Cancel safe: the nodes that it creates are ephemeral, and end with the sessions that it has opened.
pub(super) async fn ensembles<'a>(
    settings: &Settings,
    tls: Option<&Tls>,
    servers: &[&'a Server],
) -> Option<Vec<Vec<&'a Server>>> {
    let mut opening = Vec::new();
    for server in servers.iter().copied() {
        opening.push(async move {
            let session = connect(settings, slice::from_ref(&server.address), tls).await.ok()?;
            Some((server, Client::new(session.link, session.acls, OperationMetrics::new())))
        });
    }
    let mut sessions: Vec<_> = join_all(opening).await.into_iter().flatten().collect();
    let mut ensembles = Vec::new();
    while let Some((writer, client)) = sessions.pop() {
        let probe = write_probe(&client, &settings.ensemble.root).await?;
        let mut ensemble = vec![writer];
        for (server, other) in std::mem::take(&mut sessions) {
            if shows(&other, &probe).await.ok()? {
                ensemble.push(server);
            } else {
                sessions.push((server, other));
            }
        }
        ensembles.push(ensemble);
    }
    (!ensembles.is_empty()).then_some(ensembles)
}

/// Creates the probe node below the root, or below the root's nearest parent that exists. Below `gateways`,
/// the node would count as a running gateway.
async fn write_probe(client: &Client, mut parent: &str) -> Option<String> {
    loop {
        let probe = format!("{parent}/probe-{}", random_id().simple());
        match client.create(&probe, b"", CreateMode::Ephemeral).await {
            Ok(_) => return Some(probe),
            Err(error) if error.is_refused_with(&ServerError::NoNode) => {
                parent = parent.rsplit_once('/')?.0;
            }
            Err(_) => return None,
        }
    }
}
