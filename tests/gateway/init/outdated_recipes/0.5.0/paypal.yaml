allow: [scope-none, responses-release]
upstreams:
  paypal:
    endpoints: ["https://api-m.paypal.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: paypal
    match:
      methods: [POST]
      path:
        - /v2/checkout/orders
        - /v2/checkout/orders/{id}/authorize
        - /v2/checkout/orders/{id}/capture
        - /v2/payments/authorizations/{id}/capture
        - /v2/payments/authorizations/{id}/reauthorize
        - /v2/payments/authorizations/{id}/void
        - /v2/payments/captures/{id}/refund
        - /v1/billing/subscriptions
        - /v1/billing/subscriptions/{id}/capture
    upstream: paypal
    idempotency: &paypal
      namespace: paypal
      store_key: always
      references: { order: /purchase_units/0/invoice_id, amount: /purchase_units/0/amount/value }
      header: PayPal-Request-Id
      scope: none
      fingerprint: { headers: [PayPal-Auth-Assertion] }
      unknown_outcome: { retry: { within: 5h } }
      responses: { 5xx: unknown }
      response_rules:
        - { status: 422, body: { /details/0/issue: INSTRUMENT_DECLINED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYER_ACTION_REQUIRED }, then: release }
        - { status: 422, body: { /details/0/issue: ORDER_NOT_APPROVED }, then: release }
        - { status: 422, body: { /details/0/issue: ORDER_COMPLETION_IN_PROGRESS }, then: unknown }
  - name: payouts
    match: { methods: [POST], path: /v1/payments/payouts }
    upstream: paypal
    idempotency:
      <<: *paypal
      references: { order: /sender_batch_header/sender_batch_id, amount: /items/0/amount/value }
      required: false
  - { name: rest, match: { path_prefix: / }, upstream: paypal }
