//! Routes whose key is an order.

mod failed_payments;
mod nothing_paid;
mod order_keys;
mod order_rules;
mod paid_once;
mod paid_orders;

use oncegate_testing::{Config, Gateway, Request, Upstream, post};

pub(crate) async fn logged_id(
    gateway: &Gateway,
    request: &Request,
    name: &str,
) -> serde_json::Value {
    assert_eq!(gateway.ask(&request.clone().header("X-Request-Id", name)).await.status, 201);
    let is_meant = |it: &serde_json::Value| it["target"] == "access" && it["request_id"] == name;
    gateway.logged_where("the request", is_meant).await["key_id"].take()
}

pub(crate) const ORDER: &str = "key: { from: 'path:cart', client_key: ignore }";

/// With a route `carts`, which shares its namespace with `charges`.
pub(crate) fn carts(upstream: &Upstream, rules: &str) -> Config {
    Config::to(upstream.address).route(&format!(
        "name: carts, match: {{ path: ['/carts/{{cart}}/{{step}}', '/pay/:cart', '/jobs/{{cart}}:run'] }}, \
         idempotency: {{ scope: [X-Api-Key], namespace: charges, {rules} }}"
    ))
}

pub(crate) fn pay(cart: &str, key: &str) -> Request {
    post(key).to(&format!("/carts/{cart}/complete"))
}
