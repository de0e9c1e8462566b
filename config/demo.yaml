# For a first try on one machine: a gateway on port 8080 in front of a payment API on port 9000.
# `oncegate check --config FILE` explains mistakes in a configuration file.

# In production, write `admin.token` and a `key_secret` instead.
allow: [admin-without-token, receipts-guessable]

listen:
  address: 127.0.0.1:8080

admin:
  address: 127.0.0.1:9090 # metrics and health checks, for operators only

ledger:
  # Stores keys and responses in a local file. They survive restarts and crashes. Only one gateway
  # can use the file.
  kind: embedded
  embedded:
    path: ./oncegate.redb

upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
    # If a payment takes longer, the client gets 504, and the outcome of its key is unknown.
    request_timeout: 30s

routes:
  # POST and PATCH requests to /v1/charges need an Idempotency-Key. Each key runs at most once.
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      # The header that identifies the caller. Two callers can use the same key. Write `none` if
      # there is only one caller.
      scope: [X-Api-Key]
      # Show operators the key and the path of each request, until the key expires.
      store_key: always
      # They can search for a payment by these values.
      references: { order: /order, amount: /amount, currency: /currency }
      # Routes with the same namespace share their keys.
      namespace: charges
      # A retry waits this long if the first request is still running.
      in_progress: { wait: 10s }
      # How long responses are replayed, and how long an unknown outcome is remembered.
      retention: { completed: 24h, unknown: never }

  # The API can look up payments by their key. If a connection breaks, the gateway asks what happened,
  # and the retry gets the payment.
  - name: payments
    match: { path_prefix: /v1/payments }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: payments
      store_key: always
      references: { order: /order, amount: /amount, currency: /currency }
      in_progress: { wait: 10s }
      probe:
        request: GET /v1/payments?idempotency_key={key}
        host: localhost
        list: /data
        # The key of a payment, whose it is, and when it was made.
        key: /idempotency_key
        caller: /account
        created: /created
        answers:
          - { when: { /status: succeeded }, status: 201 }

  # The API stores a receipt in the transaction of each transfer. So the gateway can send a request
  # again after a crash, and each transfer runs exactly once.
  - name: transfers
    match: { path_prefix: /v1/transfers }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: transfers
      store_key: always
      references: { order: /order, amount: /amount, currency: /currency }
      receipts: true

  # A browser sends no key. Equal requests of one session within 30 seconds run once, even if the buyer
  # meant to pay twice.
  - name: checkout
    match: { path_prefix: /checkout }
    upstream: payments
    errors: html
    idempotency:
      scope: ["cookie:sessionid"]
      namespace: checkout
      store_key: always
      references: { order: /order, amount: /amount, currency: /currency }
      keyless: { window: 30s, other_headers: compare }
      fingerprint: { body: json } # for an HTML form, write `form`

  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: payments

# Behind a load balancer, also set `drain_delay`. The gateway then accepts requests for some time
# after SIGTERM, until the load balancer has noticed.

# For people. Use `json` if a program reads the log.
log: { format: text }
