//! Names the routes that can send a retry with other bytes than its first attempt.

use oncegate_core::{domain::BodyMode, settings::visible};
use oncegate_ledger::Takeover;
use oncegate_tower::{idempotency::Protection, message::ErrorFormat};

use crate::config::model::{Config, Route, Upstream};

/// Where a request to Square has its key.
const SQUARE_KEY: &str = "/idempotency_key";

/// Without `body: multipart`, the gateway itself would refuse each retry.
const FOR_MULTIPART: &str = "Remove `unknown_outcome.retry` from the route, unless the API accepts a \
                             retry with a new multipart boundary.";

/// They are no warnings, because an API may compare requests as the route does.
pub(super) fn suggestions(config: &Config) -> Vec<String> {
    let suggest = |route: &Route| {
        let remedy = remedy(route, config.upstream_of(route))?;
        Some(format!(
            "route `{}` can store an error for a paid key: `unknown_outcome.retry` sends a retry that \
             differs from the first attempt, and the API may refuse it with 422. {remedy}",
            visible(&route.name)
        ))
    };
    config.routes.iter().filter_map(suggest).collect()
}

/// Says which settings to remove. `None` if none of them lets a resent request differ.
fn remedy(route: &Route, upstream: &Upstream) -> Option<String> {
    let rules = route.idempotency.as_ref()?;
    // The API knows a receipt whatever the bytes are, and a webhook's handler is meant to run again.
    let has_retry = matches!(rules.policy.takeover, Takeover::UpTo(_))
        && rules.receipts.is_none()
        && rules.webhook().is_none();
    if !has_retry {
        return None;
    }
    let mode = rules.recipe.mode;
    let body = match mode {
        BodyMode::Raw => None,
        BodyMode::Json => Some("`body: json`"),
        BodyMode::Form => Some("`body: form`"),
        BodyMode::Multipart => return Some(FOR_MULTIPART.to_owned()),
        BodyMode::None => Some("`body: none`"),
    };
    let body = body.filter(|_| !has_mode_of_recipe(rules, upstream));
    let ignore = rules.recipe.ignored.first().map(|_| "`ignore`");
    let settings: Vec<_> = body.into_iter().chain(ignore).collect();
    (!settings.is_empty()).then(|| {
        format!(
            "Remove {} from its `fingerprint`, unless the API accepts the same differences.",
            settings.join(" and ")
        )
    })
}

/// Whether the route compares bodies like the recipe for Square or Stripe. Its host shows nothing, because a
/// recipe can also lead to a proxy or a mock.
fn has_mode_of_recipe(rules: &Protection, upstream: &Upstream) -> bool {
    match rules.recipe.mode {
        BodyMode::Json => {
            // Many APIs have their key there. Only a provider gets its own name as the host.
            let has_key_of_square =
                rules.key_from.as_ref().is_some_and(|it| it.names() == [SQUARE_KEY]);
            has_key_of_square && !rules.order.ignores_client_key && upstream.rewrite.names_endpoint
        }
        BodyMode::Form => matches!(rules.errors, ErrorFormat::Stripe),
        BodyMode::Raw | BodyMode::Multipart | BodyMode::None => false,
    }
}
