//! The recipes in `config/recipes` do what the manual says.

use hmac::{Hmac, KeyInit, Mac};
use oncegate_testing::{Gateway, Home, Request, Step, Upstream, answer, post};
use serde_json::{Value, json};
use sha2::Sha256;

const JSON: &str = "Content-Type: application/json\r\n";

struct Recipe {
    api: Upstream,
    gateway: Gateway,
    home: Home,
}

impl Recipe {
    async fn start(name: &str) -> Self {
        let api = Upstream::start();
        let (gateway, home) = Gateway::from_recipe(name, &api).await;
        Self { api, gateway, home }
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

    fn responds(&self, status: &'static str, body: &Value) {
        let body = body.to_string();
        self.api.now(move |_| answer(status, JSON, &body));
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
    let stripe = Recipe::start("stripe").await;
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
async fn a_500_from_stripe_is_sent_again_in_v2_and_stored_in_v1() {
    let stripe = Recipe::start("stripe").await;
    for (path, resent) in [("/v2/money_management/outbound_payments", 1), ("/v1/payouts", 0)] {
        let pay = |body| call(path).header("Idempotency-Key", path).body(body);
        stripe.responds("500 Error", &json!({ "error": { "type": "api_error" } }));
        stripe.gateway.ask(&pay("5")).await;
        assert_eq!(stripe.refusal(&pay("6")).await, "key-reused");
        stripe.responds("200 OK", &json!({}));
        assert_eq!(stripe.runs(&pay("5")).await, resent, "{path}");
    }
}

#[tokio::test]
async fn an_idempotency_error_keeps_only_an_order_or_a_key_with_a_lost_attempt() {
    for (name, path, is_lost, is_kept) in [
        ("stripe", "/v1/payment_intents", false, false),
        ("stripe", "/v2/core/accounts", false, false),
        ("stripe", "/v1/payment_intents", true, true),
        ("stripe-order", "/v1/payment_intents", false, true),
        ("stripe-refund", "/v1/refunds", false, true),
    ] {
        let stripe = Recipe::start(name).await;
        let pay = |amount: u32| {
            (call(path).header("Idempotency-Key", "k"))
                .header("Content-Type", "application/x-www-form-urlencoded")
                .body(format!("amount={amount}&metadata[invoice]=7&metadata[refund]=7"))
        };
        if is_lost {
            stripe.api.now(|_| vec![Step::Close]);
            stripe.gateway.ask(&pay(5)).await;
        }
        stripe.responds("400 Bad Request", &json!({ "error": { "type": "idempotency_error" } }));
        assert_eq!(stripe.gateway.ask(&pay(5)).await.status, 400);
        stripe.responds("200 OK", &json!({}));
        if is_kept {
            assert_eq!(stripe.refusal(&pay(6)).await, "key-reused", "{name}");
        } else {
            assert_eq!(stripe.runs(&pay(6)).await, 1, "{path}");
        }
    }
}

#[tokio::test]
async fn paypal_gets_a_call_again_only_after_a_422_that_says_that_no_money_has_moved() {
    let paypal = Recipe::start("paypal").await;
    for (issue, runs) in [
        ("REDIRECT_PAYER_FOR_ALTERNATE_FUNDING", 2),
        ("PAYER_CANNOT_PAY", 2),
        ("TRANSACTION_REFUSED", 2),
        ("PAYMENT_DENIED", 2),
        ("PAYEE_ACCOUNT_RESTRICTED", 2),
        ("REFUND_FAILED_INSUFFICIENT_FUNDS", 2),
        ("ORDER_ALREADY_CAPTURED", 1),
        ("ORDER_ALREADY_AUTHORIZED", 1),
        ("ORDER_COMPLETED_OR_VOIDED", 1),
        ("AUTHORIZATION_ALREADY_CAPTURED", 1),
        ("DUPLICATE_INVOICE_ID", 1),
        ("DECLINED_DUE_TO_RELATED_TXN", 1),
        ("MAX_CAPTURE_AMOUNT_EXCEEDED", 1),
        ("REFUND_AMOUNT_EXCEEDED", 1),
        ("A_NEW_ISSUE", 1),
    ] {
        paypal.responds("422 Unprocessable", &json!({ "details": [{ "issue": issue }] }));
        let capture = call("/v2/checkout/orders/o1/capture").header("PayPal-Request-Id", issue);
        assert_eq!(paypal.runs(&capture).await, runs, "{issue}");
    }
}

#[tokio::test]
async fn an_invoice_is_freed_by_a_decline_but_not_while_its_buyer_can_authenticate() {
    const DECLINED: &str = "402 Payment Required";
    let stripe = Recipe::start("stripe-order").await;
    let errors = [
        (DECLINED, "card_error", "authentication_required", "", 1),
        (DECLINED, "card_error", "card_declined", "authentication_required", 1),
        (DECLINED, "card_error", "card_declined", "authentication_not_handled", 1),
        (DECLINED, "card_error", "payment_intent_action_required", "", 1),
        (DECLINED, "invalid_request_error", "a_new_code", "", 1),
        ("400 Bad Request", "invalid_request_error", "payment_intent_action_required", "", 1),
        (DECLINED, "card_error", "card_declined", "insufficient_funds", 2),
        ("400 Bad Request", "invalid_request_error", "parameter_missing", "", 2),
    ];
    for (invoice, (status, kind, code, decline, runs)) in errors.into_iter().enumerate() {
        let error = json!({ "error": { "type": kind, "code": code, "decline_code": decline } });
        stripe.responds(status, &error);
        let pay = call("/v1/payment_intents")
            .header("Content-Type", "application/x-www-form-urlencoded")
            .body(format!("amount=5&metadata[invoice]={invoice}"));
        assert_eq!(stripe.runs(&pay).await, runs, "{error}");
    }
}

#[tokio::test]
async fn a_live_call_never_gets_the_response_of_one_in_test_mode() {
    for (recipe, path) in
        [("stripe-order", "/v1/payment_intents"), ("stripe-refund", "/v1/refunds")]
    {
        let stripe = Recipe::start(recipe).await;
        let without_secret = Request::new("POST", path)
            .header("Content-Type", "application/x-www-form-urlencoded")
            .body("amount=5&metadata[invoice]=7&metadata[refund]=7");
        let with = |secret| without_secret.clone().header("Authorization", secret);
        assert_eq!(stripe.runs(&with("Bearer sk_test_1")).await, 1);
        for other in [with("Bearer sk_live_1"), without_secret.clone()] {
            assert_eq!(stripe.refusal(&other).await, "key-reused", "{recipe}");
        }
    }
}

#[tokio::test]
async fn paypal_captures_once_although_the_token_is_renewed() {
    let paypal = Recipe::start("paypal").await;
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
async fn paypal_subscribes_and_pays_out_once_and_a_payout_needs_no_header() {
    let paypal = Recipe::start("paypal").await;
    for path in [
        "/v1/billing/subscriptions",
        "/v1/billing/subscriptions/s1/capture",
        "/v1/payments/payouts",
    ] {
        assert_eq!(paypal.runs(&call(path).header("PayPal-Request-Id", path)).await, 1, "{path}");
    }
    assert_eq!(paypal.runs(&call("/v1/payments/payouts")).await, 2);
}

#[tokio::test]
async fn adyen_moves_money_once_on_its_test_paths_and_on_its_live_paths() {
    let adyen = Recipe::start("adyen").await;
    for base in ["/v72", "/checkout/v72"] {
        for end in ["payments", "payments/details", "payments/p1/refunds", "cancels", "donations"] {
            let path = format!("{base}/{end}");
            assert_eq!(adyen.runs(&post(&path).to(&path)).await, 1, "{path}");
        }
        assert_eq!(adyen.runs(&call(&format!("{base}/paymentMethods"))).await, 2);
    }
}

#[tokio::test]
async fn adyen_takes_either_credential() {
    let adyen = Recipe::start("adyen").await;
    let pay = |key| post(key).to("/v71/payments");
    let anonymous = pay("k").without("X-Api-Key");
    assert_eq!(adyen.refusal(&anonymous).await, "scope-missing");
    assert_eq!(adyen.runs(&anonymous.header("Authorization", "Basic YTpi")).await, 1);
    assert_eq!(adyen.runs(&pay("k")).await, 1);
}

#[tokio::test]
async fn a_provider_that_asks_for_a_retry_gets_it_with_the_same_key_which_was_never_free() {
    for (name, path, header, again) in [
        ("stripe", "/v1/charges", "idempotency-key", "Stripe-Should-Retry: true\r\n"),
        ("paypal", "/v2/checkout/orders", "paypal-request-id", ""),
        ("adyen", "/v71/payments", "idempotency-key", "Transient-Error: true\r\n"),
    ] {
        let provider = Recipe::start(name).await;
        for (key, status, lines) in
            [("a", "500 Error", again), ("b", "503 Busy", "Retry-After: 1\r\n")]
        {
            let pay = |body| call(path).header(header, key).body(body);
            provider.api.now(move |_| answer(status, lines, ""));
            provider.gateway.ask(&pay("5")).await;
            assert_eq!(provider.refusal(&pay("6")).await, "key-reused", "{name}: {status}");

            provider.api.now(|_| answer("200 OK", "", "paid"));
            assert_eq!(provider.runs(&pay("5")).await, 1, "{name}: {status}");
            assert_eq!(provider.api.last().header(header), Some(key));
        }
    }
}

#[tokio::test]
async fn square_pays_and_refunds_once_and_its_other_calls_pass() {
    let square = Recipe::start("square").await;
    let keyed = r#"{"idempotency_key":"k"}"#;
    for (path, body, runs) in [
        ("/v2/payments", keyed, 1),
        ("/v2/refunds", keyed, 1),
        ("/v2/orders/o1/pay", keyed, 1),
        ("/v2/terminals/checkouts", keyed, 1),
        ("/v2/terminals/refunds", keyed, 1),
        ("/v2/gift-cards/activities", keyed, 1),
        ("/v2/subscriptions", keyed, 1),
        ("/v2/invoices/i1/publish", keyed, 1),
        ("/v2/subscriptions", "{}", 2),
        ("/v2/terminals/checkouts/search", "{}", 2),
        ("/v2/payments/cancel", keyed, 2),
        ("/v2/payments/p1/complete", "{}", 2),
        ("/v2/payments/p1/cancel", "", 2),
        ("/v2/catalog/images", "--boundary", 2),
    ] {
        assert_eq!(square.runs(&call(path).body(body)).await, runs, "{path}");
    }
}

#[tokio::test]
async fn square_gets_no_subscription_again_whose_key_it_may_not_see() {
    let square = Recipe::start("square").await;
    for (key, status) in [("a", "500 Failed"), ("b", "503 Busy")] {
        square.responds(status, &json!({}));
        let request = call("/v2/subscriptions").header("Idempotency-Key", key).body("{}");
        for _ in 0..2 {
            square.gateway.ask(&request).await;
        }
        assert_eq!(square.api.executions(key), 1, "{status}");
    }
}

#[tokio::test]
async fn a_graphql_mutation_runs_once_unless_it_was_not_found_and_queries_pass() {
    let graphql = Recipe::start("graphql").await;
    assert_eq!(graphql.runs(&call("/graphql").body(r#"{"query":"{ balance }"}"#)).await, 2);
    for (code, runs) in [("THROTTLED", 1), ("PERSISTED_QUERY_NOT_FOUND", 2), ("INTERNAL", 1)] {
        let mutation =
            json!({ "query": "mutation { pay }", "variables": { "idempotencyKey": code } });
        let errors = json!({ "errors": [{ "extensions": { "code": code } }] });
        graphql.responds("200 OK", &errors);
        assert_eq!(graphql.runs(&call("/graphql").body(mutation.to_string())).await, runs);
    }
}

#[tokio::test]
async fn a_graphql_order_is_paid_once_and_only_an_error_without_a_charge_frees_it() {
    let graphql = Recipe::start("graphql-order").await;
    let send = |variables: Value| {
        let body = json!({ "query": "mutation { pay mail }", "variables": variables });
        call("/graphql").body(body.to_string())
    };
    let pay = |order: &str, card: &str| send(json!({ "orderToPay": order, "card": card }));
    let error = |field: &str, code: &str| json!({ "errors": [{ "path": [field], "extensions": { "code": code } }] });
    for (order, status, response, is_freed) in [
        ("1", "200 OK", error("pay", "CARD_DECLINED"), true),
        ("2", "200 OK", error("mail", "THROTTLED"), false),
        ("3", "200 OK", error("", "PERSISTED_QUERY_NOT_FOUND"), true),
        ("4", "400 Bad Request", error("", "BAD_USER_INPUT"), true),
        ("5", "200 OK", error("pay", "INTERNAL_SERVER_ERROR"), false),
        ("6", "200 OK", error("tip", "CARD_DECLINED"), false),
        ("7", "400 Bad Request", error("mail", "INVALID_ADDRESS"), false),
    ] {
        graphql.responds(status, &response);
        graphql.gateway.ask(&pay(order, "first")).await;
        graphql.responds("200 OK", &json!({ "data": { "pay": true } }));
        if is_freed {
            assert_eq!(graphql.runs(&pay(order, "second")).await, 1, "{response}");
            let new_key = pay(order, "second").header("Idempotency-Key", "new");
            assert_eq!(graphql.runs(&new_key).await, 0);
        }
        assert_eq!(graphql.refusal(&pay(order, "third")).await, "key-reused", "{response}");
    }
    assert_eq!(graphql.runs(&send(json!({ "orderId": "1" }))).await, 2);
}

/// An event about this object, signed like Stripe's.
fn event(id: &str, object: &Value) -> Request {
    let now = oncegate_core::domain::Clock::system().wall().as_millis() / 1000;
    let body = json!({ "id": id, "data": { "object": object } }).to_string();
    let mac = Hmac::<Sha256>::new_from_slice(b"whsec_test").unwrap();
    let signature = mac.chain_update(format!("{now}.{body}")).finalize().into_bytes();
    let hex: Vec<_> = signature.iter().map(|byte| format!("{byte:02x}")).collect();
    let header = format!("t={now},v1={}", hex.concat());
    Request::new("POST", "/webhooks/stripe").header("Stripe-Signature", header).body(body)
}

#[tokio::test]
async fn the_events_of_one_payment_take_turns_and_each_duplicate_runs() {
    let Recipe { api, gateway, home } = &Recipe::start("webhook-turns").await;
    home.change("required: false", "required: false\n      in_progress: { wait: 80s }");
    gateway.reload().await;
    api.now(|_| [vec![Step::Wait], answer("200 OK", "", "")].concat());
    let mut clients = Vec::new();
    for id in ["evt_1", "evt_2", "evt_2"] {
        clients.push(gateway.send(&event(id, &json!({ "id": "pi_1" }))).await);
    }
    for running in 1..=3_u8 {
        api.received(running.into()).await;
        gateway.waiters((3 - running).into()).await;
        assert_eq!(api.count(), usize::from(running));
        api.go();
    }
    for client in &mut clients {
        assert_eq!(client.answer().await.status, 200);
    }

    api.now(|_| answer("200 OK", "", ""));
    assert_eq!(gateway.ask(&event("evt_3", &json!({}))).await.status, 200);
    let forged = event("evt_4", &json!({})).body("{}");
    assert_eq!((&*gateway.ask(&forged).await.code(), api.count()), ("signature-invalid", 4));
}

#[tokio::test]
async fn only_a_402_that_is_a_challenge_lets_a_proof_follow_and_only_the_first_one_pays() {
    let paid = Recipe::start("challenge").await;
    let problem = |kind: &str| {
        let body = json!({ "type": format!("https://paymentauth.org/problems/{kind}") });
        answer(
            "402 Payment Required",
            "Content-Type: application/problem+json\r\n",
            body.to_string(),
        )
    };
    for (key, first, runs) in [
        ("challenge", problem("payment-required"), 1),
        ("marked", answer("402 Payment Required", "Nothing-Paid: true\r\n", "the price"), 1),
        ("failed", problem("verification-failed"), 0),
        ("settled", answer("402 Payment Required", "", "the settlement timed out"), 0),
    ] {
        paid.api.now(move |_| first.clone());
        assert_eq!(paid.gateway.ask(&post(key)).await.status, 402);
        paid.api.now(|_| answer("200 OK", "", "the report"));
        let proven = |proof| post(key).header("Authorization", proof);
        assert_eq!(paid.runs(&proven("Payment first")).await, runs, "{key}");
        assert_eq!(paid.runs(&proven("Payment second")).await, 0, "{key}");
    }
}

#[tokio::test]
async fn another_company_gets_one_transfer_under_its_own_name() {
    let partner = Recipe::start("partner").await;
    assert_eq!(partner.runs(&post("k").to("/transfers?timestamp=1&signature=a")).await, 1);
    let retry = post("k").to("/transfers?timestamp=2&signature=b");
    assert_eq!(partner.runs(&retry.without("Host").header("Host", "other.test")).await, 0);

    let received = partner.api.last();
    assert_eq!(received.target, "/api/v3/transfers?timestamp=1&signature=a");
    assert_eq!(received.header("host"), Some(&*partner.api.address.to_string()));
    assert!(!received.headers.iter().any(|(name, _)| name.contains("forwarded")), "{received:?}");
    assert_eq!(received.key(), "");
}
