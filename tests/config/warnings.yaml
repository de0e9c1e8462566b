drain_timeout: 30s
listen:
  address: 127.0.0.1:8080
  proxy_headers: [X-User]
admin:
  address: 127.0.0.1:9090
  token: s3cr3t
key_secret: s3cr3t
ledger:
  kind: embedded
  embedded: { durability: memory }
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
    request_timeout: 11m
    idle_timeout: 5s
    keyed_connections: reuse
  spare:
    endpoints: [http://127.0.0.1:9001]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      in_progress: { wait: 81s }
      responses: { "408": release, 4xx: release, 5xx: release, "503": release }
  - name: refunds
    match: { path_prefix: /v1/charges/refunds, methods: [POST] }
    upstream: payments
    idempotency: { scope: none, namespace: charges }
    unprotected: allowed
