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

routes:
  - name: keyed
    match: { path_prefix: /v1/charges }
    upstream: trivial
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      in_progress: { wait: 10s }
      # @RULES@
  - name: plain
    match: { path_prefix: / }
    upstream: trivial

# nginx and haproxy write no access log either.
log: { level: warn }
