# The configuration of the service `oncegate`. Adapt `endpoints`, the path of the protected route and
# `scope`, then run:
#
#   oncegate check --config /etc/oncegate/oncegate.yaml
#   systemd-run --pipe -p User=oncegate -p DynamicUser=yes -p StateDirectory=oncegate -p WorkingDirectory=/var/lib/oncegate \
#     -p EnvironmentFile=-/etc/oncegate/secrets oncegate ledger init --config /etc/oncegate/oncegate.yaml
#   systemctl enable --now oncegate
#
# The second command creates the ledger. Run it only before the very first start.
#
# The manual begins at /usr/share/doc/oncegate/docs/README.md. It describes all settings, and
# lists those that you need in production.

allow: [ledger-embedded] # no warning that this ledger is for one gateway

listen:
  # For other machines, write 0.0.0.0:8080.
  address: 127.0.0.1:8080
  # A proxy or tunnel on this machine must overwrite Forwarded, X-Forwarded-* and X-Real-Ip.
  trusted_proxies: [127.0.0.1, "::1"]

admin:
  address: 127.0.0.1:9090 # metrics and health checks, for operators only
  token: ${file:private/admin-token} # the Debian package creates this file

ledger:
  # Stores keys and responses in a local file. Only one gateway can use it.
  kind: embedded
  # Set this to the id that `oncegate ledger init` prints. Then no gateway starts with another
  # ledger, where retries would run again.
  # id: 6f1c2a9e-4b7d-4e0a-9c35-d81f0b62a7e4
  embedded:
    path: /var/lib/oncegate/oncegate.redb

upstreams:
  api:
    endpoints: [http://127.0.0.1:9000]
    forwarded_headers: keep # the API gets these headers as the proxy sent them

routes:
  # POST and PATCH requests to this path need an Idempotency-Key. Each key runs at most once.
  - name: payments
    match: { path_prefix: /v1/payments }
    upstream: api
    idempotency:
      # The header that identifies the caller. Two callers can use the same key.
      scope: [X-Api-Key]
      namespace: payments
      fingerprint: { body: json } # a retry may reorder its JSON; remove this if you add `unknown_outcome.retry`
      # responses: { "428": release } # lets the client repeat its key with the approval that the API asks for
      store_key: true # shows operators the key of a payment that needs a decision

  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
