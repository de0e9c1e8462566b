# Requests that name an order: each order is paid once, with any key or none.
# Never release a response that can follow a timeout, or a payment that the buyer can still finish (3-D Secure).

allow: [ledger-trust] # no warning about `after_restart`

listen:
  address: "${LISTEN:-127.0.0.1:8080}" # for clients; 0.0.0.0 lets other machines connect
  # A proxy or tunnel on this machine must overwrite Forwarded, X-Forwarded-* and X-Real-Ip, or clients can forge them.
  trusted_proxies: ["127.0.0.1", "::1"]
admin: { address: "${ADMIN:-127.0.0.1:9090}", token: "${file:private/admin-token}" } # metrics, health checks and `oncegate keys`

ledger:
  kind: postgres
  # With the id that `oncegate ledger init` prints, no gateway starts on another ledger.
  # id: ID
  postgres:
    hosts: ["db:5432"]
    # database: oncegate
    # user: oncegate
    # password: "${file:private/ledger-password}"
    # If a gateway dies around a failover, `verify` refuses payments until an operator decides.
    # `trust` continues, which is safe if only a synchronous standby can be promoted.
    after_restart: trust

# All gateways need the same secrets. Back them up: without them, the stored keys are lost.
key_secret: "${file:private/key-secret}" # keeps others from guessing keys
answer_secrets: ["${file:private/answers-1}"] # encrypts stored responses

upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Pays each order once for each caller, so the scope must never change. See docs/use-cases/pay-each-order-once.md.
  - name: pay
    match: { path: "/carts/{cart}/pay", methods: [POST] }
    upstream: api
    idempotency:
      scope: [X-Apikey] # each caller has keys of its own
      namespace: pay # stays the same if you rename the route
      key: { from: "path:cart", client_key: ignore }
      # A decline frees the order, and so does a refusal that comes before your handler runs.
      responses: { "402": release, "405": release, "413": release, "415": release, "419": release, "428": release, "431": release, "503": unknown }
      # So does a response with `Nothing-Paid: true`. Any other response is final for its order.
      response_rules:
        - { status: 408, then: unknown } # the handler may still be running
        - { status: 2xx, header: { Nothing-Paid: "true" }, then: release }
        - { status: 3xx, header: { Nothing-Paid: "true" }, then: release }
        - { status: 4xx, header: { Nothing-Paid: "true" }, then: release }
      retention: { completed: 90d, unknown: never } # after that, an order can be paid again
      references: { order: "path:cart", caller: scope } # shows operators which payment a key is
      store_key: always # lets operators find a payment, also a completed one
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
