listen: { address: "127.0.0.1:0" }
admin: { address: "127.0.0.1:0" }
gateway_id: released
ledger: { kind: embedded, embedded: { path: "${LEDGER}" } }
upstreams:
  api: { endpoints: ["${API}"] }
routes:
  - name: raw
    match: { path_prefix: /raw }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      max_stored_body: 256KiB
  - name: json
    match: { path_prefix: /json }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: json, ignore: [/sent_at], headers: [Content-Type] }
  - name: form
    match: { path_prefix: /form }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      fingerprint: { body: form }
