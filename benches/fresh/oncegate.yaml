# The gateway of fresh.sh, with a ledger in memory.

listen: { address: 127.0.0.1:8080 }
admin: { address: 127.0.0.1:9090 }
allow: [admin-without-token, ledger-embedded, ledger-memory]
ledger: { kind: embedded, embedded: { durability: memory } }

upstreams:
  api:
    endpoints: ["@SCHEME@://@API@"]
    keyed_connections: @CONNECTIONS@
    # @TLS@

routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      circuit_breaker: true

log: { level: warn }
