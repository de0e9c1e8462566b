//! Lets a login go on after its caller has stopped waiting.
//!
//! A member hashes the password for each login, and does not stop when the client leaves. If all
//! gateways log in at once and each replaces a late login with a new one, the member never catches up.

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use tokio::{sync::Mutex, task::JoinSet, time::timeout};

use super::{Settings, link::Link, lookout::admit};
use crate::{
    drivers::{dial::Link as _, targets::Target},
    store::StoreError,
};

/// The running logins of one connection, by server.
#[derive(Debug, Default)]
pub(super) struct Logins(Mutex<HashMap<SocketAddr, JoinSet<Result<Link, StoreError>>>>);

/// The second replaces one that an election has lost, which the member reports only seconds later.
const MAX_PER_HOST: usize = 2;

/// After this time, a login counts as lost.
const MAX_AGE: Duration = Duration::from_secs(30);

// === impl Logins ===

impl Logins {
    /// Connects to a member that takes writes for the right cluster. If the future is dropped, a later
    /// call gets its link.
    pub(super) async fn open(
        &self,
        settings: &Settings,
        target: Target,
    ) -> Result<Link, StoreError> {
        let (host, address) = (target.host.clone(), target.address);
        let late = StoreError::Unavailable(format!("{host} did not finish the login"));
        let mut hosts = self.0.lock().await;
        let running = hosts.entry(address).or_default();
        // Skip logins that failed in the meantime: the member may have recovered since.
        let mut ended = std::iter::from_fn(|| running.try_join_next()).flatten().flatten();
        let link = if let Some(link) = ended.find(|link| !link.is_closed()) {
            link
        } else {
            if running.len() < MAX_PER_HOST {
                // A host that hangs gets no login, so each try connects to it again.
                let (link, late) = (Link::reach(settings, host, &[address]).await?, late.clone());
                let settings = settings.clone();
                let login = async move {
                    let link = link.into_voter().await?;
                    admit(&settings, &target, link).await
                };
                running.spawn(async { timeout(MAX_AGE, login).await.or(Err(late))? });
            }
            running.join_next().await.and_then(Result::ok).ok_or(late)??
        };
        hosts.clear();
        Ok(link)
    }
}
