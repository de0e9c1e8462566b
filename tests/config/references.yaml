listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090 }
ledger: { kind: embedded, embedded: { path: /data/oncegate.redb } }
upstreams:
  api: { endpoints: [http://127.0.0.1:9000], request_timeout: 30s }
routes:
  - name: r0
    match: { path_prefix: /r0, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      references:
        token: header:Authorization
        caller: header:X-Api-Key
        session: header:Cookie
        merchant: claim:sub
        order: order_id
        2nd name: /a
  - name: r1
    match: { path_prefix: /r1, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Login]
      references: { caller: "header:X-Login" }
  - name: r2
    match: { path_prefix: /r2, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Account]
      references: { caller: "header:X-Account" }
  - name: r3
    match: { path_prefix: /r3, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      references: { a: /a, b: /b, c: /c, d: /d, e: /e, f: /f, g: /g, h: /h, i: /i }
  - name: r4
    match: { path_prefix: /r4, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      probe:
        request: GET /find?by={ref.order}
        caller: /account
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
  - name: r5
    match: { path_prefix: /r5, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      probe:
        request: GET /find?by={key}
        caller: /account
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
        release_after: 59s
  - name: r6
    match: { path_prefix: /r6, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      probe:
        request: GET /find?by={key}
        caller: /account
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
        release_after: 7d
  - name: r7
    match: { path_prefix: /r7, host: api.test }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      references: { caller: scope }
      probe:
        request: GET /find?by={ref.caller}
        caller: /account
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
