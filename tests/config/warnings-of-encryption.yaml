listen: { address: "127.0.0.1:8080" }
admin: { address: "127.0.0.1:9090" }
ledger: { kind: embedded, embedded: { path: /var/lib/oncegate/ledger.redb } }
answer_secrets: b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=
upstreams:
  payments: { endpoints: ["http://127.0.0.1:9000"] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
