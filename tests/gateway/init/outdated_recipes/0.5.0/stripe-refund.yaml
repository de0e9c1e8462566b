allow: [scope-none]
upstreams:
  stripe:
    endpoints: ["https://api.stripe.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: refunds
    match: { path: /v1/refunds }
    upstream: stripe
    errors: stripe
    idempotency:
      namespace: stripe-refunds
      store_key: always
      references: { order: "form:metadata[refund]", amount: "form:amount" }
      scope: none
      key: { from: "form:metadata[refund]", client_key: ignore }
      fingerprint: { body: form, host: ignore, headers: [Stripe-Account, Stripe-Context] }
      forward_key: replace
      unknown_outcome: { retry: { within: 23h } }
      retention: { completed: 90d, unknown: never }
      responses: { "400": release, "503": unknown }
      response_rules:
        - { header: { Stripe-Should-Retry: "true" }, then: unknown }
        - { status: 400, body: { /error/type: idempotency_error }, then: unknown }
  - { name: rest, match: { path_prefix: / }, upstream: stripe }
