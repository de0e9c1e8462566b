//! Warns about settings by which an order can be paid twice.
//!
//! With `client_key: ignore` or `forward_key: replace`, they are errors. Files with only a key from the path
//! have always been valid.

use http::StatusCode;
use oncegate_core::settings::Name;
use oncegate_ledger::Takeover;

use super::RouteWarnings;
use crate::{arbiter::Disposition, idempotency::Protection};

impl RouteWarnings<'_, '_> {
    /// Leaves out what gets a warning on every route, like a released 5xx.
    pub(super) fn orders(&mut self, rules: &Protection) {
        // With receipts, the API recognises each request.
        if !rules.has_order_keys() || rules.receipts.is_some() {
            return;
        }
        if rules.policy.responses.disposition(StatusCode::CONFLICT, false, 1)
            == Disposition::Release
        {
            self.warn(
                Name::ResponsesRelease,
                &["responses"],
                "a 409 can follow a payment, so its order may be paid twice; write `unknown` for it",
            );
        }
        let resends = rules.policy.takeover != Takeover::Never || rules.resends();
        if resends && !rules.recipe.ignored.is_empty() {
            self.warn(
                Name::RunsAgain,
                &["fingerprint", "ignore"],
                "the resend of an order can differ from its first attempt, and so be a new payment; \
                 leave this out, or write `unknown_outcome: reject`",
            );
        }
    }
}
