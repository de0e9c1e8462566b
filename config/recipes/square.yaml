# Calls to Square, whose key is `idempotency_key` in the body.
# Square doesn't say how long it keeps a key. This recipe assumes at least one minute.
allow: [scope-authorization/square, runs-again]
upstreams:
  square:
    endpoints: ["https://connect.squareup.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  # Here `idempotency_key` names the payment to cancel, so it is not this request's key.
  - { name: cancel-by-key, match: { path: /v2/payments/cancel }, upstream: square }
  - name: payments
    match: { path_prefix: /v2/payments, methods: [POST, PUT] }
    upstream: square
    idempotency: &square
      namespace: square-payments
      store_key: always
      references: { order: /reference_id, amount: /amount_money/amount, caller: scope }
      # A renewed access token is a new caller, so retry with the first token.
      scope: [Authorization]
      key: { from: /idempotency_key }
      # Some calls, like completing a payment, have no key. They pass unprotected.
      required: false
      fingerprint: { body: json }
      # Square's SDK repeats a call after a 5xx, and Square recognises the key in the body.
      responses: { 5xx: unknown }
      # An assumption: Square keeps a key for at least this long. Later, an operator must decide.
      # That includes each call that times out.
      unknown_outcome: { retry: { within: 1m } }
  # Each resource has its own namespace, so that a payment and its refund can have the same key.
  - name: refunds
    match: { path: /v2/refunds }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-refunds
      references: { order: /payment_id, amount: /amount_money/amount, caller: scope }
      required: true
  - name: orders
    match: { path: "/v2/orders/{id}/pay" }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-orders
      references: { order: "path:id", caller: scope }
      required: true
  - name: terminal-checkouts
    match: { path: /v2/terminals/checkouts }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-terminal-checkouts
      references: { order: /checkout/reference_id, amount: /checkout/amount_money/amount, caller: scope }
      required: true
  - name: terminal-refunds
    match: { path: /v2/terminals/refunds }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-terminal-refunds
      references: { order: /refund/payment_id, amount: /refund/amount_money/amount, caller: scope }
      required: true
  - name: gift-cards
    match: { path: /v2/gift-cards/activities }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-gift-cards
      references: { request: /idempotency_key, caller: scope }
      required: true
  - name: subscriptions
    match: { path: /v2/subscriptions }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-subscriptions
      references: { customer: /customer_id, caller: scope }
      # Square needs no key here, and ignores one in a header. So a resend could subscribe twice.
      responses: { "503": unknown }
      unknown_outcome: reject
  - name: invoices
    match: { path: "/v2/invoices/{id}/publish" }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-invoices
      references: { order: "path:id", caller: scope }
  - { name: rest, match: { path_prefix: / }, upstream: square }
