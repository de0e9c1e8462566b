//! Routes whose key is an order.

mod failed_payments;
mod nothing_paid;
pub(crate) mod order_keys;
mod order_rules;
pub(crate) mod paid_once;
mod paid_orders;
