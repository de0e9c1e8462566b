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
      scope: none
      key: { from: "form:metadata[invoice]", client_key: ignore }
      fingerprint: { body: form, host: ignore, headers: [Stripe-Account, Stripe-Context] }
      forward_key: replace
      unknown_outcome: { retry: { within: 23h } }
      retention: { completed: 90d, unknown: never }
      responses: { "400": release, "503": unknown }
      response_rules:
        - { header: { Stripe-Should-Retry: "true" }, then: unknown }
        - { status: 400, body: { /error/type: idempotency_error }, then: unknown }
        - { status: 4xx, body: { /error/code: authentication_required }, then: store }
        - { status: 4xx, body: { /error/decline_code: authentication_required }, then: store }
        - { status: 4xx, body: { /error/decline_code: authentication_not_handled }, then: store }
        - { status: 4xx, body: { /error/code: payment_intent_action_required }, then: store }
        - { status: 402, body: { /error/type: card_error }, then: release }
  - { name: rest, match: { path_prefix: / }, upstream: stripe }
