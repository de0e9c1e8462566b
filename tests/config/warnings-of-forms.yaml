listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090 }
ledger: { kind: embedded, embedded: { path: /srv/oncegate/oncegate.redb } }
upstreams:
  shop: { endpoints: ["http://127.0.0.1:9000"] }
routes:
  - name: without-post
    match: { path: /cart, methods: [PATCH] }
    upstream: shop
    errors: html
    idempotency: { scope: [X-Api-Key], namespace: cart }
  - name: with-post
    match: { path: /checkout, methods: [POST, PATCH] }
    upstream: shop
    errors: html
    idempotency: { scope: [X-Api-Key], namespace: checkout }
  - name: not-for-browsers
    match: { path: /v1/refunds, methods: [PUT] }
    upstream: shop
    idempotency: { scope: [X-Api-Key], namespace: refunds }
