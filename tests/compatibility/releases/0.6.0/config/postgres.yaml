listen:
  address: ${LISTEN:-127.0.0.1:8080}
admin:
  address: ${ADMIN:-127.0.0.1:9090}
ledger:
  kind: postgres
  postgres:
    url: ${DATABASE_URL:-postgres://oncegate@localhost:5432/oncegate}
    session_timeout: 12s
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
      max_stored_body: 64KiB
  - name: everything-else
    match: { path_prefix: / }
    upstream: payments
