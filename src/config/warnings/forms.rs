//! Suggests `keyless.other_headers` for a route that serves forms.

use oncegate_core::settings::{Warnings, visible};

use crate::config::model::Config;

/// These are only suggestions, because the file doesn't show whether a script sends the form.
pub(super) fn suggestions(config: &Config, file: &Warnings<'_>) -> Vec<String> {
    let lacking = config.routes.iter().enumerate().filter(|(index, route)| {
        let rules = route.idempotency.as_ref().or(route.watched.as_ref());
        let setting = ["routes", &index.to_string(), "idempotency", "keyless", "other_headers"];
        route.has_error_pages
            && rules.is_some_and(|it| it.keyless.is_some())
            && file.is_default(&setting)
    });
    let suggest = |name: &str| {
        format!(
            "route `{}` can lose a purchase: if a script validates the form at the same address, \
             \"Pay\" gets the response to that, and is not paid. Write `keyless.other_headers: \
             compare` in the two steps of docs/use-cases/requests-without-a-key.md#change-what-it-compares, between which \
             a double click pays twice. If no script sends this form, write `ignore`.",
            visible(name)
        )
    };
    lacking.map(|(_, route)| suggest(&route.name)).collect()
}
