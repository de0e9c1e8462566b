listen: { address: "127.0.0.1:0" }
admin: { address: "127.0.0.1:0" }
gateway_id: released
log: { level: "${LOG:-info}" }
key_secret: the-secret-of-this-recording
answer_secrets:
  - "${FIRST_SECRET:-dGhlIG5ld2VyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
  - "${SECOND_SECRET:-dGhlIG9sZGVyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=}"
tracing: { otlp_endpoint: "${API}" }
ledger: { kind: embedded, embedded: { path: "${LEDGER}" } }
