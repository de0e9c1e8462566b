allow: [ledger-embedded, scope-authorization, scope-athorization, retention-short, everything]
listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
  token: only-for-this-test
ledger:
  kind: embedded
  embedded: { path: ./oncegate.redb }
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [Authorization], namespace: charges, fingerprint: { body: none } }
