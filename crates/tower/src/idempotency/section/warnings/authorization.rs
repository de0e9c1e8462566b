//! Refuses a list of compared headers that replaces the default, and leaves out `Authorization`.

use http::{HeaderName, header::AUTHORIZATION};
use oncegate_core::settings::Name;

use super::RouteWarnings;
use crate::idempotency::{Protection, compared::credentials, section::fingerprint::hides_users};

impl RouteWarnings<'_, '_> {
    pub(super) fn authorization(&mut self, rules: &Protection) {
        let has_opted_out = rules.recipe.headers.is_empty();
        let proof = rules.verifier.as_ref().map(|it| it.proof());
        // Only the requests that a claim identifies can have the header then.
        let is_for_tokens = rules.scope.alternative_claim().is_some()
            && rules.needed_header() == Some(AUTHORIZATION);
        if rules.keyless.is_none()
            && !is_for_tokens
            && hides_users(&rules.scope, proof, rules.receipts.is_some())
            && !has_opted_out
            && !rules.recipe.compares_authorization()
        {
            let credentials = credentials(&rules.scope);
            self.refuse(
                Name::AuthorizationNotCompared,
                &credentials.map(HeaderName::as_str).collect::<Vec<_>>().join("+"),
                &["fingerprint", "headers"],
                "two users who share the credential in `scope` can get each other's responses; add \
                 `Authorization` to this list",
            );
        }
    }
}
