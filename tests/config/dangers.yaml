listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090 }
key_secret: $KEY_SECRET
ledger: { kind: zookeeper, zookeeper: { servers: [zk1:2181, zk2:2181, zk3:2181] } }
upstreams: { api: { endpoints: [http://127.0.0.1:9000] } }
verifiers:
  shops: { jwt: { issuer: id, audience: api, jwks: "https://id.test/keys", header: X-Signed } }
routes:
  - name: token
    match: { path: /orders/1234/pay }
    upstream: api
    idempotency: { scope: [Authorization] }
  - name: other-header
    match: { path_prefix: "/payments/:id/refund", methods: [POST, purge] }
    upstream: api
    idempotency: { scope: [X-Access-Token] }
  - name: account
    match: { path: /account }
    upstream: api
    idempotency: { scope: [X-Account-Id] }
  - name: order
    match: { path: /order }
    upstream: api
    idempotency: { scope: ["cookie:jwt"], key: { from: /order, client_key: ignore } }
  - name: form
    match: { path: /form, methods: [PATCH] }
    upstream: api
    errors: html
    idempotency: { scope: [X-Api-Key], keyless: { window: 30s } }
  - name: verified-token
    match: { path: /a }
    upstream: api
    idempotency: { verifier: shops, scope: [X-Signed] }
  - name: unverified-header
    match: { path: /b }
    upstream: api
    idempotency: { verifier: shops, scope: [X-Tenant] }
  - name: common-claim
    match: { path: /c }
    upstream: api
    idempotency: { verifier: shops, scope: ["claim:aud"] }
  - name: shared-key
    match: { path: /d }
    upstream: api
    idempotency: { scope: [X-Api-Key], fingerprint: { headers: [X-Version] } }
