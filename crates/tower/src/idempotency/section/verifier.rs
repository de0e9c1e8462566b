//! Reads which verifier a route uses.

use http::HeaderName;
use oncegate_core::{
    domain::CallerRule,
    settings::{Value, meant, one_of},
};

use super::webhook;
use crate::idempotency::{Proof, RouteVerifier};

/// The verifier in the `rules` of a route. The other arguments are `None` if they have errors.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn of_route(
    rules: &Value<'_>,
    verifiers: Option<&[RouteVerifier]>,
    scope: Option<&CallerRule>,
) -> Option<Option<RouteVerifier>> {
    let Some(name) = rules.get("verifier") else { return Some(None) };
    let verifier = find(&name, verifiers?, |it| it.name())?;
    if let Some(webhook) = verifier.webhook() {
        webhook::check_route(rules, webhook);
    } else if rules.get("scope").is_none() {
        return name.is_not("needs a `scope`", "add one like `scope: [\"claim:sub\"]`");
    }
    if let (Some(scope), Some(field)) = (scope, rules.get("scope")) {
        check_claims(&field, scope.claims(), verifier.proof())?;
    }
    Some(Some(verifier.clone()))
}

pub fn find<'a, V>(name: &Value<'_>, verifiers: &'a [V], name_of: fn(&V) -> &str) -> Option<&'a V> {
    let text = name.text()?;
    verifiers.iter().find(|it| name_of(it) == text).or_else(|| {
        let names: Vec<_> = verifiers.iter().map(name_of).collect();
        let right = match meant(text, &names) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None if names.is_empty() => "add it to a section `verifiers`".to_owned(),
            None => format!("the verifiers are {}", one_of(&names, "and")),
        };
        name.is_not("is not a verifier", &right)
    })
}

/// Refuses claims that this kind can never have.
pub fn check_claims<'a>(
    field: &Value<'_>,
    mut names: impl Iterator<Item = &'a str>,
    proof: Proof<'_>,
) -> Option<()> {
    if matches!(proof, Proof::Signature(_)) && names.next().is_some() {
        field.error("a webhook has no claims", "leave it out");
        return None;
    }
    if matches!(proof, Proof::Forwarded) && names.any(|it| it.parse::<HeaderName>().is_err()) {
        field.error(
            "has a claim that is not a header name",
            "with `forward_auth`, name a header of the service's response, like `X-Account-Id`",
        );
        return None;
    }
    Some(())
}
