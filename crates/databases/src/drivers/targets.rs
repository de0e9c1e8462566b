//! Finds the servers behind `hosts`. One name can have the addresses of several.

use std::{fmt, net::SocketAddr, time::Duration};

use oncegate_ledger::names::{self, LookupError};
use tokio::time::timeout;

use crate::store::StoreError;

/// One address of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// As it stands in `hosts`. A certificate must have this name.
    pub(super) host: String,
    pub(super) address: SocketAddr,
    /// Whether the host has other addresses.
    is_shared: bool,
}

/// What a server has replied.
#[derive(Debug)]
pub(super) struct Answer<T> {
    host: String,
    /// `None` if the host has no address.
    target: Option<Target>,
    pub(super) result: Result<T, StoreError>,
}

/// Tries each address of each host in turn.
#[derive(Debug)]
pub(super) struct Turns {
    hosts: Vec<String>,
    /// Replaces the addresses of the only host.
    pinned: Option<Target>,
    current: usize,
    /// The addresses of the current host that have had their turn.
    passed: Vec<SocketAddr>,
    /// Is taken by [`leave`](Self::leave), so that two calls don't skip a server.
    next: Option<Next>,
    /// How many addresses each host had last.
    counts: Vec<usize>,
    /// The last one that has accepted a connection.
    opened: Option<Target>,
}

#[derive(Clone, Copy, Debug)]
enum Next {
    AddressAfter(SocketAddr),
    Host,
}

/// Limits the time of the first exchanges with a server.
pub(super) async fn within<T>(
    limit: Duration,
    host: &str,
    exchange: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    timeout(limit, exchange).await.unwrap_or_else(|_| {
        Err(StoreError::Unavailable(format!("{host} did not respond within {limit:?}")))
    })
}

/// The addresses of `host:port`. Never empty.
pub(super) async fn resolve(host: &str) -> Result<Vec<Target>, StoreError> {
    let failed = |error| StoreError::Unavailable(format!("{host}: {error}"));
    let addresses = lookup(host).await.map_err(failed)?;
    let is_shared = addresses.len() > 1;
    let target = |address| Target { host: host.to_owned(), address, is_shared };
    Ok(addresses.into_iter().map(target).collect())
}

async fn lookup(host: &str) -> Result<Vec<SocketAddr>, LookupError> {
    // Tests can't change DNS. Their `several.test:1+2` leads to two ports of this machine.
    #[cfg(test)]
    if let Some(ports) = host.strip_prefix("several.test:") {
        let ports = ports.split('+').flat_map(str::parse);
        return Ok(ports.map(|port| ([127, 0, 0, 1], port).into()).collect());
    }
    names::addresses(host).await
}

/// Asks all servers at once. Each answer may take `limit`.
#[cfg(any(feature = "postgres", feature = "redis"))]
pub(super) async fn ask_all<T, F>(
    hosts: &[String],
    limit: Duration,
    ask: impl Fn(Target) -> F,
) -> Vec<Answer<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<T, StoreError>> + Send + 'static,
{
    let (mut lookups, mut asked) = (tokio::task::JoinSet::new(), tokio::task::JoinSet::new());
    for (place, host) in hosts.iter().cloned().enumerate() {
        lookups.spawn(async move { (place, resolve(&host).await) });
    }
    let mut answers = Vec::new();
    for (place, targets) in lookups.join_all().await {
        match targets {
            Ok(targets) => {
                for target in targets {
                    let reply = ask(target.clone());
                    asked.spawn(async move { (place, Answer::of(target, limit, reply).await) });
                }
            }
            Err(error) => answers.push((place, Answer::unresolved(&hosts[place], error))),
        }
    }
    answers.extend(asked.join_all().await);
    answers.sort_by_key(|(place, it)| (*place, it.target.as_ref().map(|it| it.address)));
    without_unused_families(answers.into_iter().map(|(_, it)| it).collect())
}

/// A name like `localhost` has an IPv4 and an IPv6 address, and its server often listens on only one.
fn without_unused_families<T>(mut answers: Vec<Answer<T>>) -> Vec<Answer<T>> {
    let family = |it: &Answer<T>| it.target.as_ref().map(|it| it.address.is_ipv4());
    let has_replied = |it: &&Answer<T>| !matches!(it.result, Err(StoreError::Unavailable(_)));
    let used: Vec<_> =
        answers.iter().filter(has_replied).map(|it| (it.host.clone(), family(it))).collect();
    answers.retain(|it| {
        used.iter().all(|(host, _)| *host != it.host)
            || used.contains(&(it.host.clone(), family(it)))
    });
    answers
}

// === impl Target ===

impl Target {
    /// The address, if the host alone doesn't identify the server.
    pub(super) fn shared_address(&self) -> Option<SocketAddr> {
        self.is_shared.then_some(self.address)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&crate::store::server_name(&self.host, self.shared_address()))
    }
}

// === impl Answer ===

impl<T> Answer<T> {
    async fn of(
        target: Target,
        limit: Duration,
        reply: impl Future<Output = Result<T, StoreError>>,
    ) -> Self {
        let mut result = within(limit, &target.host, reply).await;
        if let Err(StoreError::Unavailable(text) | StoreError::Unusable(text)) = &mut result {
            *text = text.replacen(&target.host, &target.to_string(), 1);
        }
        if let Err(StoreError::Unavailable(text)) = &mut result {
            names::explain(&target.host, text);
        }
        Self { host: target.host.clone(), target: Some(target), result }
    }

    fn unresolved(host: &str, error: StoreError) -> Self {
        Self { host: host.to_owned(), target: None, result: Err(error) }
    }

    #[cfg_attr(
        not(any(feature = "postgres", feature = "redis")),
        expect(dead_code, reason = "etcd has no standby")
    )]
    pub(super) fn name(&self) -> String {
        self.target.as_ref().map_or_else(|| self.host.clone(), Target::to_string)
    }
}

// === impl Turns ===

impl Turns {
    pub(super) fn new(hosts: &[String]) -> Self {
        Self {
            hosts: hosts.to_vec(),
            pinned: None,
            current: 0,
            passed: Vec::new(),
            next: None,
            counts: vec![1; hosts.len()],
            opened: None,
        }
    }

    /// Returns one for each address, which tries no other. Leaves out a host without an address.
    #[cfg(any(feature = "postgres", feature = "redis"))]
    pub(super) fn split(&self) -> impl Future<Output = Vec<Self>> + use<> {
        let hosts = self.hosts.clone();
        async move {
            let mut all = Vec::new();
            for host in hosts {
                let only = |it| Self { pinned: Some(it), ..Self::new(std::slice::from_ref(&host)) };
                all.extend(resolve(&host).await.into_iter().flatten().map(only));
            }
            all
        }
    }

    /// Returns the first connection that opens within `limit`. The error names each server.
    ///
    /// If the future is dropped, [`leave`](Self::leave) passes over the server that it waited for.
    pub(super) async fn first<L, F: Future<Output = Result<L, StoreError>>>(
        &mut self,
        limit: Duration,
        open: impl Fn(Target) -> F,
    ) -> Result<L, StoreError> {
        let mut failures: Vec<Answer<()>> = Vec::new();
        // A round that begins among the addresses of a host ends with those before.
        for _ in 0..self.hosts.len() + usize::from(!self.passed.is_empty()) {
            self.next = Some(Next::Host);
            let mut waiting = match self.waiting().await {
                Ok(targets) => targets.into_iter().peekable(),
                Err(error) => {
                    failures.push(Answer::unresolved(&self.hosts[self.current], error));
                    self.leave();
                    continue;
                }
            };
            while let Some(target) = waiting.next() {
                let after = Next::AddressAfter(target.address);
                self.next = Some(waiting.peek().map_or(Next::Host, |_| after));
                if failures.iter().all(|it| it.target.as_ref() != Some(&target)) {
                    let Answer { host, target, result } =
                        Answer::of(target.clone(), limit, open(target)).await;
                    match result {
                        Ok(link) => {
                            self.opened = target;
                            return Ok(link);
                        }
                        Err(error) => failures.push(Answer { host, target, result: Err(error) }),
                    }
                }
                self.leave();
            }
        }
        let failures = without_unused_families(failures);
        let errors: Vec<_> = failures.into_iter().filter_map(|it| it.result.err()).collect();
        let text = errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        let is_hopeless = errors.iter().all(|error| matches!(error, StoreError::Unusable(_)));
        Err(if is_hopeless { StoreError::Unusable(text) } else { StoreError::Unavailable(text) })
    }

    /// The addresses of the current host that have not had their turn. Never empty.
    async fn waiting(&mut self) -> Result<Vec<Target>, StoreError> {
        if let Some(target) = &self.pinned {
            return Ok(vec![target.clone()]);
        }
        let host = &self.hosts[self.current];
        let mut targets = resolve(host).await?;
        self.counts[self.current] = targets.len();
        if targets.iter().any(|it| !self.passed.contains(&it.address)) {
            targets.retain(|it| !self.passed.contains(&it.address));
        }
        Ok(targets)
    }

    /// See [`Target::shared_address`]. It is that of the last connection.
    #[cfg_attr(
        not(any(feature = "postgres", feature = "redis")),
        expect(dead_code, reason = "etcd has no standby")
    )]
    pub(super) fn shared_address(&self) -> Option<SocketAddr> {
        self.opened.as_ref().and_then(Target::shared_address)
    }

    /// Names the server of the last connection.
    #[cfg(any(feature = "postgres", feature = "redis"))]
    pub(super) fn name(&self) -> Option<String> {
        self.opened.as_ref().map(Target::to_string)
    }

    /// Returns turns that begin with the same host, if its name has lost the last connection's address.
    pub(super) fn successor(&self) -> Option<Self> {
        let Target { host, address, .. } =
            self.opened.as_ref().filter(|_| self.pinned.is_none())?;
        let has_left = names::has_left(host, address.ip());
        has_left.then(|| Self { current: self.current, ..Self::new(&self.hosts) })
    }

    pub(super) fn addresses(&self) -> usize {
        self.counts.iter().sum()
    }

    pub(super) fn leave(&mut self) {
        match self.next.take() {
            Some(Next::AddressAfter(address)) => self.passed.push(address),
            Some(Next::Host) => {
                self.passed.clear();
                self.current = (self.current + 1) % self.hosts.len();
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    const LIMIT: Duration = Duration::from_mins(1);

    fn refused() -> StoreError {
        StoreError::Unavailable("refused".to_owned())
    }

    #[tokio::test]
    async fn each_address_has_its_turn() {
        let hosts = ["several.test:1+2", "127.0.0.1:3"].map(str::to_owned);
        let (mut turns, mut ports) = (Turns::new(&hosts), Vec::new());
        for _ in 0..4 {
            ports.push(turns.first(LIMIT, |it| ready(Ok(it.address.port()))).await.unwrap());
            turns.leave();
            turns.leave();
        }
        assert_eq!((ports, turns.addresses()), (vec![1, 2, 3, 1], 3));

        let only_first =
            |it: Target| ready((it.address.port() == 1).then_some(()).ok_or(refused()));
        turns.first(LIMIT, only_first).await.unwrap();
    }

    #[test]
    fn an_unused_ipv6_address_does_not_hide_a_wrong_password() {
        let answer = |address: &str, error| {
            let (host, address) = ("localhost:1".to_owned(), address.parse().unwrap());
            let target = Some(Target { host: host.clone(), address, is_shared: true });
            Answer::<()> { host, target, result: Err(error) }
        };
        let wrong = StoreError::Unusable("wrong password".to_owned());
        let answers = vec![answer("[::1]:1", refused()), answer("127.0.0.1:1", wrong)];
        let left: Vec<_> = without_unused_families(answers).iter().map(Answer::name).collect();
        assert_eq!(left, ["localhost:1 (127.0.0.1)"]);
    }
}
