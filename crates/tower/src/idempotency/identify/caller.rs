//! Finds out who sent a request.

use http::{Extensions, HeaderMap, HeaderName, request::Parts};
use oncegate_core::domain::{
    Caller, CallerNames, CallerRule, CertificateNames, ClaimValues, Code, Connection, Identity,
    Presence, Scope, Secret, Unidentified, repeated_value,
};

use super::lack::{Lack, Reason};
use crate::{
    idempotency::{Protection, section::credentials::is_credential_claim},
    message::problem::{KnownOutcome, Problem},
};

/// The caller of a request.
#[derive(Clone, Debug)]
pub struct Payer {
    pub scope: Scope,
    /// Its scope by the previous rules, if the request has all their parts.
    pub(super) previous: Option<Scope>,
    pub(in crate::idempotency) claims: ClaimValues,
    /// The caller that the request has [`without_repeats`], if that is another one. It gives the request an alias.
    pub(in crate::idempotency) plain: Option<Box<Self>>,
}

// === impl Payer ===

impl Payer {
    /// Asks the route's verifier, if it has one and the request needs it. Cancel safe.
    pub async fn verified(head: &Parts, settings: &Protection) -> Result<Self, Lack> {
        let (headers, extensions) = (&head.headers, &head.extensions);
        if settings.skips_verifier(headers) {
            return Self::with_claims(headers, extensions, ClaimValues::default(), settings);
        }
        let rule = &settings.scope;
        if rule.alternative_claim().is_some() && settings.needed_header().is_some() {
            let caller = Caller { headers, certificate: certificate(extensions) };
            rule.check_beside_token(caller).map_err(|why| unidentified(&why, rule, settings))?;
        }
        let claims = claims_of(head, settings).await;
        let claims = claims.map_err(|problem| Lack::new(Reason::Unverified, problem))?;
        Self::with_claims(headers, extensions, claims, settings)
    }

    /// `claims` are those that the route's verifier has confirmed.
    pub fn with_claims(
        headers: &HeaderMap,
        extensions: &Extensions,
        claims: ClaimValues,
        settings: &Protection,
    ) -> Result<Self, Lack> {
        let caller = Caller { headers, certificate: certificate(extensions) };
        let rule = &settings.scope;
        let scope =
            rule.identify(caller, &claims).map_err(|why| unidentified(&why, rule, settings))?;
        let previous = settings.previous.as_ref();
        let previous = previous.and_then(|rules| rules.scope.identify(caller, &claims).ok());
        let mut payer = Self { scope, previous, claims, plain: None };
        if let Some(headers) = without_repeats(headers, settings) {
            payer.plain = payer.by_plain_headers(&headers, extensions, settings);
        }
        Ok(payer)
    }

    /// `None` if `headers` name the same caller, as empty lines do.
    #[cold]
    fn by_plain_headers(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
        settings: &Protection,
    ) -> Option<Box<Self>> {
        let plain = Self::with_claims(headers, extensions, self.claims.clone(), settings).ok()?;
        let is_other = plain.scope != self.scope || plain.previous != self.previous;
        is_other.then(|| Box::new(plain))
    }

    /// The scope that is the same for all spellings of the request.
    pub fn plain_scope(&self) -> Scope {
        self.plain.as_ref().map_or(self.scope, |plain| plain.scope)
    }

    /// The value of a reference with the source `scope`. `extensions` are those of the request.
    pub(in crate::idempotency) fn name(
        &self,
        names: &CallerNames,
        extensions: &Extensions,
    ) -> Option<String> {
        names.name(&self.plain_scope(), certificate(extensions), &self.claims)
    }
}

// === impl Protection ===

impl Protection {
    /// `secret` is the gateway's `key_secret`.
    pub fn caller_names(&self, secret: Option<&Secret>) -> CallerNames {
        let proof = self.verifier.as_ref().map(|verifier| verifier.proof());
        CallerNames::new(&self.scope, secret, |claim| is_credential_claim(claim, proof))
    }

    /// Whether a request has no token, and `either:` lets it do without one.
    pub fn skips_verifier(&self, headers: &HeaderMap) -> bool {
        // A scope without claims has its verifier only for the keys of `previous_scope`.
        let rule = match &self.previous {
            Some(previous) if self.scope.claims().next().is_none() => &previous.scope,
            Some(_) | None => &self.scope,
        };
        rule.alternative_claim().is_some()
            && self.needed_header().is_some_and(|name| !headers.contains_key(name))
    }

    /// The header in which the route's verifier finds its token.
    pub(in crate::idempotency) fn needed_header(&self) -> Option<HeaderName> {
        self.verifier.as_ref()?.needed_header()
    }
}

fn certificate(extensions: &Extensions) -> Option<&CertificateNames> {
    Some(&extensions.get::<Connection>()?.certificate.as_deref()?.names)
}

/// Keeps one copy of each header of a scope that [repeats its value](repeated_value). `None` if that changes
/// nothing.
pub fn without_repeats(headers: &HeaderMap, settings: &Protection) -> Option<HeaderMap> {
    let mut plain = None;
    for rules in settings.all_ids(None) {
        for name in rules.scope.headers() {
            if let Some(value) = repeated_value(headers, name) {
                plain.get_or_insert_with(|| headers.clone()).insert(name, value);
            }
        }
    }
    plain
}

/// Returns the claims that the route needs.
async fn claims_of(head: &Parts, settings: &Protection) -> Result<ClaimValues, Problem> {
    let Some(verifier) = &settings.verifier else { return Ok(ClaimValues::default()) };
    // It has no claims, and its check needs the body.
    if verifier.webhook().is_some() {
        return Ok(ClaimValues::default());
    }
    let previous = settings.previous.iter().flat_map(|rules| rules.scope.claims());
    let previous = previous.filter(|name| settings.scope.claims().all(|own| own != *name));
    let references = settings.references.iter().flat_map(|rules| rules.claims());
    let names: Vec<_> = settings.scope.claims().chain(previous).chain(references).collect();
    verifier.claims(head, &settings.header, &names).await
}

/// Refuses an ambiguous cookie of `previous_scope`. Without its previous id, a retry would run again.
pub(super) fn check_previous(headers: &HeaderMap, settings: &Protection) -> Result<(), Lack> {
    let Some(previous) = &settings.previous else { return Ok(()) };
    let mut errors = previous.scope.cookies().filter_map(|cookie| cookie.read(headers).err());
    let ambiguous = errors.find(|why| !why.is_absence());
    ambiguous.map_or(Ok(()), |why| Err(unidentified(&why, &previous.scope, settings)))
}

fn unidentified(missing: &Unidentified, rule: &CallerRule, settings: &Protection) -> Lack {
    let is_all_optional = rule.parts().iter().all(|part| part.presence == Presence::Optional);
    let detail = match missing {
        Unidentified::NoAlternative => {
            let names = alternatives(rule, settings);
            format!("This route identifies callers by {names}, and none is there.")
        }
        Unidentified::SeveralAlternatives => {
            let names = alternatives(rule, settings);
            format!(
                "This route identifies callers by {names}, and several are there. Send only one."
            )
        }
        _ if missing.is_absence() && is_all_optional => {
            let names: Vec<_> = rule.parts().iter().map(|part| part.identity.as_str()).collect();
            format!("This route identifies callers by {}, and none is there.", names.join(" or "))
        }
        Unidentified::HeaderAbsent(name) => {
            format!("This route identifies callers by the header {name}, which is missing.")
        }
        Unidentified::CookieAbsent(_) | Unidentified::CookieAmbiguous(_) => {
            format!("This route identifies callers by their cookies, and {missing}.")
        }
        Unidentified::CertificateAbsent
        | Unidentified::NameAbsent(_)
        | Unidentified::SeveralNames(_) => {
            format!("This route identifies callers by their certificates, and {missing}.")
        }
        Unidentified::ClaimAbsent(_) | Unidentified::ClaimUnusable(_) => {
            format!("This route identifies callers by their claims, and {missing}.")
        }
    };
    let problem = Problem::new(Code::ScopeMissing, KnownOutcome::NotSent, detail);
    let mut lack = Lack::new(Reason::Caller, problem);
    lack.has_several_callers = matches!(missing, Unidentified::SeveralAlternatives);
    lack
}

/// The parts with `either:`, as a client knows them.
fn alternatives(rule: &CallerRule, settings: &Protection) -> String {
    let described = |identity: &Identity| match (identity, settings.needed_header()) {
        (Identity::Claim(claim), Some(header)) => format!("a token in {header} ({claim})"),
        (Identity::Header(name), _) => format!("the header {name}"),
        (Identity::Cookie(cookie), _) => format!("the cookie {}", cookie.name()),
        (Identity::Claim(_) | Identity::Certificate(_), _) => identity.as_str().to_owned(),
    };
    rule.alternatives().map(described).collect::<Vec<_>>().join(" or ")
}
