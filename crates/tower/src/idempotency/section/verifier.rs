//! Reads which verifier a route uses.

use oncegate_core::settings::{Value, meant, one_of};

use super::conflicts::{Facts, table};
use crate::idempotency::{Proof, RouteVerifier};

/// The verifier of a route. `verifiers` is `None` if one has errors.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn of_route(
    facts: &Facts<'_>,
    verifiers: Option<&[RouteVerifier]>,
) -> Option<Option<RouteVerifier>> {
    let Some(name) = facts.get("verifier") else { return Some(None) };
    let verifier = find(&name, verifiers?, |verifier| verifier.name())?;
    Facts { proof: Some(verifier.proof()), ..*facts }.check(table::VERIFIER)?;
    if let (Some(scope), Some(field)) = (facts.scope, facts.get("scope")) {
        check_claims(&field, scope.claims(), verifier.proof())?;
    }
    if let Some(header) = verifier.needed_header() {
        Facts { token_header: Some(&header), ..*facts }.check(table::TOKEN)?;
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
    names: impl Iterator<Item = &'a str>,
    proof: Proof<'_>,
) -> Option<()> {
    let claims: Vec<_> = names.collect();
    Facts { claims: &claims, proof: Some(proof), ..Facts::of(field).about(field) }
        .check(table::CLAIMS)
}
