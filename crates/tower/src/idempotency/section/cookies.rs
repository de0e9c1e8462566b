//! Checks that `replay_cookies` can give a browser's cookies to nobody else.

use http::header::SET_COOKIE;
use oncegate_core::settings::Value;
use oncegate_ledger::codec::AnswerSecrets;

use super::protection::Protection;

/// `section` is the route's `idempotency`.
pub(crate) fn check(rules: &Protection, section: &Value<'_>, secrets: &AnswerSecrets) {
    let Some(field) = section.get("replay_cookies").filter(|_| rules.replay_cookies) else {
        return;
    };
    let mut required = rules.scope.parts().iter().filter(|part| !part.is_optional);
    if !required.any(|part| part.identity.cookie().is_some()) {
        field.error(
            "could give one browser the cookies of another",
            "add a secret cookie to `scope`, like `cookie:sessionid`, without `optional:`",
        );
    }
    if rules.scope.anonymous {
        let wrong = "would give all browsers without the cookie each other's cookies";
        field.error(wrong, "write `scope_missing: reject`");
    }
    if !secrets.is_sealing() {
        field.error(
            "would store cookies in clear text",
            "begin `answer_secrets` with a secret from `openssl rand -base64 32`",
        );
    }
    if rules.drop_headers.contains(&SET_COOKIE) {
        field.error("contradicts `Set-Cookie` in `drop_headers`", "leave one of them out");
    }
}
