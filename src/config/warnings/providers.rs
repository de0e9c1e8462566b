//! Warns about routes to a provider that block calls which the provider expects.
//!
//! A provider is known by its host name. A setting that the file names is a choice, and gets no warning.

use std::collections::HashSet;

use http::{HeaderMap, Method, StatusCode};
use oncegate_core::settings::{Name, Warnings, visible};
use oncegate_tower::{
    arbiter::Disposition,
    idempotency::{Meaning, Protection},
};

use crate::config::model::{Config, Route};

const CAPTURE: &str = "/v2/checkout/orders/1/capture";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Provider {
    Stripe,
    Square,
    Paypal,
    Adyen,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Mistake {
    StripeRequiresKey,
    StripeStores400,
    StripeRefundIsPayment,
    StripeJoinsModes,
    SquareStores500,
    PaypalStores422,
}

/// Names each mistake once, because a recipe's routes share their settings.
pub(super) fn providers(warnings: &mut Warnings<'_>, config: &Config) {
    let mut named = HashSet::new();
    let payments: HashSet<_> = (config.routes.iter())
        .filter(|route| takes(route, "/v1/payment_intents"))
        .filter_map(|route| Some(&*route.idempotency.as_ref()?.namespace))
        .collect();
    for (index, route) in config.routes.iter().enumerate() {
        let Some(rules) = route.idempotency.as_ref().or(route.watched.as_ref()) else { continue };
        let index = &*index.to_string();
        let has_chosen = !warnings.is_default(&["routes", index, "idempotency", "required"]);
        let provider = Provider::of(config, route);
        let is_stripe = provider == Some(Provider::Stripe);
        let is_order = rules.order.ignores_client_key;
        let found = [
            (
                Mistake::StripeRequiresKey,
                is_stripe && !has_chosen && !is_order && takes(route, "/v1/customers"),
            ),
            (
                Mistake::StripeStores400,
                is_stripe && !is_order && is_default(rules, StatusCode::BAD_REQUEST),
            ),
            (
                Mistake::StripeRefundIsPayment,
                is_stripe
                    && is_order
                    && takes(route, "/v1/refunds")
                    && payments.contains(&*rules.namespace)
                    && rules.key_from.as_ref().is_some_and(|it| is_only_invoice(&it.to_text())),
            ),
            (
                Mistake::StripeJoinsModes,
                is_stripe
                    && is_order
                    && rules.scope.is_none()
                    && !rules.recipe.compares_authorization(),
            ),
            (
                Mistake::SquareStores500,
                provider == Some(Provider::Square)
                    && !is_order
                    && takes(route, "/v2/payments")
                    && is_default(rules, StatusCode::INTERNAL_SERVER_ERROR),
            ),
            (
                Mistake::PaypalStores422,
                provider == Some(Provider::Paypal)
                    && takes(route, CAPTURE)
                    && rules.response_rules.is_empty()
                    && is_default(rules, StatusCode::UNPROCESSABLE_ENTITY),
            ),
        ];
        for (mistake, _) in found.into_iter().filter(|it| it.1 && named.insert(it.0)) {
            let text = format!(
                "{} (docs/operations/rollout-and-upgrades.md has the steps)",
                mistake.text()
            );
            warnings.warn(Name::RecipeOutdated, &["routes", index, "idempotency"], &text);
        }
    }
}

/// Names where a route lacks a setting of its provider's recipe. These are only suggestions, so `allow`
/// needs no entry for them.
pub(super) fn suggestions(config: &Config) -> Vec<String> {
    const REUSED: &[u8] = br#"{"error":{"type":"idempotency_error"}}"#;
    const REDIRECT: &[u8] = br#"{"details":[{"issue":"REDIRECT_PAYER_FOR_ALTERNATE_FUNDING"}]}"#;
    let (headers, mut found) = (HeaderMap::new(), Vec::new());
    for route in &config.routes {
        let Some(rules) = route.idempotency.as_ref().or(route.watched.as_ref()) else { continue };
        let Some(provider) = Provider::of(config, route) else { continue };
        let upstream = &*config.upstream_of(route).name;
        let mut suggest = |text: &str| {
            let text = format!(
                "the recipe for `upstreams.{}` is outdated: {text} (docs/operations/rollout-and-upgrades.md has the steps)",
                visible(upstream)
            );
            if !found.contains(&text) {
                found.push(text);
            }
        };
        let head = |status| rules.response_head(status, &headers, 1, true);
        if provider == Provider::Stripe
            && !rules.has_order_keys()
            && head(StatusCode::BAD_REQUEST).meaning(Ok(REUSED))
                == Meaning::Answered(Disposition::Unknown)
        {
            suggest(
                "after `idempotency_error` a key needs an operator, although the call has not run; \
                 delete that item of `response_rules`",
            );
        }
        // A route without any rule gets a warning instead.
        if provider == Provider::Paypal
            && takes(route, CAPTURE)
            && !rules.response_rules.is_empty()
            && is_default(rules, StatusCode::UNPROCESSABLE_ENTITY)
            && head(StatusCode::UNPROCESSABLE_ENTITY).fitting_rule(REDIRECT).is_none()
        {
            suggest(
                "a 422 like REDIRECT_PAYER_FOR_ALTERNATE_FUNDING is stored, and blocks the next \
                 capture; copy `response_rules` from the recipe `paypal`",
            );
        }
    }
    found
}

fn takes(route: &Route, path: &str) -> bool {
    route.matching.matches_on_any_host(&Method::POST, path)
}

/// Whether `responses` says nothing about the `status`.
fn is_default(rules: &Protection, status: StatusCode) -> bool {
    let table = &rules.policy.responses;
    !table.statuses.contains_key(&status) && !table.classes.contains_key(&(status.as_u16() / 100))
}

/// Another key may tell a payment and its refund apart.
fn is_only_invoice(key: &str) -> bool {
    key == "form:metadata[invoice]"
}

// === impl Provider ===

impl Provider {
    fn of(config: &Config, route: &Route) -> Option<Self> {
        config.upstream_of(route).endpoints.iter().find_map(|endpoint| match &*endpoint.host {
            "api.stripe.com" => Some(Self::Stripe),
            "connect.squareup.com" | "connect.squareupsandbox.com" => Some(Self::Square),
            "api-m.paypal.com" | "api-m.sandbox.paypal.com" => Some(Self::Paypal),
            "checkout-test.adyen.com" => Some(Self::Adyen),
            host => host.ends_with("-checkout-live.adyenpayments.com").then_some(Self::Adyen),
        })
    }
}

// === impl Mistake ===

impl Mistake {
    fn text(self) -> &'static str {
        match self {
            Self::StripeRequiresKey => {
                "Stripe's SDK for PHP sends no key by default, so even a new customer gets 400; \
                 write `required: false`, or `true` if all your calls have a key"
            }
            Self::StripeStores400 => {
                "Stripe forgets a request that fails validation, but this route stores its 400 and \
                 refuses the corrected call; copy `responses` and `response_rules` from the recipe \
                 `stripe`"
            }
            Self::StripeRefundIsPayment => {
                "a refund has the key of its invoice's payment, so the refund of a paid invoice \
                 gets 400; give refunds their own route, namespace and key"
            }
            Self::StripeJoinsModes => {
                "a call in live mode gets the response of an equal one in test mode, and is never \
                 made; add `Authorization` to `fingerprint.headers`"
            }
            Self::SquareStores500 => {
                "Square's SDK repeats a call after a 5xx, but this route replays a 500, and a 503 \
                 needs an operator; copy `responses` and `unknown_outcome` from the recipe `square`"
            }
            Self::PaypalStores422 => {
                "this route stores a 422 like INSTRUMENT_DECLINED, so the order can't be captured \
                 after the buyer has chosen another way to pay; copy `response_rules` from the \
                 recipe `paypal`"
            }
        }
    }
}
