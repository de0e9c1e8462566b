# Calls to PayPal. Give each step of an order its own PayPal-Request-Id, or it gets 400 or 422.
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
      # Access tokens expire, so they can't name the caller. Anyone who repeats a request gets its
      # response. So use one PayPal account, and let only your own services reach the gateway.
      scope: none
      fingerprint: { headers: [PayPal-Auth-Assertion] }
      # PayPal keeps these keys for at least 6 hours, and allows a retry after any 5xx.
      unknown_outcome: { retry: { within: 5h } }
      responses: { 5xx: unknown }
      # Each 422 that is released says that no money has moved, so the call may be sent again. Never add one
      # that can follow a payment, like ORDER_ALREADY_CAPTURED or DUPLICATE_INVOICE_ID.
      response_rules:
        # The buyer approves the order, or chooses another way to pay.
        - { status: 422, body: { /details/0/issue: INSTRUMENT_DECLINED }, then: release }
        - { status: 422, body: { /details/0/issue: REDIRECT_PAYER_FOR_ALTERNATE_FUNDING }, then: release }
        - { status: 422, body: { /details/0/issue: PAYER_ACTION_REQUIRED }, then: release }
        - { status: 422, body: { /details/0/issue: ORDER_NOT_APPROVED }, then: release }
        - { status: 422, body: { /details/0/issue: APPLE_PAY_AMOUNT_MISMATCH }, then: release }
        - { status: 422, body: { /details/0/issue: PAYER_CANNOT_PAY }, then: release }
        - { status: 422, body: { /details/0/issue: PAYER_ACCOUNT_RESTRICTED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYER_ACCOUNT_LOCKED_OR_CLOSED }, then: release }
        - { status: 422, body: { /details/0/issue: SUBSCRIBER_ACCOUNT_LOCKED }, then: release }
        - { status: 422, body: { /details/0/issue: SUBSCRIBER_ACCOUNT_RESTRICTED }, then: release }
        - { status: 422, body: { /details/0/issue: CARD_EXPIRED }, then: release }
        - { status: 422, body: { /details/0/issue: REFERENCED_CARD_EXPIRED }, then: release }
        - { status: 422, body: { /details/0/issue: CARD_BRAND_NOT_SUPPORTED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYMENT_SOURCE_DECLINED_BY_PROCESSOR }, then: release }
        - { status: 422, body: { /details/0/issue: PAYMENT_SOURCE_CANNOT_BE_USED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYMENT_SOURCE_INFO_CANNOT_BE_VERIFIED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYMENT_SOURCE_NOT_SUPPORTED }, then: release }
        - { status: 422, body: { /details/0/issue: AGREEMENT_ALREADY_CANCELLED }, then: release }
        - { status: 422, body: { /details/0/issue: BILLING_AGREEMENT_NOT_FOUND }, then: release }
        - { status: 422, body: { /details/0/issue: TOKEN_EXPIRED }, then: release }
        - { status: 422, body: { /details/0/issue: TOKEN_ID_NOT_FOUND }, then: release }
        - { status: 422, body: { /details/0/issue: BANK_NOT_SUPPORTED_FOR_VERIFICATION }, then: release }
        - { status: 422, body: { /details/0/issue: CURRENCY_NOT_SUPPORTED_FOR_BANK }, then: release }
        - { status: 422, body: { /details/0/issue: IBAN_COUNTRY_NOT_SUPPORTED }, then: release }
        # The buyer corrects an entry.
        - { status: 422, body: { /details/0/issue: SHIPPING_ADDRESS_INVALID }, then: release }
        - { status: 422, body: { /details/0/issue: BILLING_ADDRESS_INVALID }, then: release }
        - { status: 422, body: { /details/0/issue: CARD_NUMBER_REQUIRED }, then: release }
        - { status: 422, body: { /details/0/issue: CARD_EXPIRY_REQUIRED }, then: release }
        - { status: 422, body: { /details/0/issue: INVALID_EXPIRY_DATE }, then: release }
        - { status: 422, body: { /details/0/issue: INVALID_SECURITY_CODE_LENGTH }, then: release }
        - { status: 422, body: { /details/0/issue: INVALID_IBAN }, then: release }
        # A limit or a check for fraud has refused the payment.
        - { status: 422, body: { /details/0/issue: TRANSACTION_REFUSED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYMENT_DENIED }, then: release }
        - { status: 422, body: { /details/0/issue: TRANSACTION_LIMIT_EXCEEDED }, then: release }
        - { status: 422, body: { /details/0/issue: TRANSACTION_RECEIVING_LIMIT_EXCEEDED }, then: release }
        - { status: 422, body: { /details/0/issue: TRANSACTION_BLOCKED_BY_PAYEE }, then: release }
        - { status: 422, body: { /details/0/issue: PAYEE_BLOCKED_TRANSACTION }, then: release }
        - { status: 422, body: { /details/0/issue: COMPLIANCE_VIOLATION }, then: release }
        - { status: 422, body: { /details/0/issue: DOMESTIC_TRANSACTION_REQUIRED }, then: release }
        # Your account can't take the payment now.
        - { status: 422, body: { /details/0/issue: PAYEE_ACCOUNT_RESTRICTED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYEE_ACCOUNT_LOCKED_OR_CLOSED }, then: release }
        - { status: 422, body: { /details/0/issue: PAYEE_FX_RATE_ID_EXPIRED }, then: release }
        - { status: 422, body: { /details/0/issue: AUTH_CAPTURE_NOT_ENABLED }, then: release }
        - { status: 422, body: { /details/0/issue: NOT_ENABLED_FOR_CARD_PROCESSING }, then: release }
        - { status: 422, body: { /details/0/issue: NOT_ENABLED_FOR_BANK_PROCESSING }, then: release }
        - { status: 422, body: { /details/0/issue: PAYEE_NOT_ENABLED_FOR_CARD_PROCESSING }, then: release }
        - { status: 422, body: { /details/0/issue: PAYEE_NOT_ENABLED_FOR_BANK_PROCESSING }, then: release }
        - { status: 422, body: { /details/0/issue: SETUP_ERROR_FOR_BANK }, then: release }
        # The refund can succeed later.
        - { status: 422, body: { /details/0/issue: REFUND_FAILED_INSUFFICIENT_FUNDS }, then: release }
        - { status: 422, body: { /details/0/issue: PENDING_CAPTURE }, then: release }
        - { status: 422, body: { /details/0/issue: TRANSACTION_DISPUTED }, then: release }
        # PayPal is still capturing the order by itself, and a retry gets the result.
        - { status: 422, body: { /details/0/issue: ORDER_COMPLETION_IN_PROGRESS }, then: unknown }
  - name: payouts
    match: { methods: [POST], path: /v1/payments/payouts }
    upstream: paypal
    idempotency:
      <<: *paypal
      references: { order: /sender_batch_header/sender_batch_id, amount: /items/0/amount/value }
      # A payout without the header passes, because PayPal refuses a repeated sender_batch_id.
      required: false
  - { name: rest, match: { path_prefix: / }, upstream: paypal }
