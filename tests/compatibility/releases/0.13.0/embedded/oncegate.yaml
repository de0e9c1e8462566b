listen: { address: "127.0.0.1:0" }
admin: { address: "127.0.0.1:0" }
gateway_id: released
log: { level: "${LOG:-info}" }
key_secret: the-secret-of-this-recording
answer_secrets:
  - "${FIRST_SECRET:-dGhlIG5ld2VyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
  - "${SECOND_SECRET:-dGhlIG9sZGVyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
ledger: { kind: embedded, embedded: { path: "${LEDGER}" } }
upstreams:
  api: { endpoints: ["${API}"] }
routes:
  - name: watched
    match: { path_prefix: /watched }
    upstream: api
    idempotency:
      mode: watch
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      max_request_body: 1KiB
  - name: probed
    match: { path_prefix: /probed }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d, unknown: never }
      probe:
        request: GET /probed?key={key}
        host: api.example.com
        list: /data
        key: /key
        caller: /account
        created: /created
        answers: [{ when: { /status: succeeded }, status: 201 }]
  - name: receipts
    match: { path_prefix: /receipts }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      retention: { completed: 3650d }
      receipts: true
  - name: either
    match: { path_prefix: /either }
    upstream: api
    idempotency:
      scope: ["either:Api-Key", "either:X-Api-Key"]
      retention: { completed: 3650d, unknown: never }
