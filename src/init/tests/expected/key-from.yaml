# Runs each Idempotency-Key at most once. After a change, run `oncegate check --config FILE`.

allow: [ledger-trust] # no warning about `after_restart`

listen:
  address: "${LISTEN:-127.0.0.1:8080}" # for clients; 0.0.0.0 lets other machines connect
  # A proxy or tunnel on this machine must overwrite Forwarded, X-Forwarded-* and X-Real-Ip, or clients can forge them.
  trusted_proxies: ["127.0.0.1", "::1"]
admin: { address: "${ADMIN:-127.0.0.1:9090}" } # metrics, health checks and `oncegate keys`

ledger:
  kind: postgres
  # With the id that `oncegate ledger init` prints, no gateway starts on an empty or wrong ledger.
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
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep, request_timeout: 80s }
drain_timeout: 90s # lets the slowest call finish; docs/operations/reloads-and-restarts.md has the stop timeout for it

routes:
  # Pays each order once for each caller, so the scope must be an account. See docs/use-cases/pay-each-order-once.md.
  - name: pay
    match: { path: "/carts/{cart}/pay" }
    upstream: api
    idempotency:
      scope: [X-Id] # each caller has keys of its own
      namespace: pay # stays the same if you rename the route
      # While the API fails, new keys are refused and stay free. With only one caller, a bad batch can block everybody.
      circuit_breaker: true
      key: { from: "path:cart", client_key: ignore }
      # Another card may follow a decline. Any other response is final for its order.
      responses: { "402": release }
      retention: { completed: 90d, unknown: never } # after that, an order can be paid again
      store_key: true # shows operators the key of a payment that needs a decision
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
