# Refunds at Stripe from a job that may run again: each is made once, whatever key the SDK sends.
# Give each refund an id of your own, and send it in `metadata.refund`.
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
      # In the namespace of the payments, a refund could be taken for a second payment.
      namespace: stripe-refunds
      store_key: always
      references: { order: "form:metadata[refund]", amount: "form:amount" }
      # With the secret key in the scope, each refund could be made again after you rotate it.
      # So use one Stripe account, and let only your own services reach the gateway.
      scope: none
      # The key must name the refund, because one invoice can have several equal partial refunds.
      key: { from: "form:metadata[refund]", client_key: ignore }
      # A call with another secret key gets an error, and never the response of the first. So give test mode a
      # `namespace` of its own. After you rotate the key, an unknown refund needs a person.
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
  - { name: rest, match: { path_prefix: / }, upstream: stripe }
