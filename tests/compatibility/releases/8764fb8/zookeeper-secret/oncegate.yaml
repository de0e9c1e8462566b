listen: { address: "127.0.0.1:0" }
admin: { address: "127.0.0.1:0" }
gateway_id: released
key_secret: the-secret-of-this-recording
tracing: { otlp_endpoint: "${API}" }
ledger:
  kind: zookeeper
  timeout: 30s
  zookeeper: { servers: ["${ZOOKEEPER}"], root: "${ROOT}", session_timeout: 10s, tick_time: 500ms }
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
  - name: json
    match: { path_prefix: /json }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: json, ignore: [/sent_at], headers: [Content-Type] }
  - name: form
    match: { path_prefix: /form }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: form }
  - name: multipart
    match: { path_prefix: /multipart }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: multipart, host: ignore }
  - name: stored-key
    match: { path_prefix: /stored-key }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      store_key: true
      key: { from: /ref }
  - name: settling
    match: { path_prefix: /settling }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      on_session_loss: settle
