//! Warns about webhook routes that protect less than their settings suggest.

use http::StatusCode;
use oncegate_core::{
    domain::{Ignored, KeySources},
    settings::Name,
};
use oncegate_ledger::Takeover;

use super::RouteWarnings;
use crate::{
    arbiter::Disposition,
    idempotency::{Protection, section::webhook_defaults},
    webhook::Scheme,
};

impl RouteWarnings<'_, '_> {
    pub(super) fn webhook(&mut self, rules: &Protection) {
        if rules.policy.takeover == Takeover::ALWAYS {
            self.warn(
                Name::ResponsesRelease,
                &["responses", "2xx"],
                "each delivery runs, one at a time, even a duplicate; leave it out unless the handler \
                 looks up the current state and acts only on a change",
            );
        }
        if rules.is_unverified() && rules.recipe.ignored.iter().any(Ignored::is_in_body) {
            self.warn(
                Name::IgnoreUnused,
                &["fingerprint", "ignore"],
                "with `sender: unverified`, the whole body is a part of the key, so a delivery that \
                 differs in an ignored part still runs again; verify the sender, or ignore only \
                 parameters of the query",
            );
        }
        let failure =
            rules.policy.responses.disposition(StatusCode::INTERNAL_SERVER_ERROR, false, 1);
        if rules.webhook().is_some()
            && rules.policy.takeover == Takeover::Never
            && failure == Disposition::Store
        {
            self.warn(
                Name::RunsAgain,
                &["unknown_outcome"],
                "an event still runs again after its handler returns 500; add `responses: { 5xx: \
                 unknown }` if it must not run twice",
            );
        }
    }
}

/// Whether a delivery with another body can't get the response to an earlier one by mistake.
pub(super) fn needs_no_body(rules: &Protection) -> bool {
    rules.is_unverified() || rules.policy.takeover == Takeover::ALWAYS || is_id_signed(rules)
}

/// Whether only the sender can give a body this route's key.
fn is_id_signed(rules: &Protection) -> bool {
    rules.webhook().is_some_and(|webhook| {
        let from = rules.key_from.as_ref().map_or_default(KeySources::names);
        let is_standard = webhook.scheme == Scheme::Standard;
        webhook_defaults::is_id_signed(is_standard, rules.header.as_str(), &from)
    })
}
