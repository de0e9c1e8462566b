listen: { address: "127.0.0.1:0" }
admin: { address: "127.0.0.1:0" }
gateway_id: released
log: { level: "${LOG:-info}" }
key_secret: the-secret-of-this-recording
answer_secrets:
  - "${FIRST_SECRET:-dGhlIG5ld2VyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
  - "${SECOND_SECRET:-dGhlIG9sZGVyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
tracing: { otlp_endpoint: "${API}" }
ledger: { kind: embedded, embedded: { path: "${LEDGER}" } }
upstreams:
  api: { endpoints: ["${API}"] }
routes:
  - name: raw
    match: { path_prefix: /raw }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      max_stored_body: 256KiB
      in_progress: { wait: "${WAIT:-10s}" }
  - name: named
    match: { path_prefix: /named }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      store_key: always
      references: { order: /ref, amount: /amount }
      responses: { "599": store }
      max_stored_body: 256KiB
  - name: orders
    match: { path_prefix: /orders }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      key: { from: /ref, client_key: ignore }
      required: false
  - name: spaced
    match: { path: "/spaced/{order}" }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      key: { from: ["path:order", /ref, "query:order"], client_key: ignore }
  - name: keyless
    match: { path: /keyless }
    upstream: api
    idempotency:
      scope: ["cookie:sid"]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: json, ignore: ["query:sent_at"], headers: [X-Order] }
      references: { order: "header:X-Order" }
      keyless: { window: 1h, unknown: 3650d }
      store_key: always
  - name: keyless-parts
    match: { path: /keyless-parts }
    upstream: api
    idempotency:
      scope: ["cookie:sid"]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: multipart, headers: [X-Order] }
      references: { order: "header:X-Order" }
      keyless: { window: 1h, unknown: 3650d }
      store_key: always
  - name: placed
    match: { path_prefix: /placed }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      key: { from: /ref }
      probe:
        request: GET /placed?key={key}
        host: api.example.com
        list: /data
        key: /key
        caller: /account
        created: /created
        answers: [{ when: { /status: succeeded }, status: 201 }]
        release_after: 30d
  - name: searched
    match: { path_prefix: /searched }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      references: { order: /ref }
      probe:
        request: GET /searched?key={ref.order}
        host: api.example.com
        list: /data
        key: /key
        caller: /account
        created: /created
        answers: [{ when: { /status: succeeded }, status: 201 }]
        release_after: 30d
