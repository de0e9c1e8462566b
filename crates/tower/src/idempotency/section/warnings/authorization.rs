//! Refuses a list of compared headers that replaces the default, and leaves out `Authorization`.

use oncegate_core::settings::Name;

use super::RouteWarnings;
use crate::idempotency::{Protection, section::fingerprint::hides_users};

impl RouteWarnings<'_, '_> {
    pub(super) fn authorization(&mut self, rules: &Protection) {
        let has_opted_out = rules.recipe.headers.is_empty();
        if hides_users(&rules.scope, rules.verifier.is_some(), rules.keyless.is_some())
            && !has_opted_out
            && !rules.recipe.compares_authorization()
        {
            self.refuse(
                Name::AuthorizationNotCompared,
                &["fingerprint", "headers"],
                "two users who share the credential in `scope` can get each other's responses; add \
                 `Authorization` to this list",
            );
        }
    }
}
