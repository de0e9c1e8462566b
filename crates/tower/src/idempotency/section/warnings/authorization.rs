//! Refuses a list of compared headers that replaces the default, and leaves out `Authorization`.

use http::HeaderName;
use oncegate_core::settings::Name;

use super::RouteWarnings;
use crate::idempotency::{Protection, compared::credentials, section::fingerprint::hides_users};

impl RouteWarnings<'_, '_> {
    pub(super) fn authorization(&mut self, rules: &Protection) {
        let has_opted_out = rules.recipe.headers.is_empty();
        let proof = rules.verifier.as_ref().map(|it| it.proof());
        if rules.keyless.is_none()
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
