allow: [scope-authorization]
upstreams:
  stripe:
    endpoints: ["https://api.stripe.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: stripe-v2
    match: { path_prefix: /v2 }
    upstream: stripe
    errors: stripe
    idempotency: &stripe
      namespace: stripe
      store_key: always
      references: { order: /metadata/order_id, amount: /amount/value }
      scope: [Authorization, "optional:Stripe-Account", "optional:Stripe-Context"]
      unknown_outcome: { retry: { within: 23h } }
      responses: { "500": unknown, "503": unknown }
      response_rules:
        - { header: { Stripe-Should-Retry: "true" }, then: unknown }
  - name: stripe
    match: { path_prefix: / }
    upstream: stripe
    errors: stripe
    idempotency:
      <<: *stripe
      references: { order: "form:metadata[order_id]", amount: "form:amount" }
      responses: { "503": unknown }
