allow: [ledger-embedded] # no warning that this ledger is for one gateway
listen:
  address: 127.0.0.1:8080
  trusted_proxies: [127.0.0.1, "::1"]
admin:
  address: 127.0.0.1:9090 # metrics and health checks, for operators only
ledger:
  kind: embedded
  embedded:
    path: /var/lib/oncegate/oncegate.redb
upstreams:
  api:
    endpoints: [http://127.0.0.1:9000]
    forwarded_headers: keep # the API gets these headers as the proxy sent them
    request_timeout: 80s # a slower call leaves its key unknown
drain_timeout: 90s # lets the slowest call finish; keep it 10s below the unit's TimeoutStopSec
routes:
  - name: payments
    match: { path_prefix: /v1/payments }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      namespace: payments
      circuit_breaker: true
      fingerprint: { body: json } # a retry may reorder its JSON; remove this if you add `unknown_outcome.retry`
      store_key: true # shows operators the key of a payment that needs a decision
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
