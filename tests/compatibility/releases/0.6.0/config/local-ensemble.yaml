listen:
  address: ${LISTEN:-127.0.0.1:8080}
admin:
  address: ${ADMIN:-127.0.0.1:9090}
ledger:
  kind: zookeeper
  zookeeper:
    servers: [127.0.0.1:22181, 127.0.0.1:22182, 127.0.0.1:22183]
    session_timeout: 10s
    tick_time: 500ms
upstreams:
  payments:
    endpoints: ["${UPSTREAM:-http://127.0.0.1:9000}"]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # shows operators the key of a payment that needs a decision
      in_progress: { wait: 20s }
