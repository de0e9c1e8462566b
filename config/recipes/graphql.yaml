# A GraphQL API whose clients put a key into the variable `idempotencyKey` of each mutation.
allow: [responses-release]
upstreams:
  api:
    endpoints: ["https://api.example"]
routes:
  - name: graphql
    match: { path: /graphql }
    upstream: api
    idempotency:
      namespace: graphql
      store_key: true
      references: { order: /variables/orderId, amount: /variables/amount, caller: scope }
      scope: [X-Api-Key]
      key: { from: /variables/idempotencyKey }
      # Queries have no key, and pass unprotected.
      required: false
      fingerprint: { body: json }
      # Errors have status 200, so they are stored. Release only a code that your API returns before
      # it runs anything. A code like THROTTLED can also come from a field after the payment.
      response_rules:
        - { status: 200, body: { /errors/0/extensions/code: PERSISTED_QUERY_NOT_FOUND }, then: release }
