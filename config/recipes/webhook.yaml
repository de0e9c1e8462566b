# A provider's events, here Stripe's: each reaches your handler until it succeeds.
upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Each POST and PATCH needs a signature. After a 2xx, the event no longer reaches the handler.
  - name: stripe
    match: { path_prefix: /webhooks/stripe }
    upstream: api
    idempotency:
      verifier: stripe
      key: { from: [/id, "optional:/api_version"] } # during an upgrade, an event comes in two versions
      retention: { completed: 30d, unknown: 30d } # you can resend an event for this long
      namespace: stripe # stays the same if you rename the route
      references: { order: /data/object/id, amount: /data/object/amount } # shows operators which payment it is
      store_key: always # lets operators find a payment, also a completed one
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api

verifiers:
  stripe: # keep this name: it is a part of the stored keys
    webhook:
      sender: stripe
      secrets: ["${WEBHOOK_SECRET}"] # to rotate, list the old and the new one
