# The gateway of cost.sh, which fills in the words in capitals.
# Unlike the defaults, it reuses its connections to the API, and only one case has a circuit breaker.
listen: { address: "127.0.0.1:$LISTEN" }
admin: { address: "127.0.0.1:$ADMIN" }
allow: [admin-without-token]
ledger: $LEDGER
limits: { replay_cache: $CACHE }
upstreams:
  api: { endpoints: ["http://127.0.0.1:$API"], keyed_connections: reuse, idle_timeout: 1h }
routes:
  - name: keyed
    match: { path_prefix: /v1/charges }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      in_progress: { wait: 10s }
      circuit_breaker: $BREAKER
      $SETTINGS
  - name: plain
    match: { path_prefix: / }
    upstream: api
log: { level: warn }
