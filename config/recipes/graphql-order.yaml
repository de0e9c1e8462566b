# A GraphQL API that pays each order once, whatever key its clients send.
allow: [responses-release]
upstreams:
  api:
    endpoints: ["https://api.example"]
routes:
  - name: graphql
    match: { path: /graphql }
    upstream: api
    idempotency:
      namespace: graphql-orders
      store_key: always
      references: { order: /variables/orderToPay, amount: /variables/amount, caller: scope }
      # After you replace an API key, its orders can be paid again. A verified claim avoids that.
      scope: [X-Api-Key]
      # Only the payment may use this variable. A query that used it would block the order.
      key: { from: /variables/orderToPay, client_key: ignore }
      # Other operations lack the variable, and pass.
      required: false
      fingerprint: { body: json }
      retention: { completed: 90d, unknown: never }
      # Any error that is not listed here blocks the order, because it may follow a charge.
      response_rules:
        # The mutation `pay` was declined. Write the name and the code that your API has.
        - { status: 200, body: { /errors/0/path/0: pay, /errors/0/extensions/code: CARD_DECLINED }, then: release }
        # The server refused the request before it ran anything. These are the codes of Apollo.
        - { status: 400, body: { /errors/0/extensions/code: GRAPHQL_VALIDATION_FAILED }, then: release }
        - { status: 400, body: { /errors/0/extensions/code: BAD_USER_INPUT }, then: release }
        - { status: 200, body: { /errors/0/extensions/code: PERSISTED_QUERY_NOT_FOUND }, then: release }
