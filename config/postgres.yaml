# Several gateways in front of a payment API. They share their keys through PostgreSQL.
#
# Create the ledger once, and then start any number of gateways:
#
#   export DATABASE_URL='postgres://oncegate:PASSWORD@db.example.com/oncegate?sslmode=verify-full'
#   export ONCEGATE_ADMIN_TOKEN=$(openssl rand -hex 32)
#   oncegate ledger init --config config/postgres.yaml
#   oncegate serve --config config/postgres.yaml

listen:
  address: ${LISTEN:-127.0.0.1:8080}

admin:
  address: ${ADMIN:-127.0.0.1:9090}
  token: ${ONCEGATE_ADMIN_TOKEN}

ledger:
  kind: postgres
  # Set this to the id that `oncegate ledger init` prints. Then no gateway starts with an empty or
  # wrong ledger, where retries would run again.
  # id: 6f1c2a9e-4b7d-4e0a-9c35-d81f0b62a7e4
  postgres:
    # The URL contains the password, so keep it out of this file. With ${file:private/database-url},
    # a reload applies a new password.
    url: ${DATABASE_URL:-postgres://oncegate@localhost:5432/oncegate}
    # If a private CA has signed the server's certificate:
    # tls: { ca: /etc/oncegate/postgres/ca.crt }
    # When a gateway dies, its keys stay in progress for this long. A longer timeout survives longer
    # pauses and failovers.
    session_timeout: 12s

# Without these, anyone with the ledger or a backup can read stored responses and guess keys.
# docs/operations/security-and-privacy.md lists what else to set. For a ledger that has keys, follow docs/stores/encrypt-and-erase.md and
# docs/operations/change-a-scope-or-secret.md.
# answer_secrets: ["${file:private/answers-1}"]
# key_secret: ${file:private/key-secret}

upstreams:
  payments:
    endpoints: ["${UPSTREAM:-http://127.0.0.1:9000}"]

routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # shows operators the key of a payment that needs a decision
      # This ledger can store responses of up to 512KiB.
      max_stored_body: 64KiB

  - name: everything-else
    match: { path_prefix: / }
    upstream: payments
