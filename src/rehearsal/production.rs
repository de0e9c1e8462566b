//! Refuses a test system that has an address of production, in any spelling.

use std::{
    net::{IpAddr, SocketAddr, UdpSocket},
    time::Duration,
};

use tokio::time::{Instant, timeout_at};

use super::{isolation, test_system::TestSystem};
use crate::{
    app::Addresses,
    config::{Config, parse_endpoint},
    gateway::{
        NamedVerifier,
        proxy::{Endpoint, look_up},
    },
};

/// An endpoint with what its name stands for.
struct Server {
    endpoint: Endpoint,
    /// Empty if the name was not found.
    ips: Vec<IpAddr>,
}

/// For all names together.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the upstreams of the file that have a name without an address here. Of those, only the
/// names could be compared.
///
/// Errors don't show an address of the file, because it can come from a variable.
pub(super) async fn refuse(
    systems: &[TestSystem],
    file: &Config,
    own: Addresses,
) -> Result<Vec<String>, String> {
    let deadline = Instant::now() + LOOKUP_TIMEOUT;
    let mut lookups = Vec::new();
    for upstream in &file.upstreams {
        for endpoint in &upstream.endpoints {
            lookups.push((&upstream.name, Server::find(endpoint, deadline)));
        }
    }
    let tested: Vec<_> = systems.iter().map(|it| Server::find(&it.endpoint, deadline)).collect();
    let verifiers = file.verifiers.iter().filter(|it| isolation::is_used(file, it.name()));
    let verifiers: Vec<_> = verifiers
        .filter_map(|it| Some((it.name(), Server::find(&receiver_of_credentials(it)?, deadline))))
        .collect();
    let mut real = Vec::new();
    for (name, lookup) in lookups {
        real.push((name, lookup.await));
    }
    for (flag, address) in [("--listen", own.public), ("--admin", own.admin)] {
        let is_real = real.iter().any(|(_, real)| real.is_at(address))
            || [file.listen.address, file.admin.address]
                .iter()
                .any(|it| is_same_listener(*it, address));
        if is_real {
            return Err(format!(
                "{flag} is an address that the file has, so real requests could reach the test system; name \
                 another one"
            ));
        }
    }
    for (name, lookup) in verifiers {
        let server = lookup.await;
        if let Some((upstream, _)) = real.iter().find(|(_, real)| server.is_same_as(real)) {
            return Err(format!(
                "the verifier `{name}` would send the drills' credentials to the upstream `{upstream}`, which is \
                 production; write its `url` with a variable, like `${{AUTH_URL:-URL}}`, and set that for the rehearsal"
            ));
        }
    }
    for (system, lookup) in systems.iter().zip(tested) {
        let server = lookup.await;
        if let Some((name, _)) = real.iter().find(|(_, real)| server.is_same_as(real)) {
            return Err(format!(
                "{system} leads to the same server as `upstreams.{name}.endpoints` in the file, so \
                 the drills would charge and break production; name a test system with an address \
                 of its own"
            ));
        }
        if server.is_at(file.admin.address) {
            return Err(format!(
                "{system} leads to `admin.address` of the file; name the test system"
            ));
        }
        if server.is_at(file.listen.address) {
            return Err(format!(
                "{system} leads to `listen.address` of the file, and that gateway forwards to \
                 production; name the test system itself"
            ));
        }
        if server.is_at(own.public) || server.is_at(own.admin) {
            return Err(format!(
                "{system} leads to the rehearsal itself; name the test system, or other addresses \
                 with --listen and --admin"
            ));
        }
        if server.ips.is_empty() {
            return Err(format!(
                "found no address for {system}, so it can't be told from production; check its name"
            ));
        }
    }
    let unresolved = real.iter().filter(|(_, server)| server.ips.is_empty());
    let mut unresolved: Vec<_> = unresolved.map(|(name, _)| name.to_string()).collect();
    unresolved.dedup();
    Ok(unresolved)
}

/// `None` for a verifier that only reads public keys, or calls nothing.
fn receiver_of_credentials(verifier: &NamedVerifier) -> Option<Endpoint> {
    let url = verifier.settings().kind.url().filter(|_| !verifier.settings().kind.is_jwt())?;
    let origin = format!("{}://{}", url.scheme_str()?, url.authority()?);
    parse_endpoint(&origin, "").ok().map(|(_, endpoint, _)| endpoint)
}

/// Port 0 stands for a free port.
fn is_same_listener(one: SocketAddr, other: SocketAddr) -> bool {
    one.port() != 0 && one.port() == other.port() && is_same_machine(one.ip(), other.ip())
}

/// The usual ports of HTTP and HTTPS count as one, because a host serves the same API on both.
fn is_same_port(one: u16, other: u16) -> bool {
    one == other || matches!((one, other), (80, 443) | (443, 80))
}

/// All addresses of this machine count as one, because a server can listen on all of them.
fn is_same_machine(one: IpAddr, other: IpAddr) -> bool {
    let is_own = |ip: IpAddr| ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok();
    let (one, other) = (one.to_canonical(), other.to_canonical());
    one == other || is_own(one) && is_own(other)
}

// === impl Server ===

impl Server {
    /// Begins the lookup at once, so that a slow name doesn't use up the time of the others.
    fn find(endpoint: &Endpoint, deadline: Instant) -> impl Future<Output = Self> + use<> {
        let endpoint = endpoint.clone();
        let lookup = tokio::spawn(look_up(endpoint.clone()));
        async move {
            let ips = match timeout_at(deadline, lookup).await {
                Ok(Ok(Ok(found))) => found.iter().map(SocketAddr::ip).collect(),
                Ok(_) | Err(_) => Vec::new(),
            };
            Self { endpoint, ips }
        }
    }

    fn is_same_as(&self, other: &Self) -> bool {
        is_same_port(self.endpoint.port, other.endpoint.port)
            && (self.endpoint.host == other.endpoint.host
                || other.ips.iter().any(|ip| self.is_on(*ip)))
    }

    fn is_at(&self, listener: SocketAddr) -> bool {
        self.endpoint.port == listener.port() && self.is_on(listener.ip())
    }

    fn is_on(&self, machine: IpAddr) -> bool {
        self.ips.iter().any(|ip| is_same_machine(*ip, machine))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(url: &str) -> Server {
        Server { endpoint: parse_endpoint(url, "").unwrap().1, ips: Vec::new() }
    }

    #[test]
    fn a_name_is_the_same_server_with_either_scheme_even_without_an_address() {
        let real = server("https://api.test/v1");
        for url in ["https://API.test.:443/", "http://api.test", "http://api.test:80/sandbox"] {
            assert!(server(url).is_same_as(&real), "{url}");
        }
        for url in ["https://api.test:8443", "https://sandbox.api.test"] {
            assert!(!server(url).is_same_as(&real), "{url}");
        }
    }
}
