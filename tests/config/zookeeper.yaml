listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
ledger:
  kind: zookeeper
  zookeeper:
    servers: [zk1, "zk2:0", "zk3:2181", "zk3:2181"]
    root: /zookeeper
    session_timeout: 4s
    sessions: 0
    auth: [{ scheme: digest, credentials: oncegate }, { scheme: password, credentials: "a:secret12" }]
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
