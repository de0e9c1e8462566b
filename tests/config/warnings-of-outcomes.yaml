allow: [ledger-embedded, namespace-missing]
listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090, token: only-for-this-test }
ledger: { kind: embedded, embedded: { path: /data/oncegate.redb } }
upstreams:
  api: { endpoints: [http://127.0.0.1:9000], request_timeout: 30s }
routes:
  - name: r0
    match: { path_prefix: /r0, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      receipts: true
      expect_continue: true
  - name: r1
    match: { path_prefix: /r1, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      references: { order: /order, company: /company, number: /cardNumber, cvv: "form:code" }
      probe:
        request: GET /find?by={ref.order}
        caller: /account
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
        release_after: 1m
