//! Logs in with Kerberos, through the system's GSSAPI library.

use std::{io, thread, time::Duration};

use tokio::{runtime, sync::oneshot, time::sleep};
use zookeeper_client::Connector;

use super::login::LoginError;

/// How often a thread checks whether its session has ended.
const END_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `connecting` on a new thread, which lasts as long as the tasks that it spawns.
///
/// The library calls GSSAPI in the task of a session, at each connection. Those calls block until
/// the KDC answers, and must not delay other sessions or the end of a lease.
///
/// If this future is dropped, the thread drops `connecting` or its result, which ends the session.
pub(super) async fn on_own_thread<T: Send + 'static>(
    connecting: impl Future<Output = T> + Send + 'static,
) -> io::Result<T> {
    let (mut sender, receiver) = oneshot::channel();
    thread::Builder::new().name("kerberos".to_owned()).spawn(move || {
        let runtime = match runtime::Builder::new_current_thread().enable_time().build() {
            Ok(runtime) => runtime,
            Err(error) => return drop(sender.send(Err(error))),
        };
        runtime.block_on(async {
            tokio::select! {
                connected = connecting => drop(sender.send(Ok(connected))),
                () = sender.closed() => {}
            }
            while runtime.metrics().num_alive_tasks() > 0 {
                sleep(END_CHECK_INTERVAL).await;
            }
        });
    })?;
    receiver.await.map_err(io::Error::other)?
}

/// Adds the login to `connector`. Blocks until it has a ticket for one of `addresses`, because the
/// library would not report why it has none.
#[cfg(feature = "kerberos")]
pub(super) fn connector(
    connector: Connector,
    addresses: &[String],
) -> Result<Connector, LoginError> {
    use libgssapi::{
        context::{ClientCtx, CtxFlags},
        name::Name,
        oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE},
    };

    let mut failure = None;
    for (host, _port) in addresses.iter().filter_map(|address| address.rsplit_once(':')) {
        let service = format!("zookeeper@{host}");
        let name = Name::new(service.as_bytes(), Some(&GSS_NT_HOSTBASED_SERVICE));
        let ticket = name.and_then(|name| {
            ClientCtx::new(None, name, CtxFlags::empty(), Some(&GSS_MECH_KRB5)).step(None, None)
        });
        failure = ticket
            .err()
            .map(|error| LoginError::NoTicket { host: host.to_owned(), reason: error.to_string() });
        if failure.is_none() {
            break;
        }
    }
    failure.map_or_else(|| Ok(connector.with_sasl(zookeeper_client::SaslOptions::gssapi())), Err)
}

#[cfg(not(feature = "kerberos"))]
pub(super) fn connector(_: Connector, _: &[String]) -> Result<Connector, LoginError> {
    Err(LoginError::NoKerberos)
}
