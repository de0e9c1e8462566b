listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090 }
ledger: { kind: embedded, embedded: { path: /srv/oncegate.redb } }
upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"] }
routes:
  - name: tips
    match: { path: /tips }
    upstream: api
    idempotency: { scope: [X-Api-Key], keyless: { window: 30s } }
  - name: carts
    match: { path: "/carts/{cart}/complete" }
    upstream: api
    idempotency:
      scope: ["cookie:session"]
      key: { from: "path:cart", client_key: ignore }
  - name: refunds
    match: { path: /refunds }
    upstream: api
    idempotency: { scope: [X-Api-Key], mode: retire }
  - name: payouts
    match: { path: /payouts }
    upstream: api
    idempotency: { scope: [X-Api-Key], mode: bypass }
