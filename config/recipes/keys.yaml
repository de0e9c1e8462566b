# Calls to your API, from clients that repeat an Idempotency-Key in each retry.
upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Each POST and PATCH needs an Idempotency-Key. A retry gets the response of the first request.
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: api
    idempotency:
      scope: [X-Api-Key] # each caller has keys of its own
      namespace: charges # stays the same if you rename the route
      fingerprint: { body: json } # a retry may reorder its JSON; remove this if you add `unknown_outcome.retry`
      responses: { "428": release } # the client may repeat its key with the approval that the API asks for
      references: { order: /order_id, amount: /amount, caller: scope } # shows operators which payment a key is
      store_key: true # shows operators the key of a payment that needs a decision
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
