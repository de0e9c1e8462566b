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

/// Adds the login to `connector`. Blocks until it has a ticket for `address`, because the client library
/// would not report why getting a ticket has failed.
#[cfg(feature = "kerberos")]
pub(super) fn connector(connector: Connector, address: &str) -> Result<Connector, LoginError> {
    use libgssapi::{
        context::{ClientCtx, CtxFlags},
        name::Name,
        oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE},
    };

    let host = address.rsplit_once(':').map_or(address, |(host, _port)| host);
    let service = format!("zookeeper@{host}");
    Name::new(service.as_bytes(), Some(&GSS_NT_HOSTBASED_SERVICE))
        .and_then(|name| {
            ClientCtx::new(None, name, CtxFlags::empty(), Some(&GSS_MECH_KRB5)).step(None, None)
        })
        .map_err(|error| LoginError::NoTicket {
            host: host.to_owned(),
            reason: error.to_string(),
        })?;
    // The client library is only given the server's IP address, so it must be told the host name for the
    // ticket.
    Ok(connector.with_sasl(zookeeper_client::SaslOptions::gssapi().with_hostname(host.to_owned())))
}

#[cfg(not(feature = "kerberos"))]
pub(super) fn connector(_: Connector, _: &str) -> Result<Connector, LoginError> {
    Err(LoginError::NoKerberos)
}
