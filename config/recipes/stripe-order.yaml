# Calls to Stripe from a job that may run again: each invoice is paid once, whatever key the SDK sends.
# Create each PaymentIntent with `confirm: true`, and with its invoice number in `metadata.invoice`.
allow: [scope-none, responses-release]
upstreams:
  stripe:
    endpoints: ["https://api.stripe.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: invoices
    match: { path: /v1/payment_intents }
    upstream: stripe
    errors: stripe
    idempotency:
      namespace: stripe
      store_key: always
      references: { order: "form:metadata[invoice]", amount: "form:amount" }
      # With the secret key in the scope, each invoice could be paid again after you rotate it.
      # So use one Stripe account, and let only your own services reach the gateway.
      scope: none
      key: { from: "form:metadata[invoice]", client_key: ignore }
      # A call with another secret key gets an error, and never the response of the first. So give test mode a
      # `namespace` of its own. After you rotate the key, an unknown invoice needs a person.
      fingerprint: { body: form, host: ignore, headers: [Authorization, Stripe-Account, Stripe-Context] }
      # Stripe gets the same key with each attempt, and keeps it for 24 hours.
      forward_key: replace
      unknown_outcome: { retry: { within: 23h } }
      retention: { completed: 90d, unknown: never }
      # A 400 means that Stripe refused the request, so a corrected one may follow.
      responses: { "400": release, "503": unknown }
      response_rules:
        - { header: { Stripe-Should-Retry: "true" }, then: unknown }
        - { status: 400, body: { /error/type: idempotency_error }, then: unknown }
        # The buyer can still finish these PaymentIntents in a browser, so no second one may be made.
        - { status: 4xx, body: { /error/code: authentication_required }, then: store }
        - { status: 4xx, body: { /error/decline_code: authentication_required }, then: store }
        - { status: 4xx, body: { /error/decline_code: authentication_not_handled }, then: store }
        - { status: 4xx, body: { /error/code: payment_intent_action_required }, then: store }
        # Any other decline frees the invoice. If you have handed out the client secret of the
        # declined PaymentIntent, cancel it before the job runs again.
        - { status: 402, body: { /error/type: card_error }, then: release }
  # Other calls are not protected, including those that confirm a PaymentIntent or refund it.
  # Refunds need a route of their own: run `oncegate init --recipe stripe-order --path /v1/refunds`.
  - { name: rest, match: { path_prefix: / }, upstream: stripe }
