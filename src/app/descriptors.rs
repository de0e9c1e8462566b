//! Divides the file descriptors of the process between clients, upstreams and everything else.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{config::Config, server::max_leaving};

/// Connections to the admin address.
pub(super) const MAX_ADMIN_CONNECTIONS: usize = 256;

/// For the ledger, the log, name lookups and idle connections to upstreams.
const PER_PROCESS: u64 = 64;

/// For a worker's listening socket and runtime.
const PER_WORKER: u64 = 8;

/// How many file descriptors clients and upstreams may use.
///
/// Without this division, idle clients could take all of them. Then the gateway could neither reach
/// an upstream nor answer a liveness probe, and Kubernetes would restart it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Descriptors {
    /// The process's limit of open files.
    limit: u64,
    /// How an operator can raise that limit.
    remedy: &'static str,
    /// For connections of clients.
    clients: u64,
    /// For connections to upstreams: one for each request in flight.
    upstreams: u64,
}

// === impl Descriptors ===

impl Descriptors {
    /// Raises the limit of open files as far as the system allows, and divides it.
    pub(crate) fn claim(config: &Config, workers: usize) -> Self {
        let limit = raise_limit();
        let admin = MAX_ADMIN_CONNECTIONS + max_leaving(MAX_ADMIN_CONNECTIONS);
        let reserved = count(admin) + PER_PROCESS + PER_WORKER * count(workers);
        let max_connections = count(config.listen.limits.max_connections);
        let available = limit.saturating_sub(reserved);
        let leaving = max_leaving(max_connections.min(available).try_into().unwrap_or(usize::MAX));
        let available = available.saturating_sub(count(leaving));
        let (clients, upstreams) = divide(available, max_connections, config.limits.max_in_flight);
        let remedy = remedy(limit, getrlimit(Resource::Nofile).maximum);
        Self { limit, remedy, clients, upstreams }
    }

    /// The number of client connections to serve. Logs a warning if it is below the `configured`
    /// one.
    pub(super) fn max_connections(&self, configured: usize) -> usize {
        let effective = self.at_most(self.clients, "listen.max_connections", count(configured));
        usize::try_from(effective).unwrap_or(configured)
    }

    /// The number of requests in flight. Logs a warning if it is below the `configured` one.
    pub(super) fn max_in_flight(&self, configured: u64) -> u64 {
        self.at_most(self.upstreams, "limits.max_in_flight", configured)
    }

    fn at_most(&self, available: u64, field: &str, configured: u64) -> u64 {
        if configured > available {
            tracing::warn!(
                field,
                configured,
                effective = available,
                open_files = self.limit,
                "setting lowered: the process may open too few files; {}",
                self.remedy
            );
        }
        configured.min(available)
    }
}

/// Divides `available` descriptors between clients and upstreams. Clients get more than half only
/// if `max_in_flight` leaves it.
fn divide(available: u64, max_connections: u64, max_in_flight: u64) -> (u64, u64) {
    let available = available.max(2);
    let unclaimed = available.saturating_sub(max_in_flight);
    let clients = max_connections.min(unclaimed.max(available / 2));
    (clients, available - clients)
}

/// Raises the soft limit of open files to the hard one. It is often 1,024, for the sake of old
/// programs that use `select`.
fn raise_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    // macOS has no hard limit, but can refuse a soft one above its `OPEN_MAX`.
    let wanted = limit.maximum.or(limit.current.map(|current| current.max(10_240)));
    let raised = setrlimit(Resource::Nofile, Rlimit { current: wanted, ..limit });
    let limit = if raised.is_ok() { wanted } else { limit.current };
    limit.unwrap_or(u64::MAX)
}

/// Names the limit that is in the way. On macOS that is the soft one, because the hard one is unlimited.
fn remedy(limit: u64, hard_limit: Option<u64>) -> &'static str {
    if hard_limit == Some(limit) {
        "raise the hard limit (`LimitNOFILE` in systemd, `ulimit -Hn` in a shell)"
    } else {
        "raise the soft limit (`ulimit -Sn` in a shell)"
    }
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_and_upstreams_get_what_is_configured_if_it_is_there() {
        assert_eq!(divide(20_000, 10_000, 10_000), (10_000, 10_000));
        assert_eq!(divide(600, 500, 100), (500, 100));
        assert_eq!(divide(600, 100, 200), (100, 500));
    }

    #[test]
    fn the_remedy_names_the_hard_limit_only_if_that_is_reached() {
        assert!(remedy(1024, Some(1024)).contains("`ulimit -Hn`"));
        assert!(remedy(10_240, None).contains("`ulimit -Sn`"));
        assert!(remedy(1024, Some(65_536)).contains("`ulimit -Sn`"));
    }

    #[test]
    fn clients_leave_descriptors_for_requests_in_flight() {
        assert_eq!(divide(600, 10_000, 10_000), (300, 300));
        assert_eq!(divide(600, 10_000, 100), (500, 100));
        assert_eq!(divide(600, 400, 10_000), (300, 300));
        assert_eq!(divide(0, 10_000, 10_000), (1, 1));
    }
}
