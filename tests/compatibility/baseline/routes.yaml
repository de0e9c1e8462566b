# interface.py appends this to each oncegate.yaml. Some metrics and JSON members appear only with a setting.
upstreams:
  api: { endpoints: ["${API}"] }
verifiers:
  signed:
    webhook:
      sender: hmac
      secrets: [the-secret-of-this-webhook]
      signature: { header: X-Signature, encoding: hex }
  unverified: { webhook: { sender: unverified } }
routes:
  - name: raw
    match: { path_prefix: /raw }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      max_stored_body: 256KiB
      responses: { "400": release, "599": store }
      circuit_breaker: true
      references: { order: /ref, caller: scope }
      store_key: always
  - name: unkeyed
    match: { path: /unkeyed }
    upstream: api
    idempotency: { mode: watch, scope: [X-Api-Key] }
  - name: retired
    match: { path: /retired }
    upstream: api
    idempotency: { mode: retire, scope: [X-Api-Key], retention: { unknown: 7d } }
  - name: keyless
    match: { path: /keyless }
    upstream: api
    idempotency:
      scope: ["cookie:sid"]
      fingerprint: { body: form, ignore: ["query:sent_at"], headers: [X-Order] }
      keyless: { window: 1h, unknown: 1d, other_headers: compare }
      replay_cookies: true
  - name: carts
    match: { path: "/carts/{cart}" }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      key: { from: "path:cart", client_key: ignore }
      previous_key: header
      references: { cart: "path:cart", order: /ref, amount: /amount, type: "header:Content-Type" }
  - name: resent
    match: { path: /resent }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      unknown_outcome: { retry: { within: 1h, attempts: 2 } }
  - name: receipts
    match: { path: /receipts }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      receipts: { within: 1h, attempts: 2 }
  - name: probed
    match: { path: /probed }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      probe:
        request: GET /probed?key={key}
        host: api.example.com
        list: /data
        key: /key
        caller: /account
        created: /created
        answers: [{ when: { /status: succeeded }, status: 201 }]
        release_after: 1d
  - name: signed
    match: { path: /signed }
    upstream: api
    idempotency: { verifier: signed, scope: [X-Api-Key], unknown_outcome: reject }
  - name: unverified
    match: { path: /unverified }
    upstream: api
    idempotency: { verifier: unverified, key: { from: /ref }, unknown_outcome: reject }
