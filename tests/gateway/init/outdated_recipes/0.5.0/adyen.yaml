allow: [scope-authorization]
upstreams:
  adyen:
    endpoints: ["https://checkout-test.adyen.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: adyen
    match:
      methods: [POST]
      path:
        - /{version}/payments
        - /{version}/payments/details
        - /{version}/payments/{id}/{action}
        - /{version}/cancels
        - /{version}/donations
        - /checkout/{version}/payments
        - /checkout/{version}/payments/details
        - /checkout/{version}/payments/{id}/{action}
        - /checkout/{version}/cancels
        - /checkout/{version}/donations
    upstream: adyen
    idempotency:
      namespace: adyen
      store_key: always
      references: { order: /reference, amount: /amount/value }
      scope: ["optional:X-Api-Key", "optional:Authorization"]
      key: { max_length: 64 }
      retention: { completed: 7d }
      unknown_outcome: { retry: { within: 6d } }
      responses: { "503": unknown }
      response_rules:
        - { header: { Transient-Error: "true" }, then: unknown }
  - { name: rest, match: { path_prefix: / }, upstream: adyen }
