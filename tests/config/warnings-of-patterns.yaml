allow: [ledger-embedded]
listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090, token: only-for-this-test }
ledger: { kind: embedded, embedded: { path: /var/lib/oncegate/oncegate.redb } }
upstreams:
  api: { endpoints: [http://127.0.0.1:9000] }
routes:
  - name: refunds
    match: { path_prefix: "/v1/payments/:id/refund" }
    upstream: api
  - { name: cache, match: { path_prefix: /cache, methods: [purge, "*", PURGE] }, upstream: api }
