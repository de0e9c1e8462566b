//! Each configuration in `docs/recipes.md` does what the page says.

use oncegate_testing::{Gateway, Home, Request, Upstream, answer, post};
use serde_json::json;

const JSON: &str = "Content-Type: application/json\r\n";

struct Recipe {
    api: Upstream,
    gateway: Gateway,
    _home: Home,
}

impl Recipe {
    async fn start(heading: &str) -> Self {
        let api = Upstream::start();
        let (gateway, home) = Gateway::from_recipe(heading, &api).await;
        Self { api, gateway, _home: home }
    }

    /// Sends the request twice, and returns how often it reached the API. Neither may be refused.
    async fn runs(&self, request: &Request) -> usize {
        let before = self.api.count();
        for _ in 0..2 {
            let answer = self.gateway.ask(request).await;
            assert_eq!(answer.header("idempotency-error-source"), None, "{}", answer.json());
        }
        self.api.count() - before
    }

    /// The code of the error that keeps the request from the API.
    async fn refusal(&self, request: &Request) -> String {
        let before = self.api.count();
        let code = self.gateway.ask(request).await.code();
        assert_eq!(self.api.count(), before);
        code
    }
}

/// A POST without a key.
fn call(target: &str) -> Request {
    Request::new("POST", target).header("Authorization", "Bearer 1")
}

#[tokio::test]
async fn stripe_pays_each_connected_account_and_the_platform_once() {
    let stripe = Recipe::start("Stripe with Connect").await;
    let payout = || call("/v1/payouts").header("Idempotency-Key", "june").body("amount=5");
    assert_eq!(stripe.runs(&payout()).await, 1);
    for name in ["Stripe-Account", "Stripe-Context"] {
        for account in ["acct_1", "acct_2"] {
            assert_eq!(stripe.runs(&payout().header(name, account)).await, 1);
        }
    }
    let anonymous = payout().without("Authorization").header("Stripe-Account", "acct_1");
    assert_eq!(stripe.refusal(&anonymous).await, "scope-missing");
}

#[tokio::test]
async fn paypal_captures_once_although_the_token_is_renewed() {
    let paypal = Recipe::start("PayPal").await;
    let capture = || call("/v2/checkout/orders/o1/capture").header("PayPal-Request-Id", "k");
    assert_eq!(paypal.runs(&capture()).await, 1);
    let renewed = capture().without("Authorization").header("Authorization", "Bearer 2");
    assert_eq!(paypal.runs(&renewed).await, 0);
    assert_eq!(paypal.refusal(&capture().header("PayPal-Auth-Assertion", "m")).await, "key-reused");
    assert_eq!(paypal.refusal(&call("/v2/payments/captures/c1/refund")).await, "key-missing");
    for keyless in ["/v1/oauth2/token", "/v2/checkout/orders/o1/track"] {
        assert_eq!(paypal.runs(&call(keyless)).await, 2);
    }
}

#[tokio::test]
async fn adyen_takes_either_credential() {
    let adyen = Recipe::start("Adyen").await;
    let pay = |key| post(key).to("/v71/payments");
    let anonymous = pay("k").without("X-Api-Key");
    assert_eq!(adyen.refusal(&anonymous).await, "scope-missing");
    assert_eq!(adyen.runs(&anonymous.header("Authorization", "Basic YTpi")).await, 1);
    assert_eq!(adyen.runs(&pay("k")).await, 1);
    assert_eq!(adyen.runs(&pay("refund").to("/v71/payments/p1/refunds")).await, 1);
    assert_eq!(adyen.runs(&call("/v71/paymentMethods")).await, 2);
}

#[tokio::test]
async fn a_provider_that_asks_for_a_retry_gets_it_with_the_same_key_which_was_never_free() {
    for (heading, path, header, again) in [
        ("Stripe with Connect", "/v1/charges", "idempotency-key", "Stripe-Should-Retry: true\r\n"),
        ("PayPal", "/v2/checkout/orders", "paypal-request-id", ""),
        ("Adyen", "/v71/payments", "idempotency-key", "Transient-Error: true\r\n"),
    ] {
        let provider = Recipe::start(heading).await;
        for (key, status, lines) in
            [("a", "500 Error", again), ("b", "503 Busy", "Retry-After: 1\r\n")]
        {
            let pay = |body| call(path).header(header, key).body(body);
            provider.api.now(move |_| answer(status, lines, ""));
            provider.gateway.ask(&pay("5")).await;
            assert_eq!(provider.refusal(&pay("6")).await, "key-reused", "{heading}: {status}");

            provider.api.now(|_| answer("200 OK", "", "paid"));
            assert_eq!(provider.runs(&pay("5")).await, 1, "{heading}: {status}");
            assert_eq!(provider.api.last().header(header), Some(key));
        }
    }
}

#[tokio::test]
async fn square_pays_and_refunds_once_and_its_other_calls_pass() {
    let square = Recipe::start("Square").await;
    let keyed = r#"{"idempotency_key":"k"}"#;
    for (path, body, runs) in [
        ("/v2/payments", keyed, 1),
        ("/v2/refunds", keyed, 1),
        ("/v2/payments/cancel", keyed, 2),
        ("/v2/payments/p1/complete", "{}", 2),
        ("/v2/payments/p1/cancel", "", 2),
        ("/v2/catalog/images", "--boundary", 2),
    ] {
        assert_eq!(square.runs(&call(path).body(body)).await, runs, "{path}");
    }
}

#[tokio::test]
async fn a_graphql_mutation_runs_once_unless_it_was_throttled_and_queries_pass() {
    let graphql = Recipe::start("GraphQL").await;
    assert_eq!(graphql.runs(&call("/graphql").body(r#"{"query":"{ balance }"}"#)).await, 2);
    let mutation = json!({ "query": "mutation { pay }", "variables": { "idempotencyKey": "k" } });
    for (code, runs) in [("THROTTLED", 2), ("INTERNAL", 1)] {
        let errors = json!({ "errors": [{ "extensions": { "code": code } }] });
        graphql.api.now(move |_| answer("200 OK", JSON, errors.to_string()));
        assert_eq!(graphql.runs(&call("/graphql").body(mutation.to_string())).await, runs);
    }
}

#[tokio::test]
async fn a_challenge_is_not_stored_and_only_the_first_proof_pays() {
    let paid = Recipe::start("A 402 challenge").await;
    paid.api.now(|request| match request.header("payment-signature") {
        Some(_) => answer("200 OK", "", "the report"),
        None => answer("402 Payment Required", "", "the price"),
    });
    assert_eq!(paid.runs(&post("k")).await, 2);
    assert_eq!(paid.runs(&post("k").header("Payment-Signature", "first")).await, 1);
    assert_eq!(paid.runs(&post("k").header("Payment-Signature", "second")).await, 0);
}

#[tokio::test]
async fn another_company_gets_one_transfer_under_its_own_name() {
    let partner = Recipe::start("Calls to another company").await;
    assert_eq!(partner.runs(&post("k").to("/transfers?timestamp=1&signature=a")).await, 1);
    let retry = post("k").to("/transfers?timestamp=2&signature=b");
    assert_eq!(partner.runs(&retry.without("Host").header("Host", "other.test")).await, 0);

    let received = partner.api.last();
    assert_eq!(received.target, "/api/v3/transfers?timestamp=1&signature=a");
    assert_eq!(received.header("host"), Some(&*partner.api.address.to_string()));
    assert!(!received.headers.iter().any(|(name, _)| name.contains("forwarded")), "{received:?}");
    assert_eq!(received.key(), "");
}
