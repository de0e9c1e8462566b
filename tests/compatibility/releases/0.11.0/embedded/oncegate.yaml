# interface only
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
      responses: { "400": release }
      circuit_breaker: true
      store_key: always
  - name: form
    match: { path: /form }
    upstream: api
    idempotency:
      scope: ["cookie:sid"]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: form, ignore: ["query:sent_at"], headers: [X-Order, Accept] }
      keyless: { window: 1h, unknown: 3650d, other_headers: compare }
  - name: plain
    match: { path: /plain }
    upstream: api
    idempotency:
      scope: ["cookie:sid"]
      retention: { completed: 3650d, unknown: never }
      keyless: { window: 1h, unknown: 3650d, other_headers: compare }
  - name: unkeyed
    match: { path: /unkeyed }
    upstream: api
    idempotency: { mode: watch, scope: [X-Api-Key] }
