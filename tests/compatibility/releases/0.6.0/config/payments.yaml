listen:
  address: 0.0.0.0:8080
  trusted_proxies: [10.0.0.0/8]
  header_timeout: 10s
  body_timeout: 30s
  max_connections: 10000
admin:
  address: 127.0.0.1:9090
gateway_id: ${HOSTNAME:-gateway}
ledger:
  kind: embedded
  timeout: 5s
  embedded:
    path: ${ONCEGATE_DATA:-/var/lib/oncegate}/oncegate.redb
    durability: fsync
limits:
  max_in_flight: 2000
  max_in_flight_per_scope: 200
  max_waiters_per_key: 100
  buffered_bodies: 256MiB
  replay_cache: 64MiB
upstreams:
  payments:
    endpoints: ["https://payments.example.com"]
    health: { path: /healthz, interval: 5s, timeout: 2s }
    balance: least_requests
    connect_timeout: 2s
    request_timeout: 60s
    idle_timeout: 1s
  reports:
    endpoints: ["http://10.0.1.5:9100"]
    stream_timeout: 5m
routes:
  - name: charges
    match:
      host: api.example.com
      path_prefix: /v1/charges
      methods: [POST, PATCH]
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # shows operators the key of a payment that needs a decision
      fingerprint: { body: json, ignore: [/meta/sent_at] }
      in_progress: { wait: 20s }
      unknown_outcome: reject
      retention: { completed: 24h, unknown: 7d }
      max_request_body: 256KiB
      max_stored_body: 64KiB
      responses: { "404": release }
  - name: webhooks
    match:
      host: api.example.com
      path_prefix: /v1/webhook_endpoints
    upstream: payments
    idempotency:
      required: false
      scope: [X-Api-Key]
      namespace: webhooks
      store_key: true
      key: { max_length: 64, format: uuid }
      unknown_outcome: { retry: { attempts: 3 } }
      retention: { completed: 1h, unknown: 1d }
  - name: reports
    match: { host: api.example.com, path_prefix: /v1/reports }
    upstream: reports
  - name: everything-else
    match: { host: api.example.com, path_prefix: / }
    upstream: payments
drain_delay: 10s
drain_timeout: 70s
log: { format: json, level: info, keys: hashed }
