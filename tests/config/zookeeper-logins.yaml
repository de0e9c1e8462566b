listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
ledger:
  kind: zookeeper
  zookeeper:
    servers: [zk1:2181]
    auth:
      - { scheme: sasl }
      - { scheme: sasl, credentials: 'a"b:secret12' }
      - { scheme: kerberos, credentials: "a:secret12" }
      - { scheme: x509 }
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
