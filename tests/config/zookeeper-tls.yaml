listen: { address: '127.0.0.1:8080' }
admin: { address: '127.0.0.1:9090' }
ledger:
  kind: zookeeper
  zookeeper:
    servers: [zk1:2281, zk2:2281, zk3:2281]
    auth: [ { scheme: digest, credentials: 'oncegate:pa55word-pa55word' } ]
    tls:
      ca: no/such/ca.pem
      certificate: zookeeper-tls.yaml
      private_key: ${TEST_WORD}
upstreams:
  payments: { endpoints: ['http://127.0.0.1:9000'] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
