# An API that responds with 402 and a price, and then gets the same key with a proof of payment.
allow: [responses-release]
upstreams:
  api:
    endpoints: ["https://api.example"]
routes:
  - name: paid
    match: { path_prefix: / }
    upstream: api
    idempotency:
      namespace: paid
      store_key: true
      # Keep the proof out of the scope and the fingerprint, so that a retry with a newly signed
      # proof gets the stored response.
      scope: [X-Api-Key]
      fingerprint: { headers: [] } # the proof can be in `Authorization`
      # A 402 can also follow a settlement that has timed out, so only the challenge frees the key.
      response_rules:
        - { status: 402, body: { /type: "https://paymentauth.org/problems/payment-required" }, then: release }
        - { status: 402, header: { Nothing-Paid: "true" }, then: release }
