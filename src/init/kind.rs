//! Names the recipes.

use clap::ValueEnum;

use super::recipe::RouteRecipe;

/// A recipe. The menu shows these comments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    /// Calls to your API, from clients that repeat an Idempotency-Key in each retry.
    Keys,
    /// Calls or forms that name an order, with a new key each time or with none.
    Order,
    /// A browser's form that names no order, after a double click.
    Form,
    /// Your calls to Stripe, if your code passes the same key in each retry.
    Stripe,
    /// Your calls to Stripe, from a job that may run again with new keys.
    StripeOrder,
    #[value(help = "Your calls to PayPal, if your code passes the same key in each retry")]
    Paypal,
    /// Your calls to Adyen, if your code passes the same key in each retry.
    Adyen,
    /// Your calls to Square, if your code passes the same key in each retry.
    Square,
    /// A provider's events, which reach your handler more than once.
    Webhook,
    /// I don't know: count the duplicates first, and protect nothing yet.
    Watch,
}

// === impl Kind ===

impl Kind {
    pub(super) fn recipe(self) -> RouteRecipe {
        RouteRecipe::new(match self {
            Self::Keys => include_str!("../../config/recipes/keys.yaml"),
            Self::Order => include_str!("../../config/recipes/order.yaml"),
            Self::Form => include_str!("../../config/recipes/form.yaml"),
            Self::Stripe => include_str!("../../config/recipes/stripe.yaml"),
            Self::StripeOrder => include_str!("../../config/recipes/stripe-order.yaml"),
            Self::Paypal => include_str!("../../config/recipes/paypal.yaml"),
            Self::Adyen => include_str!("../../config/recipes/adyen.yaml"),
            Self::Square => include_str!("../../config/recipes/square.yaml"),
            Self::Webhook => include_str!("../../config/recipes/webhook.yaml"),
            Self::Watch => include_str!("../../config/recipes/watch.yaml"),
        })
    }

    pub(super) fn is_provider(self) -> bool {
        matches!(self, Self::Stripe | Self::StripeOrder | Self::Paypal | Self::Adyen | Self::Square)
    }

    pub(super) fn name(self) -> String {
        self.to_possible_value().map_or_default(|it| it.get_name().to_owned())
    }

    /// By its name or its number.
    pub(super) fn typed(answer: &str) -> Option<Self> {
        let numbered = answer.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
        let numbered = numbered.and_then(|index| Self::value_variants().get(index).copied());
        numbered.or_else(|| Self::from_str(answer, true).ok())
    }
}
