//! After a `101 Switching Protocols`: copies bytes both ways until one side closes.

use std::{future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use http::Request;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use oncegate_core::domain::UpgradeGuard;
use tokio::{
    io::{AsyncWriteExt, copy_bidirectional},
    time::sleep,
};

use super::{endpoints::InFlight, exchange::Exchange, wire::Wire};

/// The client's side of a connection that may switch to another protocol.
pub(super) struct ClientUpgrade {
    client: OnUpgrade,
    /// `None` if no listener counts the connection.
    guard: Option<UpgradeGuard>,
}

/// Copies bytes between the client's connection and the upstream's, in a task of its own.
///
/// The task ends when either side closes or fails, when no byte has moved for `idle_timeout` to
/// twice that time, or when the listener closes the connection. `early` holds bytes that the
/// upstream sent right after its answer.
pub(super) fn join(
    ClientUpgrade { client, guard }: ClientUpgrade,
    (upstream, early): (Wire, Bytes),
    idle_timeout: Duration,
    in_flight: InFlight,
) {
    tokio::spawn(async move {
        let closed = async {
            match &guard {
                Some(guard) => guard.closed().await,
                None => pending().await,
            }
        };
        let Ok(client) = client.await else { return };
        let exchange = Arc::clone(upstream.exchange());
        let (mut client, mut upstream) = (TokioIo::new(client), TokioIo::new(upstream));
        let copying = async {
            client.write_all(&early).await?;
            copy_bidirectional(&mut client, &mut upstream).await
        };
        tokio::select! {
            // After an error there is no one left to report it to.
            _ = copying => {}
            () = idle(&exchange, idle_timeout) => {}
            () = closed => {}
        }
        drop((in_flight, guard));
    });
}

/// Resolves when no byte has moved for `timeout`.
async fn idle(exchange: &Exchange, timeout: Duration) {
    let mut before = exchange.progress();
    loop {
        sleep(timeout).await;
        match exchange.progress() {
            now if now == before => return,
            now => before = now,
        }
    }
}

// === impl ClientUpgrade ===

impl ClientUpgrade {
    pub(super) fn of<B>(request: &mut Request<B>) -> Self {
        let guard = request.extensions_mut().remove();
        Self { client: hyper::upgrade::on(request), guard }
    }
}
