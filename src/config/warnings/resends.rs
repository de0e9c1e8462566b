//! Names the routes that can send a retry with other bytes than its first attempt.

use oncegate_core::{domain::BodyMode, settings::visible};
use oncegate_ledger::Takeover;
use oncegate_tower::{idempotency::Protection, message::ErrorFormat};

use crate::config::model::{Model, RouteModel};

/// They are no warnings, because an API may compare requests as the route does.
pub(super) fn suggestions(config: &Model) -> Vec<String> {
    let suggest = |route: &RouteModel| {
        let settings = lenient_settings(route)?;
        Some(format!(
            "route `{}` can store an error for a paid key: `unknown_outcome.retry` sends a retry that \
             differs from the first attempt, and the API may refuse it with 422. Remove {settings} \
             from its `fingerprint`, unless the API accepts the same differences.",
            visible(&route.name)
        ))
    };
    config.routes.iter().filter_map(suggest).collect()
}

/// The settings of `fingerprint` that let a resent request differ. `None` if there are none.
fn lenient_settings(route: &RouteModel) -> Option<String> {
    let rules = route.idempotency.as_ref()?;
    // The API knows a receipt whatever the bytes are, and a webhook's handler is meant to run again.
    let has_retry = matches!(rules.policy.takeover, Takeover::UpTo(_))
        && rules.receipts.is_none()
        && rules.webhook().is_none();
    if !has_retry {
        return None;
    }
    let mode = rules.recipe.mode();
    let body = match mode {
        BodyMode::Raw => None,
        BodyMode::Json { .. } => Some("`body: json`"),
        BodyMode::Form => Some("`body: form`"),
        BodyMode::Multipart => Some("`body: multipart`"),
        BodyMode::None => Some("`body: none`"),
    };
    let body = body.filter(|_| !has_mode_of_recipe(rules));
    let ignore = rules.recipe.ignored().next().map(|_| "`ignore`");
    let settings: Vec<_> = body.into_iter().chain(ignore).collect();
    (!settings.is_empty()).then(|| settings.join(" and "))
}

/// Whether the route compares bodies like the recipe for Square or Stripe. Its host shows nothing, because a
/// recipe can also lead to a proxy or a mock.
fn has_mode_of_recipe(rules: &Protection) -> bool {
    match rules.recipe.mode() {
        BodyMode::Json { .. } => rules.key_from.is_some() && !rules.order.ignores_client_key,
        BodyMode::Form => matches!(rules.errors, ErrorFormat::Stripe),
        BodyMode::Raw | BodyMode::Multipart | BodyMode::None => false,
    }
}
