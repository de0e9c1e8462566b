//! Runs a verifier of the configuration, and turns its refusals into errors.

use std::{
    any::Any,
    fmt,
    sync::{Arc, OnceLock},
};

use http::{HeaderName, request::Parts};
use oncegate_core::{
    domain::{ClaimValues, Clock, Code},
    telemetry::Verifications,
    tls::Mistake,
};
use oncegate_ledger::BoxFuture;
use oncegate_tower::{
    idempotency::{Proof, Verify},
    message::problem::{KnownOutcome, Problem},
};

use crate::verifier::{Claims, Kind, Refusal, Settings, Verifier};

/// Follows the reason why credentials are invalid.
const RENEW: &str = " Renew the credentials, and keep the key.";

/// Clones share one running verifier. Reading a file starts none, and only the settings are compared.
#[derive(Clone)]
pub(crate) struct NamedVerifier(Arc<Inner>);

struct Inner {
    settings: Settings,
    running: OnceLock<Arc<Verifier>>,
    metrics: OnceLock<Verifications>,
}

// === impl NamedVerifier ===

impl NamedVerifier {
    pub(crate) fn new(settings: Settings) -> Self {
        Self(Arc::new(Inner { settings, running: OnceLock::new(), metrics: OnceLock::new() }))
    }

    pub(crate) fn name(&self) -> &str {
        &self.0.settings.name
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// Continues an equal one of the `former` verifiers, or takes over the keys of a similar one,
    /// because they outlast an outage. One with a file starts anew, so that a key that was removed
    /// stops working at once.
    pub(crate) fn start(&self, former: &[Self]) -> Result<(), Mistake> {
        let running = || former.iter().filter_map(|it| it.0.running.get());
        if let Some(same) = running().find(|it| it.settings() == self.settings())
            && self.settings().kind.file().is_none()
        {
            self.0.running.get_or_init(|| Arc::clone(same));
        }
        self.metrics();
        self.get_after(&running().map(AsRef::as_ref).collect::<Vec<_>>()).map(drop)
    }

    /// Starts the verifier if it doesn't run yet.
    pub(crate) fn get(&self) -> Result<&Arc<Verifier>, Mistake> {
        self.get_after(&[])
    }

    fn get_after(&self, former: &[&Verifier]) -> Result<&Arc<Verifier>, Mistake> {
        if let Some(running) = self.0.running.get() {
            return Ok(running);
        }
        let started = Verifier::new(self.settings(), Clock::system(), former)?;
        Ok(self.0.running.get_or_init(|| Arc::new(started)))
    }

    fn metrics(&self) -> &Verifications {
        self.0.metrics.get_or_init(|| Verifications::new(self.name()))
    }

    /// Checks the credentials of a request, and counts the result. Cancel safe.
    pub(crate) async fn verify(
        &self,
        head: &Parts,
        withheld: &[HeaderName],
    ) -> Result<Arc<Claims>, Refusal> {
        let verified = match self.get() {
            Ok(verifier) => verifier.verify(head, withheld).await,
            Err(error) => {
                tracing::error!(verifier = self.name(), %error, "can't start a verifier");
                Err(Refusal::Unavailable)
            }
        };
        let metrics = self.metrics();
        let counter = match &verified {
            Ok(_) => &metrics.accepted,
            Err(Refusal::Invalid { .. }) => &metrics.invalid,
            Err(Refusal::Forbidden) => &metrics.forbidden,
            Err(Refusal::Unavailable) => &metrics.unavailable,
        };
        counter.increment(1);
        verified
    }

    /// Checks the credentials of a request, and returns the claims with these `names`. Cancel safe.
    async fn verified_claims(
        &self,
        head: &Parts,
        key_header: &HeaderName,
        names: &[&str],
    ) -> Result<ClaimValues, Problem> {
        let mut withheld = Vec::new();
        if matches!(self.settings().kind, Kind::ForwardAuth(_)) {
            withheld.push(key_header.clone());
            withheld.extend(names.iter().filter_map(|name| name.parse::<HeaderName>().ok()));
        }
        let claims = self.verify(head, &withheld).await.map_err(Self::refuse)?;
        Ok(Self::values(&claims, names))
    }

    pub(super) fn values(claims: &Claims, names: &[&str]) -> ClaimValues {
        let mut values = ClaimValues::default();
        for (index, name) in names.iter().enumerate() {
            if claims.contains(name) && !names[..index].contains(name) {
                values.add(name, claims.identity(name));
            }
        }
        values
    }

    /// The detail of a problem, without what [`refuse`](Self::refuse) advises a client to do.
    pub(crate) fn without_advice(problem: &Problem) -> &str {
        problem.detail.split(RENEW).next().unwrap_or_default()
    }

    pub(super) fn refuse(refusal: Refusal) -> Problem {
        let known = KnownOutcome::NotSent;
        match refusal {
            Refusal::Invalid { reason, challenge } => {
                let detail = format!("{}{RENEW}", reason.sentence());
                Problem::new(Code::CredentialsInvalid, known, detail).challenging(challenge)
            }
            Refusal::Forbidden => {
                let detail = "The credentials don't allow this request.";
                Problem::new(Code::CallerForbidden, known, detail)
            }
            Refusal::Unavailable => {
                let detail = "The gateway can't check the credentials now.";
                Problem::new(Code::VerifierUnavailable, known, detail)
            }
        }
    }
}

impl Verify for NamedVerifier {
    fn name(&self) -> &str {
        self.name()
    }

    fn proof(&self) -> Proof<'_> {
        self.0.settings.kind.proof()
    }

    fn claims<'a>(
        &'a self,
        head: &'a Parts,
        key_header: &'a HeaderName,
        names: &'a [&'a str],
    ) -> BoxFuture<'a, Result<ClaimValues, Problem>> {
        Box::pin(self.verified_claims(head, key_header, names))
    }

    fn count_signature(&self, is_valid: bool) {
        let metrics = self.metrics();
        let counter = if is_valid { &metrics.accepted } else { &metrics.invalid };
        counter.increment(1);
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

impl PartialEq for NamedVerifier {
    fn eq(&self, other: &Self) -> bool {
        self.settings() == other.settings()
    }
}

impl Eq for NamedVerifier {}

impl fmt::Debug for NamedVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings().fmt(f)
    }
}

// === impl Kind ===

impl Kind {
    pub(crate) fn proof(&self) -> Proof<'_> {
        match self {
            Self::Jwt(jwt) => {
                Proof::Token { issuer: Some(&jwt.issuers[0]), header: jwt.header.as_ref() }
            }
            Self::Introspection(_) => Proof::Token { issuer: None, header: None },
            Self::ForwardAuth(_) => Proof::Forwarded,
            Self::Webhook(webhook) => Proof::Signature(webhook),
        }
    }
}
