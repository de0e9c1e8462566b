# One protected and one plain route to the upstream, with default limits.

listen:
  address: 127.0.0.1:@ONCEGATE@
  tls: @ONCEGATE_TLS@

admin:
  address: 127.0.0.1:@ADMIN@

allow: [admin-without-token]

ledger: @LEDGER@

upstreams:
  trivial:
    endpoints: ["http://127.0.0.1:@UPSTREAM@"]
    keyed_connections: reuse # as nginx and haproxy do here; the default is `fresh`

routes:
  - name: keyed
    match: { path_prefix: /v1/charges }
    upstream: trivial
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      in_progress: { wait: 10s }
      circuit_breaker: false # nginx and haproxy have none; the default is true
      # @RULES@
  - name: plain
    match: { path_prefix: / }
    upstream: trivial

# nginx and haproxy write no access log either.
log: { level: warn }
