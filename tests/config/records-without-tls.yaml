listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
  token: only-for-this-test
ledger:
  kind: zookeeper
  zookeeper:
    servers: [zk1:2181, zk2:2181, zk3:2181]
    session_timeout: 12s
  records:
    postgres: { hosts: [pg1:5432, localhost:5432], password: pa55word }
    overlap: 24s
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
allow: [zookeeper-auth]
