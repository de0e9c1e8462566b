# Requests that name an order: each order is paid once, with any key or none.
# Never release a response that can follow a timeout, or a payment that the buyer can still finish (3-D Secure).
upstreams:
  api: { endpoints: ["http://127.0.0.1:9000"], forwarded_headers: keep }

routes:
  # Pays each order once for each caller, so the scope must never change. See docs/use-cases/pay-each-order-once.md.
  - name: complete
    match: { path: "/carts/{cart}/complete" }
    upstream: api
    idempotency:
      scope: [X-Api-Key] # each caller has keys of its own
      namespace: complete # stays the same if you rename the route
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
      references: { order: "path:cart", amount: /amount, caller: scope } # shows operators which payment a key is
      store_key: always # lets operators find a payment, also a completed one
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
