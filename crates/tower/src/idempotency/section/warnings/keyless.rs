//! Warns about a `keyless` that can merge two payments, or repeat one.

use oncegate_core::{
    domain::{BodyMode, ScopePart},
    settings::Name,
};

use super::RouteWarnings;
use crate::idempotency::Protection;

impl RouteWarnings<'_, '_> {
    pub(super) fn keyless(&mut self, rules: &Protection) {
        if rules.ends_keyless {
            let text = if rules.required {
                "requests without a key get 400, unless you write `required: false`; remove this \
                 line once all gateways have it"
            } else {
                "requests without a key run each time, even if an equal one is stored or unknown; \
                 remove this line once all gateways have it"
            };
            self.warn(Name::KeylessNone, &["keyless"], text);
        }
        let Some(keyless) = &rules.keyless else { return };
        let is_payer =
            |it: &ScopePart| it.identity.claim().is_some() || it.identity.cookie().is_some();
        let parts = rules.scope.parts();
        // A request has at least one part, even if all are optional.
        let is_named =
            parts.iter().all(is_payer) || parts.iter().any(|it| is_payer(it) && it.is_required());
        let mut alternatives = parts.iter().filter(|it| it.is_alternative()).peekable();
        let is_named_by_each = alternatives.peek().is_some() && alternatives.all(is_payer);
        if !is_named && !is_named_by_each {
            self.refuse(
                Name::KeylessScope,
                &rules.scope.names().join("+"),
                &["keyless"],
                "unless the scope or the body names the payer, the equal requests of two customers \
                 become one; add a claim or a cookie to `scope`, like `claim:sub`. If the route \
                 has stored keys, keep the present scope as `previous_scope`",
            );
        }
        if rules.recipe.mode == BodyMode::Raw
            && self.all.is_default(&[self.section, &["fingerprint", "body"]].concat())
        {
            self.refuse(
                Name::KeylessBytes,
 "",
                &["keyless"],
                "bodies are compared byte for byte, so a retry runs again if its members or fields \
                 have another order; set `fingerprint.body` to `json` or `form`. For a route in use, \
                 follow docs/use-cases/requests-without-a-key.md#change-what-it-compares",
            );
        }
        if rules.recipe.ignored.iter().any(|it| is_csrf_token(it.as_str())) {
            self.warn(
                Name::KeylessCsrf,
                &["fingerprint", "ignore"],
                "without the CSRF token, a second basket looks like a double click, \
                 and is not paid; leave the token out of this list, in the steps of \
                 docs/use-cases/requests-without-a-key.md#stop-ignoring-the-csrf-token",
            );
        }
        let retention = keyless.policy.retention;
        if retention.unknown < Some(retention.completed) {
            self.warn(
                Name::RetentionShort,
                &["keyless", "unknown"],
                "a request whose outcome is unknown can run again within the window; write at least \
                 the time of `window`",
            );
        }
    }
}

/// `item` is like `form:NAME` or `/NAME`. Rails, Laravel and ASP.NET have names of their own.
fn is_csrf_token(item: &str) -> bool {
    let name = item.rsplit([':', '/']).next().unwrap_or(item).to_ascii_lowercase();
    name.contains("csrf")
        || name.contains("xsrf")
        || matches!(&*name, "authenticity_token" | "_token" | "__requestverificationtoken")
}
