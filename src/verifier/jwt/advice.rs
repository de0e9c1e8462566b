//! Logs why tokens are refused if the cause is in the issuer's settings, which no client can fix.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{BootInstant, Clock};
use parking_lot::Mutex;

use crate::verifier::{Refusal, flaw::Flaw};

/// Each cause with its remedy. Nothing from a token is logged.
const REMEDIES: [(Flaw, &str); 4] = [
    (
        Flaw::NoIssuer,
        "let the issuer set `iss` to the value of `issuer` (in Django's Simple JWT: `ISSUER`), or use \
         `forward_auth`",
    ),
    (
        Flaw::NoAudience,
        "let the issuer set `aud` (in Django's Simple JWT: `AUDIENCE`), or write `audience: none` with \
         `require`",
    ),
    (
        Flaw::OtherAlgorithm,
        "write `secrets` if the issuer signs with HS256, HS384 or HS512, and else `jwks`",
    ),
    (
        Flaw::KeyWithoutAlgorithm,
        "let the issuer publish the key with its `alg`, like PS256, or add that to a copy of the JWKS, \
         and name the file in `jwks`",
    ),
];

/// Anybody can send such a token.
const INTERVAL: Duration = Duration::from_mins(1);

pub(super) struct Advice {
    verifier: Arc<str>,
    clock: Clock,
    /// When each cause may be logged again.
    due: Mutex<[BootInstant; REMEDIES.len()]>,
}

// === impl Advice ===

impl Advice {
    pub(super) fn new(verifier: Arc<str>, clock: Clock) -> Self {
        Self { verifier, due: Mutex::new([clock.boot(); REMEDIES.len()]), clock }
    }

    pub(super) fn explain(&self, refusal: &Refusal) {
        if let Refusal::Invalid { reason, .. } = refusal {
            self.log(*reason);
        }
    }

    pub(super) fn log(&self, flaw: Flaw) {
        let Some(index) = REMEDIES.iter().position(|(known, _)| *known == flaw) else { return };
        let (now, mut due) = (self.clock.boot(), self.due.lock());
        if now >= due[index] {
            due[index] = now.after(INTERVAL);
            let (verifier, remedy) = (&*self.verifier, REMEDIES[index].1);
            let cause = flaw.sentence();
            tracing::warn!(verifier, cause, remedy, "a token doesn't fit its verifier");
        }
    }
}
