//! Presents the credentials of a session, and decides who owns its nodes.

use std::sync::Arc;

use oncegate_core::domain::Secret;
use oncegate_ledger::BoxFuture;
use zookeeper_client::{
    Acl, Acls, AuthId, AuthUser, Client, Connector, Error, Permission, SaslOptions,
};

use crate::settings::{Auth, Ensemble};

/// Why a login with `sasl`, `kerberos` or `x509` failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    #[error(
        "the SASL login is refused; check that the servers' JAAS file has the user and the password \
         of ledger.zookeeper.auth, and that they set authProvider.1; if the password's file has \
         changed, reload the gateway. In FIPS mode, the default since 3.9.4, servers refuse \
         DIGEST-MD5: set fips-mode=false, or use the scheme kerberos or x509"
    )]
    PasswordRefused,
    #[error(
        "the Kerberos ticket is refused; check that the servers' JAAS file has a current keytab for \
         zookeeper/HOST, that they set authProvider.1, and that the clocks are right"
    )]
    TicketRefused,
    #[error(
        "the servers see no client certificate, which the scheme x509 needs; set \
         ledger.zookeeper.tls.certificate, and ssl.clientAuth=need on the servers"
    )]
    CertificateIgnored,
    #[error(
        "there is no Kerberos ticket for zookeeper/{host}: {reason}; set KRB5_CLIENT_KTNAME to the \
         gateway's keytab, and check that the KDC responds and knows both principals"
    )]
    NoTicket { host: String, reason: String },
    #[error("the request for a Kerberos ticket hangs; check that the KDC and DNS respond")]
    TicketOverdue,
    #[error("this program was built without Kerberos; build it with `--features kerberos`")]
    NoKerberos,
    #[error(
        "the server did not name the identity of the session ({0}); the schemes sasl, kerberos and \
         x509 need ZooKeeper 3.7 or later"
    )]
    NoAnswer(Error),
}

/// Presents all credentials but a Kerberos ticket. `password` is `user:password` for `sasl`.
pub(super) fn connector(ensemble: &Ensemble, password: Option<&Secret>) -> Connector {
    let mut connector = Client::connector();
    for auth in ensemble.auth.iter().filter(|auth| identity_of(auth).is_none()) {
        connector = connector.with_auth(&auth.scheme, auth.credentials.expose());
    }
    let Some(credentials) = password else { return connector };
    let credentials = String::from_utf8_lossy(credentials.expose());
    let (user, password) = credentials.split_once(':').unwrap_or((&credentials, ""));
    connector.with_sasl(SaslOptions::digest_md5(user.to_owned(), password.to_owned()))
}

/// What it means if a server refuses a session that uses SASL.
pub(super) fn refusal(ensemble: &Ensemble) -> Option<LoginError> {
    let mut identities = ensemble.auth.iter().filter_map(identity_of);
    identities.find(|(scheme, _)| *scheme == Auth::SASL).map(|(_, refusal)| refusal)
}

/// The access list for the nodes of a new session.
///
/// Fails if the session lacks an identity that the settings ask for. This must be checked, because a server
/// without SASL reports success to every login.
pub(super) async fn acls(
    list_users: impl FnOnce() -> BoxFuture<'static, Result<Vec<AuthUser>, Error>>,
    ensemble: &Ensemble,
) -> Result<Arc<[Acl]>, LoginError> {
    if ensemble.auth.is_empty() {
        return Ok(Arc::from(&*Acls::anyone_all()));
    }
    let users = if ensemble.auth.iter().any(|auth| identity_of(auth).is_some()) {
        list_users().await.map_err(LoginError::NoAnswer)?
    } else {
        Vec::new()
    };
    owners(&ensemble.auth, &users)
}

/// Builds an access list that names each owner. ZooKeeper's shorthand for all identities of a session, the
/// scheme `auth`, would also make an owner of a client certificate that is only meant for TLS.
fn owners(auth: &[Auth], users: &[AuthUser]) -> Result<Arc<[Acl]>, LoginError> {
    let mut owners = Vec::new();
    for (scheme, refusal) in auth.iter().filter_map(identity_of) {
        // A server without a provider for the scheme leaves the name empty.
        let user = users.iter().find(|it| it.scheme() == scheme && !it.user().is_empty());
        owners.push(Acl::new(Permission::ALL, AuthId::new(scheme, user.ok_or(refusal)?.user())));
    }
    // An owner with the scheme `digest` can't be named, because its identity contains a hash that the servers
    // don't report. In that case the shorthand is used after all.
    Ok(if owners.len() == auth.len() { owners.into() } else { Arc::from(&*Acls::creator_all()) })
}

/// For a login that happens when the connection opens, returns the scheme under which the servers list its
/// identity, and the error to report if they list none. Returns `None` for other logins, such as `digest`.
fn identity_of(auth: &Auth) -> Option<(&'static str, LoginError)> {
    match auth.scheme.as_str() {
        Auth::SASL => Some((Auth::SASL, LoginError::PasswordRefused)),
        Auth::KERBEROS => Some((Auth::SASL, LoginError::TicketRefused)),
        Auth::X509 => Some((Auth::X509, LoginError::CertificateIgnored)),
        _ => None,
    }
}

// === impl LoginError ===

impl LoginError {
    /// Whether no retry can help until somebody changes the configuration.
    pub(super) fn is_final(&self) -> bool {
        !matches!(self, Self::NoTicket { .. } | Self::TicketOverdue | Self::NoAnswer(_))
    }
}
