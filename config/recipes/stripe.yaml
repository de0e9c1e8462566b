# Calls to Stripe, also with Connect, from code that passes its own idempotency key.
# Without one, the SDK sends a new key with each call, or none. For such code, use the recipe stripe-order.
allow: [scope-authorization/stripe]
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
      references: { order: /metadata/order_id, amount: /amount/value, caller: scope }
      # A platform has one secret key for all accounts. One account must not get another's payout.
      scope: [Authorization, "optional:Stripe-Account", "optional:Stripe-Context"]
      # Stripe needs no key, and its SDK for PHP sends none by default. Such calls pass unprotected.
      required: false
      # Stripe keeps a key for 24 hours, so it is safe to send a request again in that time.
      unknown_outcome: { retry: { within: 23h } }
      # Stripe forgets a request that fails validation, so a corrected one may have the same key.
      # A call that gets `idempotency_error` has not run either.
      # After a 500 from /v2, Stripe finishes the request when it is sent again.
      responses: { "400": release, "500": unknown, "503": unknown }
      response_rules:
        - { header: { Stripe-Should-Retry: "true" }, then: unknown }
  - name: stripe
    match: { path_prefix: / }
    upstream: stripe
    errors: stripe
    idempotency:
      <<: *stripe
      references: { order: "form:metadata[order_id]", amount: "form:amount", caller: scope }
      # In /v1, Stripe itself replays a 500, so it is stored.
      responses: { "400": release, "503": unknown }
