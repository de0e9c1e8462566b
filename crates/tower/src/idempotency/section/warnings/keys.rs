//! Warns about places where a key can get lost, or can't be kept out of the log.

use oncegate_core::{
    domain::{KeySource, KeySources},
    settings::Name,
    telemetry::KeyNaming,
};

use super::RouteWarnings;
use crate::{idempotency::Protection, message::headers::REQUEST_ID};

impl RouteWarnings<'_, '_> {
    pub(super) fn keys(&mut self, rules: &Protection, naming: KeyNaming) {
        // A part in the body survives a redirect, and a request with only some parts is refused.
        let is_only_in_query =
            |from: &KeySources| from.needed().all(|part| matches!(part, KeySource::Query(_)));
        if !rules.required
            && rules.keyless.is_none()
            && rules.key_from.as_ref().is_some_and(is_only_in_query)
        {
            self.warn(
                Name::KeyRedirect,
                &["required"],
                "if a redirect drops the key from the query, the next request runs on each retry; \
                 write `true`, unless the API keeps the key in each `Location`",
            );
        }
        if rules.header == REQUEST_ID && naming == KeyNaming::Hashed {
            self.warn(
                Name::KeyLogged,
                &["header"],
                "this key is also the request's id, so logs, traces and the ledger have it despite \
                 `log.keys: hashed`; name another header if keys are confidential",
            );
        }
    }
}
