# Keys from the path or the content, limits for resends, and the modes that switch protection off.
config:
  key_secret: ${KEY_SECRET}
  answer_secrets: ["${ANSWER_SECRET}"]
  allow: [mode-bypass, mode-retire, scope-forgeable]
  routes:
    - name: carts
      match: { path: "/carts/{cart}/complete" }
      upstream: payments
      idempotency:
        scope: [X-Account-Id]
        namespace: carts
        key: { from: "path:cart", client_key: ignore }
        previous_key: header
        forward_key: replace
        unknown_outcome: { retry: { within: 23h } }
    - name: checkout
      match: { path: /checkout }
      upstream: payments
      errors: html
      idempotency:
        scope: ["cookie:sessionid"]
        namespace: checkout
        keyless: { window: 30s, other_headers: compare }
        fingerprint: { body: form }
        replay_cookies: true
    - name: refunds
      match: { path: /refunds }
      upstream: payments
      idempotency: { scope: [X-Api-Key], namespace: refunds, mode: retire }
    - name: payouts
      match: { path: /payouts }
      upstream: payments
      idempotency:
        scope: [X-Api-Key]
        namespace: payouts
        mode: bypass
        receipts: { within: 23h, attempts: 5 }
secretEnvironment:
  KEY_SECRET: { secret: oncegate, key: key-secret }
  ANSWER_SECRET: { secret: oncegate, key: answer-secret }
