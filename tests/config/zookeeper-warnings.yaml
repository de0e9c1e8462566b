listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
  token: only-for-this-test
ledger:
  kind: zookeeper
  zookeeper:
    servers: [localhost:2181, localhost:2182]
    session_timeout: 6s
    tick_time: 200ms
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges, on_session_loss: settle }
