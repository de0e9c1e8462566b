//! Refuses to create a ledger on servers that can lose keys in an election.
//!
//! A ledger that exists opens on any version, because a refusal would stop all payments.

use std::any::Any;

use oncegate_core::settings::Name;
use oncegate_ledger::{Server, backend::Backend, section::access::are_local};

use super::servers::risk_of_loss;
use crate::{
    paths::Layout,
    session::{ask::ask_all, client::Client, error::OpenError, id},
    settings::Settings,
    tls::Tls,
};

/// Fails if there is no ledger yet, and a server is too old for one.
pub(crate) async fn ensure_recent_servers(
    client: &Client,
    layout: &Layout,
    settings: &Settings,
) -> Result<(), OpenError> {
    if !needs_check(settings) || id::read(client, layout).await?.is_some() {
        return Ok(());
    }
    let servers = ask(settings).await?;
    if let Some(reason) = refusal(&servers) {
        return Err(OpenError::Root { root: layout.root().to_owned(), reason, is_final: true });
    }
    if let Some(warning) = unread(&servers) {
        tracing::warn!(warning, "configuration");
    }
    Ok(())
}

/// A warning about the servers whose version can't be read, for a command that has no log.
pub async fn unread_versions(backend: &dyn Backend) -> Option<String> {
    let settings = (backend as &dyn Any).downcast_ref().filter(|it| needs_check(it))?;
    unread(&ask(settings).await.ok()?)
}

/// Servers on loopback are a trial.
fn needs_check(settings: &Settings) -> bool {
    !settings.allows_old_servers && !are_local(&settings.ensemble.servers)
}

async fn ask(settings: &Settings) -> Result<Vec<Server>, OpenError> {
    let tls = settings.ensemble.tls.as_ref().map(Tls::load).transpose()?;
    Ok(ask_all(settings.ensemble.servers.iter().cloned(), tls.as_ref()).await)
}

fn refusal(servers: &[Server]) -> Option<String> {
    let old = servers.iter().filter(|server| risk_of_loss(server).is_some());
    let old: Vec<_> =
        old.filter_map(|it| Some(format!("{} has {}", it.address, it.version.as_ref()?))).collect();
    let (name, statement) = (Name::ZooKeeperVersion.as_str(), Name::ZooKeeperVersion.statement()?);
    (!old.is_empty()).then(|| {
        format!(
            "no ledger was created, because ZooKeeper before 3.9.4 can lose keys in an election, and \
             their retries then pay again ({}); upgrade the servers. If {statement}, write `{name}` \
             into `allow` instead [{name}]",
            old.join(", ")
        )
    })
}

fn unread(servers: &[Server]) -> Option<String> {
    let unread = servers.iter().filter(|server| server.version.is_none());
    let addresses: Vec<_> = unread.map(|server| &*server.address).collect();
    (!addresses.is_empty()).then(|| {
        format!(
            "could not read the version of {}; make sure that it is 3.9.4 or later, because older \
             ones can lose keys in an election [{}]",
            addresses.join(", "),
            Name::ZooKeeperVersion.as_str()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(version: Option<&str>, mode: &str) -> Server {
        Server {
            address: "zk1:2181".into(),
            mode: version.map(|_| mode.into()),
            version: version.map(Into::into),
            round_trip: None,
            trouble: None,
        }
    }

    #[test]
    fn one_old_member_of_an_ensemble_is_refused_and_an_unread_version_is_a_warning() {
        let verdict = |version, mode| {
            let servers = [server(Some("3.9.4"), "leader"), server(version, mode)];
            (refusal(&servers).is_some(), unread(&servers).is_some())
        };
        assert_eq!(verdict(Some("3.9.3"), "follower"), (true, false));
        assert_eq!(verdict(Some("3.8.5"), "follower"), (true, false));
        assert_eq!(verdict(Some("3.10.0"), "follower"), (false, false));
        assert_eq!(verdict(Some("3.8.0"), "standalone"), (false, false));
        assert_eq!(verdict(None, ""), (false, true));
    }
}
