listen: { address: "127.0.0.1:0" }
admin: { address: "127.0.0.1:0" }
gateway_id: released
log: { level: "${LOG:-info}" }
key_secret: the-secret-of-this-recording
answer_secrets:
  - "${FIRST_SECRET:-dGhlIG5ld2VyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
  - "${SECOND_SECRET:-dGhlIG9sZGVyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
tracing: { otlp_endpoint: "${API}" }
ledger:
  kind: zookeeper
  timeout: "${TIMEOUT:-30s}"
  zookeeper: { servers: ["${ZOOKEEPER}"], root: "${ROOT}", session_timeout: 10s, tick_time: 500ms }
  records: { postgres: { hosts: ["${POSTGRES}"], database: "${DATABASE}" }, overlap: 20s, timeout: 10s }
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
  - name: json
    match: { path_prefix: /json }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: json, ignore: [/sent_at], headers: [Content-Type] }
  - name: stored-key
    match: { path_prefix: /stored-key }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      store_key: true
      key: { from: /ref }
  - name: carts
    match: { path: "/carts/{cart}/complete" }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      key: { from: "path:cart", client_key: ignore }
      references: { cart: "path:cart" }
      store_key: true
  - name: invoices
    match: { path_prefix: /invoices }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      key: { from: [/ref, "query:shop"], client_key: ignore }
      forward_key: replace
      unknown_outcome: { retry: { within: 3649d } }
  - name: resent
    match: { path_prefix: /resent }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      key: { from: /ref }
      unknown_outcome: { retry: { within: 3649d, attempts: 2 } }
  - name: limited
    match: { path_prefix: /limited }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: 3650d }
      receipts: { within: 3649d, attempts: 2 }
  - name: keyless
    match: { path_prefix: /keyless }
    upstream: api
    idempotency:
      scope: ["cookie:sid"]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: json, ignore: ["query:sent_at"], headers: [Content-Type, X-Order] }
      references: { order: "header:X-Order" }
      keyless: { window: 1h, unknown: 3650d }
  - name: cookies
    match: { path_prefix: /cookies }
    upstream: api
    idempotency:
      scope: [X-Api-Key, "cookie:sid", "optional:cookie:tab"]
      retention: { completed: 3650d, unknown: never }
      replay_cookies: "${COOKIES:-true}"
  - name: moved
    match: { path: "/moved/{order}" }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: 3650d }
      key: { from: "path:order", client_key: ignore } # later
      previous_key: header # later
  - name: retired
    match: { path_prefix: /retired }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: 3650d }
      mode: retire # later
  - name: pausing
    match: { path_prefix: /pausing }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      on_session_loss: pause
  - name: watched
    match: { path_prefix: /watched }
    upstream: api
    idempotency:
      mode: watch
      scope: [X-Api-Key]
      retention: { completed: 3650d }
      max_request_body: 1KiB
      max_stored_body: 256KiB
