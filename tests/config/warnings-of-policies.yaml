listen:
  address: 127.0.0.1:8080
  trusted_proxies: [10.0.0.0/8, 0.0.0.0/0, "::/0"]
admin:
  address: 127.0.0.1:9090
  token: admin-$ONCEGATE_ADMIN_TOKEN
key_secret: correct-horse$Battery-staple
ledger:
  kind: embedded
  embedded: { path: $ONCEGATE_DATA/oncegate.redb }
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
    request_timeout: 30s
routes:
  - name: retried
    match: { path_prefix: /a }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      scope_missing: anonymous
      namespace: retried
      unknown_outcome: retry
      fingerprint: { body: none }
      retention: { completed: 24h, unknown: 1h }
  - name: forgotten
    match: { path_prefix: /b }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: forgotten
      unknown_outcome: { retry: { attempts: 2 } }
      retention: { completed: 20s, unknown: 29s }
  - name: kept
    match: { path_prefix: /c }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: kept
      retention: { completed: 30s, unknown: never }
