# Shadow mode: protects nothing, and counts duplicates for `oncegate report`.
upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Each request is forwarded, even a duplicate. See docs/operations/shadow-mode.md.
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: api
    idempotency:
      mode: watch
      scope: [X-Api-Key] # each caller has keys of its own
      namespace: charges # stays the same if you rename the route
      references: { order: /order_id, amount: /amount, caller: scope } # shows operators which payment a key is
      store_key: true # shows operators the key of a payment that needs a decision
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
