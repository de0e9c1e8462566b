//! Checks who may use the root, and whether all servers have the same data.

use oncegate_ledger::{Creation, Finding, Severity};
use uuid::Uuid;
use zookeeper_client::{Acl, AuthUser, CreateMode};

use super::{Client, Examination, Silent, servers::knows_who_am_i};
use crate::{
    session::{compare::shows, refusal, request_error::RequestError},
    settings::Auth,
};

/// The place where the examination may write.
pub(super) struct Home {
    /// The beginning of every path.
    prefix: String,
}

// === impl Home ===

impl Home {
    pub(super) fn node(&self, name: impl std::fmt::Display) -> String {
        format!("{}-{name}", self.prefix)
    }
}

// === impl Examination ===

impl Examination<'_> {
    /// Reports the users that the servers take this session for.
    pub(super) async fn credentials(&mut self, client: &Client) -> Result<(), Silent> {
        if self.settings.ensemble.auth.is_empty() {
            return Ok(());
        }
        if !self.serving.first().is_some_and(knows_who_am_i) {
            self.push(Severity::Ok, "credentials", "accepted");
            return Ok(());
        }
        let identities = client.identities().await;
        let Ok(users) = self.answered("credentials", identities)? else {
            self.push(Severity::Ok, "credentials", "accepted");
            return Ok(());
        };
        let ours = users.iter().filter(|user| user.scheme() != "ip");
        let names: Vec<_> = ours.map(|user| format!("{}:{}", user.scheme(), user.user())).collect();
        self.push(Severity::Ok, "credentials", format!("accepted as {}", names.join(", ")));
        let has_host = |user: &AuthUser| user.scheme() == Auth::SASL && user.user().contains('/');
        if self.settings.ensemble.has(Auth::KERBEROS) && users.iter().any(has_host) {
            let detail = "has a host part, so a gateway with the principal of another host can't \
                          use the nodes; give all gateways one principal, or set \
                          kerberos.removeHostFromPrincipal=true on the servers";
            self.push(Severity::Warn, "principal", detail);
        }
        Ok(())
    }

    /// Checks whether a gateway can use the root. Returns a place to write to if it can.
    pub(super) async fn root(&mut self, client: &Client) -> Result<Option<Home>, Silent> {
        let subject = format!("root {}", self.layout.root());
        let nearest = self.nearest(client).await;
        let nearest = match self.answered(&subject, nearest)? {
            Ok(nearest) => nearest,
            // Since 3.9, even `exists` needs permission.
            Err(error) => {
                self.refused(client, &subject, &error).await;
                return Ok(None);
            }
        };
        let is_made = nearest.len() >= self.layout.root().len();
        if is_made && !self.access(client, &subject).await? {
            return Ok(None);
        }
        let base = if nearest == "/" { "" } else { &nearest };
        let home = Home { prefix: format!("{base}/doctor-{}", Uuid::new_v4().simple()) };
        let probe = home.node("root");
        let written = client.create(&probe, b"", CreateMode::Ephemeral).await;
        if let Err(error) = self.answered(&subject, written)? {
            self.refused(client, &subject, &error).await;
            return Ok(None);
        }
        let detail = if is_made {
            "can be written to".to_owned()
        } else if self.settings.creation == Creation::Never {
            format!("does not exist; {nearest} above it can be written to")
        } else {
            format!("does not exist yet; the first gateway can create it below {nearest}")
        };
        self.push(Severity::Ok, subject, detail);
        let (parent, _) = self.layout.root().rsplit_once('/').unwrap_or_default();
        if parent.len() > base.len() && !self.settings.ensemble.auth.is_empty() {
            let detail = format!(
                "{parent} does not exist, and creating the ledger would close it to other users; if \
                 they need it, create it first"
            );
            self.push(Severity::Warn, "parent", detail);
        }
        self.agreement(&probe).await?;
        let deleted = client.delete(&probe).await;
        drop(self.answered("root", deleted)?);
        Ok(Some(home))
    }

    async fn refused(&mut self, client: &Client, subject: &str, error: &RequestError) {
        let detail = refusal::explain(client, &self.layout, error).await;
        self.push(Severity::Fail, subject, detail);
    }

    /// Finds the node of the gateways, or the nearest one above it that exists.
    async fn nearest(&self, client: &Client) -> Result<String, RequestError> {
        let mut path = self.layout.gateways();
        while !path.is_empty() {
            if client.exists(&path).await?.is_some() {
                return Ok(path);
            }
            path.truncate(path.rfind('/').unwrap_or_default());
        }
        Ok("/".to_owned())
    }

    /// Checks that the root is closed to others, but not to us.
    async fn access(&mut self, client: &Client, root: &str) -> Result<bool, Silent> {
        let acl = client.acl(self.layout.root()).await;
        let finding = match self.answered(root, acl)? {
            Err(error) => {
                self.refused(client, root, &error).await;
                return Ok(false);
            }
            Ok(acl) if !is_open(&acl) => self.enforcement(&acl, &described(&acl)).await,
            Ok(_) if self.settings.ensemble.auth.is_empty() => Finding::warn(
                "access",
                "anyone who can reach the servers can read and change stored responses; set \
                 ledger.zookeeper.auth (a TLS client certificate needs the scheme x509 there)",
            ),
            Ok(acl) => Finding::warn(
                "access",
                format!(
                    "the root is open to others ({}), because it was created without \
                     ledger.zookeeper.auth; log in to zkCli like the gateway, for example with \
                     `addauth digest USER:PASSWORD`, and run `setAcl -R {} auth::cdrwa`",
                    described(&acl),
                    self.layout.root()
                ),
            ),
        };
        self.findings.push(finding);
        Ok(true)
    }

    /// Checks that each server has the node that was written through the first.
    async fn agreement(&mut self, probe: &str) -> Result<(), Silent> {
        let others: Vec<_> = self.sessions.iter().skip(1).collect();
        let (mut others_without, mut agreeing) = (Vec::new(), 1);
        for session in &others {
            match shows(&session.client, probe).await {
                Ok(false) => others_without.push(session.server.clone()),
                Ok(true) => agreeing += 1,
                Err(_) => {}
            }
        }
        let configured = self.settings.ensemble.servers.len();
        if !others_without.is_empty() {
            let detail = format!(
                "{} does not have a node that was written through {}: these are different \
                 ensembles, and a key could run once in each; list only the servers of the one that has the keys",
                others_without.join(", "),
                self.sessions[0].server
            );
            self.push(Severity::Fail, "agreement", detail);
        } else if agreeing < configured {
            let detail = format!(
                "{agreeing} of {configured} servers show a test node; the others were not compared"
            );
            self.push(Severity::Warn, "agreement", detail);
        } else if !others.is_empty() {
            self.push(Severity::Ok, "agreement", "all servers show a node that one has written");
        }
        Ok(())
    }
}

fn is_open(acl: &[Acl]) -> bool {
    acl.iter().any(|entry| entry.scheme() == "world")
}

/// Leaves out the hashes of passwords.
fn described(acl: &[Acl]) -> String {
    let name = |entry: &Acl| {
        let user = entry.id().split(':').next().unwrap_or_default();
        format!("{}:{user}", entry.scheme())
    };
    acl.iter().map(name).collect::<Vec<_>>().join(", ")
}
