//! Verifies JSON Web Tokens with the public keys or the secrets of their issuer.

mod advice;
mod discovery;
mod key;
mod key_set;
pub(super) mod offline;
mod secret;
mod seen;
#[cfg(test)]
mod tests;
mod token;

use std::{sync::Arc, time::Duration};

use http::request::Parts;
use oncegate_core::domain::{Clock, Secret};
use tokio_util::task::AbortOnDropHandle;

use self::{
    advice::Advice,
    key_set::{KeySet, NO_KEYS, Published},
    seen::{Seen, Verified},
    token::Unverified,
};
pub(crate) use self::{
    discovery::discovery_url, key_set::check_jwks_file, secret::MIN_SECRET_BYTES,
};
use super::{
    Refusal,
    bearer::{self, Binding},
    claims::Claims,
    flaw::Flaw,
    service::Service,
    settings::{Jwt, Signer},
};

pub(super) struct Tokens {
    rules: Jwt,
    keys: Keys,
    seen: Seen,
    advice: Advice,
    clock: Clock,
}

enum Keys {
    Public { set: Arc<KeySet>, _following: AbortOnDropHandle<()> },
    Shared(Vec<Secret>),
}

/// Limits the work for a token that names no key.
pub(crate) const MAX_KEYS_TRIED: usize = 8;

// === impl Tokens ===

impl Tokens {
    /// The keys of a `former` set serve until the first read succeeds.
    pub(super) fn new(rules: &Jwt, service: Service, clock: Clock, former: Option<&Self>) -> Self {
        let advice = Advice::new(Arc::clone(&service.name), clock.clone());
        let keys = match &rules.signer {
            Signer::Keys(jwks) => {
                let set = KeySet::new(jwks.clone(), rules.issuers.clone(), service, clock.clone());
                let set = Arc::new(match former.and_then(Self::key_set) {
                    Some(former) => set.continuing(former),
                    None => set,
                });
                let following = AbortOnDropHandle::new(tokio::spawn(Arc::clone(&set).follow()));
                Keys::Public { set, _following: following }
            }
            Signer::Secrets(secrets) => Keys::Shared(secrets.clone()),
        };
        Self { rules: rules.clone(), keys, seen: Seen::new(), advice, clock }
    }

    fn key_set(&self) -> Option<&KeySet> {
        if let Keys::Public { set, .. } = &self.keys { Some(set) } else { None }
    }

    pub(super) fn lacks_keys(&self) -> bool {
        self.key_set().is_some_and(|set| !set.has_keys())
    }

    pub(super) async fn wait_for_keys(&self, limit: Duration) -> Result<(), String> {
        let Some(set) = self.key_set() else { return Ok(()) };
        set.wait_for_keys(limit).await
    }

    pub(super) async fn verify(&self, head: &Parts) -> Result<Arc<Claims>, Refusal> {
        let token = bearer::token(head, self.rules.header.as_ref())?;
        let verified = match self.seen.get(token).filter(|it| self.keys.trusts(it.key.as_deref())) {
            Some(verified) => verified,
            None => Box::pin(self.verify_new(token)).await?,
        };
        verified.lifetime.check(self.clock.wall())?;
        verified.binding.check(head)?;
        Ok(Arc::clone(&verified.claims))
    }

    pub(super) async fn examine(&self) -> Result<String, String> {
        let Keys::Public { set, .. } = &self.keys else {
            return Ok("has secrets; only a token shows if they fit".into());
        };
        match set.read().await.map_err(|outage| outage.to_string())?.len() {
            0 => Err(NO_KEYS.to_string()),
            1 => Ok("the JWKS has 1 key for signatures".into()),
            count => Ok(format!("the JWKS has {count} keys for signatures")),
        }
    }

    /// The signature comes last. So an expired or foreign token causes no read of the keys, and its
    /// client is not told to retry.
    async fn verify_new(&self, token: &[u8]) -> Result<Arc<Verified>, Refusal> {
        let unverified =
            Unverified::read(token, &self.rules).inspect_err(|it| self.advice.explain(it))?;
        unverified.lifetime.check(self.clock.wall())?;
        let binding = Binding::of(&unverified.claims)?;
        let key = self.keys.signer(&unverified, &self.advice).await?;
        let Unverified { claims, lifetime, .. } = unverified;
        let claims = Arc::new(Claims::Json(claims));
        let verified = Arc::new(Verified { token: token.into(), claims, key, lifetime, binding });
        self.seen.insert(Arc::clone(&verified));
        Ok(verified)
    }
}

// === impl Keys ===

impl Keys {
    /// Checks the signature. Returns the key that has made it, or `None` for a secret.
    async fn signer(
        &self,
        token: &Unverified<'_>,
        advice: &Advice,
    ) -> Result<Option<Arc<Published>>, Refusal> {
        let Unverified { ref key_id, algorithm, message, signature, .. } = *token;
        let mismatch = || bearer::invalid(Flaw::Signature);
        let set = match self {
            Self::Public { set, .. } => set,
            Self::Shared(secrets) => {
                let has_signed = |it| secret::has_signed(it, algorithm, message, signature);
                return secrets.iter().any(has_signed).then_some(None).ok_or_else(mismatch);
            }
        };
        let signer = |keys: &[Arc<Published>]| {
            let fitting = keys.iter().filter(|it| it.key.algorithm == algorithm);
            fitting.take(MAX_KEYS_TRIED).find(|it| it.key.has_signed(message, signature)).cloned()
        };
        let known = set.find(key_id.as_deref(), &[]).await?;
        let key = signer(&known);
        if key.is_none() && known.iter().any(|it| it.key.lacks_name_of(algorithm)) {
            advice.log(Flaw::KeyWithoutAlgorithm);
        }
        let key = match key {
            // Without a `kid`, only the signature shows that the key may be new.
            None if key_id.is_none() => signer(&set.find(None, &known).await?),
            key => key,
        };
        key.map(Some).ok_or_else(mismatch)
    }

    fn trusts(&self, key: Option<&Published>) -> bool {
        match self {
            Self::Public { set, .. } => key.is_some_and(|key| set.trusts(key)),
            Self::Shared(_) => true,
        }
    }
}
