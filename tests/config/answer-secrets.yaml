listen: { address: "127.0.0.1:8080" }
admin: { address: "127.0.0.1:9090" }
ledger: { kind: embedded, embedded: { path: /var/lib/oncegate/ledger.redb } }
answer_secrets:
  - none
  - correct-horse-battery-staple!
  - 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff
  - c2hvcnQ=
upstreams:
  payments: { endpoints: ["http://127.0.0.1:9000"] }
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency: { scope: [X-Api-Key] }
