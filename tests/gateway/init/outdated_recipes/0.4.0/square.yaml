allow: [scope-authorization]
upstreams:
  square:
    endpoints: ["https://connect.squareup.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - { name: cancel-by-key, match: { path: /v2/payments/cancel }, upstream: square }
  - name: payments
    match: { path_prefix: /v2/payments, methods: [POST, PUT] }
    upstream: square
    idempotency: &square
      namespace: square-payments
      store_key: always
      references: { order: /reference_id, amount: /amount_money/amount }
      scope: [Authorization]
      key: { from: /idempotency_key }
      required: false
      fingerprint: { body: json }
  - name: refunds
    match: { path: /v2/refunds }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-refunds
      references: { order: /payment_id, amount: /amount_money/amount }
      required: true
  - name: orders
    match: { path: "/v2/orders/{id}/pay" }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-orders
      references: { order: "path:id" }
      required: true
  - name: terminal-checkouts
    match: { path: /v2/terminals/checkouts }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-terminal-checkouts
      references: { order: /checkout/reference_id, amount: /checkout/amount_money/amount }
      required: true
  - name: terminal-refunds
    match: { path: /v2/terminals/refunds }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-terminal-refunds
      references: { order: /refund/payment_id, amount: /refund/amount_money/amount }
      required: true
  - name: gift-cards
    match: { path: /v2/gift-cards/activities }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-gift-cards
      references: { request: /idempotency_key }
      required: true
  - name: subscriptions
    match: { path: /v2/subscriptions }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-subscriptions
      references: { customer: /customer_id }
  - name: invoices
    match: { path: "/v2/invoices/{id}/publish" }
    upstream: square
    idempotency:
      <<: *square
      namespace: square-invoices
      references: { order: "path:id" }
  - { name: rest, match: { path_prefix: / }, upstream: square }
