# Like oncegate.yaml, but a JWT names the caller.

listen:
  address: 127.0.0.1:@ONCEGATE@

admin:
  address: 127.0.0.1:@ADMIN@

allow: [admin-without-token]

ledger: @LEDGER@

upstreams:
  trivial:
    endpoints: ["http://127.0.0.1:@UPSTREAM@"]
    keyed_connections: reuse # as nginx and haproxy do here; the default is `fresh`

verifiers:
  shops:
    jwt: { issuer: "https://id.test", audience: payments, jwks: "@DIR@/jwks.json" }
    require: { scope: charges }

routes:
  - name: keyed
    match: { path_prefix: /v1/charges }
    upstream: trivial
    idempotency:
      verifier: shops
      scope: ["claim:sub"]
      namespace: charges
      in_progress: { wait: 10s }
      circuit_breaker: false # nginx and haproxy have none; the default is true
  - name: plain
    match: { path_prefix: / }
    upstream: trivial

log: { level: warn }
