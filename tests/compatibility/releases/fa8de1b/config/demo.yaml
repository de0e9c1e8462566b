listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090 # metrics and probes, for operators only
ledger:
  kind: embedded
  embedded:
    path: ./oncegate.redb
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
    request_timeout: 30s
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      in_progress: { wait: 10s }
      retention: { completed: 24h, unknown: 7d }
  - name: everything-else
    match: { path_prefix: / }
    upstream: payments
log: { format: text }
