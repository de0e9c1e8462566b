# Runs each Idempotency-Key at most once. After a change, run `oncegate check --config FILE`.

allow: [ledger-embedded] # no warning that this ledger is for one gateway

listen:
  address: 127.0.0.1:8080 # for clients; 0.0.0.0 lets other machines connect
  # A proxy or tunnel on this machine must overwrite Forwarded, X-Forwarded-* and X-Real-Ip, or clients can forge them.
  trusted_proxies: ["127.0.0.1", "::1"]
admin: { address: 127.0.0.1:9090, token: "${file:private/admin-token}" } # metrics, health checks and `oncegate keys`

ledger:
  kind: embedded # keys and responses are in a file; several gateways need a shared store
  embedded: { path: /srv/oncegate/oncegate.redb }

# Back this secret up: without it, the stored keys are lost.
key_secret: "${file:private/key-secret}" # keeps others from guessing keys and receipts

upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep, health: { path: /up } }

routes:
  # Each POST and PATCH needs an Idempotency-Key. A retry gets the response of the first request.
  - name: protected
    match: { path_prefix: / }
    upstream: api
    idempotency:
      verifier: callers # checks each request, even before a replay
      scope: ["claim:sub"] # each caller has keys of its own
      namespace: protected # stays the same if you rename the route
      fingerprint: { body: json } # a retry may reorder its JSON; remove this if you add `unknown_outcome.retry`
      store_key: true # shows operators the key of a payment that needs a decision
      # Each server of the API must have the middleware. If your handlers call a provider, keep
      # `within` below the time for which it remembers a key. Stripe does for a day.
      receipts: { within: 23h, attempts: 5 }

verifiers:
  callers: # keep this name: it is a part of the stored keys
    jwt:
      issuer: "https://id.test"
      audience: "a"
