listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090, token: only-for-this-test }
ledger: { kind: embedded, embedded: { path: ledger.redb } }
upstreams:
  payments: { endpoints: ["http://127.0.0.1:9000"] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key], namespace: charges }
  - name: refunds
    match: { path_prefix: /v1/refunds }
    upstream: payments
    idempotency: { scope: [Cookie, X-Real-IP], namespace: refunds }
  - name: payouts
    match: { path_prefix: /v1/payouts }
    upstream: payments
    idempotency: { scope: [Private-Merchant-Id], namespace: payouts, mode: watch }
allow: [scope-authorization/payments:cookie, scope-authorization/payments:+x-real-ip]
