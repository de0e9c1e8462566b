# Runs each event until it succeeds. After a change, run `oncegate check --config FILE`.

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
key_secret: "${file:private/key-secret}" # keeps others from guessing keys

upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Each POST and PATCH needs a signature. After a 2xx, the event no longer reaches the handler.
  - name: hmac
    match: { path_prefix: /events }
    upstream: api
    idempotency:
      verifier: hmac
      key: { from: /event_id } # where your sender puts the event's id; or `header: NAME`
      namespace: hmac # stays the same if you rename the route
      store_key: always # lets operators find a payment, also a completed one
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api

verifiers:
  hmac: # keep this name: it is a part of the stored keys
    webhook:
      sender: hmac
      secrets: ["${WEBHOOK_SECRET}"] # to rotate, list the old and the new one
      signature: { header: X-Signature, encoding: hex } # as your sender writes it; also takes `prefix`
