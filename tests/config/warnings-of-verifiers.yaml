listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090, token: only-for-this-test }
ledger: { kind: embedded, embedded: { path: /var/lib/oncegate/ledger.redb } }
upstreams: { payments: { endpoints: [http://127.0.0.1:9000] } }
allow: [ledger-embedded]
verifiers:
  shops:
    jwt: { issuer: id, audience: api, jwks: "http://id.test/keys", header: X-Signed }
    require: { verified: true, level: 2 }
  forgotten: { forward_auth: { url: "http://[::1]:9001/" } }
routes:
  - name: r2
    match: { path_prefix: /r2 }
    upstream: payments
    idempotency: { namespace: r2, verifier: shops, scope: ["claim:sub", X-Tenant] }
