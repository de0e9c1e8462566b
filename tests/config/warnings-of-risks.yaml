listen: { address: '127.0.0.1:8080' }
admin: { address: '127.0.0.1:9090', token: only-for-this-test }
ledger: { kind: embedded, embedded: { path: /dev/shm/a } }
upstreams: { api: { endpoints: ['http://127.0.0.1:9000'] } }
routes:
  - name: pay
    match: { path_prefix: / }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      previous_scope: [X-Access-Token]
      responses: { 3xx: release, '303': release }
