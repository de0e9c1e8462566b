# Calls to Adyen's Checkout API. Pass an idempotency key with each payment, or it gets 400.
allow: [scope-authorization/adyen]
upstreams:
  adyen:
    # For live payments, name PREFIX-checkout-live.adyenpayments.com. Regions don't share their keys.
    endpoints: ["https://checkout-test.adyen.com"]
    host_header: endpoint
    forwarded_headers: false
routes:
  - name: adyen
    match:
      methods: [POST]
      path:
        # {action} covers captures, refunds, cancels, reversals and updates of the amount.
        - /{version}/payments
        - /{version}/payments/details
        - /{version}/payments/{id}/{action}
        - /{version}/cancels
        - /{version}/donations
        # The live paths begin with /checkout.
        - /checkout/{version}/payments
        - /checkout/{version}/payments/details
        - /checkout/{version}/payments/{id}/{action}
        - /checkout/{version}/cancels
        - /checkout/{version}/donations
    upstream: adyen
    idempotency:
      namespace: adyen
      store_key: always
      references: { order: /reference, amount: /amount/value, caller: scope }
      # A retry must send the same credential: the API key, or basic authentication.
      scope: ["optional:X-Api-Key", "optional:Authorization"]
      key: { max_length: 64 }
      retention: { completed: 7d }
      # Adyen keeps a key for 7 days, so it is safe to send a request again in that time.
      unknown_outcome: { retry: { within: 6d } }
      responses: { "503": unknown }
      response_rules:
        - { header: { Transient-Error: "true" }, then: unknown }
  - { name: rest, match: { path_prefix: / }, upstream: adyen }
