listen:
  address: 0.0.0.0:8080
  trusted_proxies: [10.0.0.0/8]
admin:
  address: 127.0.0.1:9090
gateway_id: ${HOSTNAME:-gateway}
ledger:
  kind: zookeeper
  timeout: 5s
  zookeeper:
    servers: [zk1:2181, zk2:2181, zk3:2181]
    root: /dedup
    session_timeout: 12s
    tick_time: 2s
    sessions: 2
    auth: [{ scheme: digest, credentials: "${ZK_AUTH:-oncegate:change-me}" }]
  records:
    postgres:
      hosts: [pg1:5432, pg2:5432]
      database: oncegate
      user: oncegate
      password: "${PG_PASSWORD:-change-me-please}"
    overlap: 60s
    max_waiting: 500000
limits:
  max_in_flight: 2000
  max_in_flight_per_scope: 200
upstreams:
  payments:
    endpoints: ["http://10.0.0.7:9000", "http://10.0.0.8:9000"]
    request_timeout: 60s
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
      max_stored_body: 64KiB
  - name: everything-else
    match: { host: api.example.com, path_prefix: / }
    upstream: payments
drain_delay: 10s
drain_timeout: 70s
