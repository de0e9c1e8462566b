//! Finds out who sent a request.

use http::{Extensions, HeaderMap, request::Parts};
use oncegate_core::domain::{
    Caller, CallerRule, ClaimValues, Code, Connection, ScopeMissing, Unidentified,
};

use super::Protection;
use crate::message::problem::{KnownOutcome, Problem};

/// Asks the route's verifier, if it has one. Returns the claims that the route needs. Cancel safe.
pub async fn claims_of(head: &Parts, settings: &Protection) -> Result<ClaimValues, Problem> {
    let Some(verifier) = &settings.verifier else { return Ok(ClaimValues::default()) };
    // It has no claims, and its check needs the body.
    if verifier.webhook().is_some() {
        return Ok(ClaimValues::default());
    }
    let previous = settings.previous.iter().flat_map(|it| it.scope.claims());
    let previous = previous.filter(|name| settings.scope.claims().all(|own| own != *name));
    let references = settings.references.iter().flat_map(|rules| rules.claims());
    let names: Vec<_> = settings.scope.claims().chain(previous).chain(references).collect();
    verifier.claims(head, &settings.header, &names).await
}

pub fn caller_of<'a>(headers: &'a HeaderMap, extensions: &'a Extensions) -> Caller<'a> {
    let certificate = extensions.get::<Connection>().and_then(|it| it.certificate.as_deref());
    Caller { headers, certificate: certificate.map(|it| &it.names) }
}

/// Refuses an ambiguous cookie of `previous_scope`. Without its previous id, a retry would run again.
pub(super) fn check_previous(headers: &HeaderMap, settings: &Protection) -> Result<(), Problem> {
    let Some(previous) = &settings.previous else { return Ok(()) };
    let mut errors = previous.scope.cookies().filter_map(|cookie| cookie.read(headers).err());
    errors.find(|it| !it.is_absence()).map_or(Ok(()), |it| Err(unidentified(&it, &previous.scope)))
}

pub(super) fn unidentified(missing: &Unidentified, rule: &CallerRule) -> Problem {
    let detail = match missing {
        _ if missing.is_absence() && rule.parts().iter().all(|part| part.is_optional) => {
            let names: Vec<_> = rule.parts().iter().map(|part| part.identity.as_str()).collect();
            format!("This route identifies callers by {}, and none is there.", names.join(" or "))
        }
        Unidentified::Part(ScopeMissing::Header(name)) => {
            format!("This route identifies callers by the header {name}, which is missing.")
        }
        Unidentified::CookieAbsent(_) | Unidentified::CookieAmbiguous(_) => {
            format!("This route identifies callers by their cookies, and {missing}.")
        }
        Unidentified::Part(_) => {
            format!("This route identifies callers by their certificates, and {missing}.")
        }
        Unidentified::ClaimAbsent(_) | Unidentified::ClaimUnusable(_) => {
            format!("This route identifies callers by their claims, and {missing}.")
        }
    };
    Problem::new(Code::ScopeMissing, KnownOutcome::NotSent, detail)
}
