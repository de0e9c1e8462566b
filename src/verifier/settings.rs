//! What the configuration says about a verifier.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use http::{HeaderName, Uri};
use oncegate_core::{domain::Secret, tls};
use oncegate_tower::webhook::Webhook;

use super::claims::Require;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) name: Arc<str>,
    pub(crate) kind: Kind,
    pub(crate) require: Require,
    /// For one call, from the wait for its turn to the end of the response.
    pub(crate) timeout: Duration,
    /// Without it, an `https` URL needs a certificate from one of the system's authorities.
    pub(crate) tls: Option<Tls>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Jwt(Jwt),
    Introspection(Introspection),
    ForwardAuth(ForwardAuth),
    Webhook(Arc<Webhook>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Jwt {
    /// The spellings of one issuer, at least one. The first stands for all.
    pub(crate) issuers: Vec<String>,
    /// Empty accepts any.
    pub(crate) audiences: Vec<String>,
    pub(crate) signer: Signer,
    /// Has the token. `None` reads `Authorization: Bearer`.
    pub(crate) header: Option<HeaderName>,
}

/// What checks a signature. Never both, or a public key could be taken for a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Signer {
    Keys(Jwks),
    Secrets(Vec<Secret>),
}

/// Where the issuer's public keys are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Jwks {
    Url(Uri),
    File(PathBuf),
    /// The URL of the issuer's OpenID Connect configuration, which names theirs.
    Discovery(Uri),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Introspection {
    pub(crate) url: Uri,
    /// Empty accepts any.
    pub(crate) audiences: Vec<String>,
    pub(crate) client_id: String,
    pub(crate) client_secret: Secret,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ForwardAuth {
    pub(crate) url: Uri,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tls {
    pub(crate) files: tls::Files,
    /// The name that must be in the server's certificate. By default the host of the URL.
    pub(crate) server_name: Option<String>,
    pub(crate) min_version: tls::Version,
}

// === impl Settings ===

impl Settings {
    /// Whether both get an issuer's keys from the same URL, and trust the same servers there. A file
    /// doesn't count, so that a key that was removed from it stops working at a reload.
    pub(super) fn has_key_source_of(&self, other: &Self) -> bool {
        let (Kind::Jwt(own), Kind::Jwt(others)) = (&self.kind, &other.kind) else { return false };
        self.kind.url().is_some() && own.signer == others.signer && self.tls == other.tls
    }
}

// === impl Kind ===

impl Kind {
    /// What the verifier calls, if anything.
    pub(crate) fn url(&self) -> Option<&Uri> {
        match self {
            Self::Jwt(Jwt {
                signer: Signer::Keys(Jwks::Url(url) | Jwks::Discovery(url)), ..
            })
            | Self::Introspection(Introspection { url, .. })
            | Self::ForwardAuth(ForwardAuth { url }) => Some(url),
            Self::Jwt(_) | Self::Webhook(_) => None,
        }
    }

    pub(crate) const fn is_jwt(&self) -> bool {
        matches!(self, Self::Jwt(_))
    }

    pub(crate) fn secrets(&self) -> &[Secret] {
        match self {
            Self::Jwt(Jwt { signer: Signer::Secrets(secrets), .. }) => secrets,
            Self::Introspection(introspection) => {
                std::slice::from_ref(&introspection.client_secret)
            }
            Self::Webhook(webhook) => &webhook.keys,
            Self::Jwt(_) | Self::ForwardAuth(_) => &[],
        }
    }

    /// The file with the issuer's keys, if there is one.
    pub(crate) fn file(&self) -> Option<&Path> {
        if let Self::Jwt(Jwt { signer: Signer::Keys(Jwks::File(path)), .. }) = self {
            Some(path)
        } else {
            None
        }
    }
}
