listen: { address: "127.0.0.1:8080" }
admin: { address: "127.0.0.1:9090" }
ledger:
  kind: etcd
  etcd:
    hosts: [https://etcd:2379, etcd:2379, etcd:2379]
    prefix: oncegate/
    password: ${TEST_PHRASE}
    quota: 2147483648
upstreams:
  payments: { endpoints: ["http://127.0.0.1:9000"] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
