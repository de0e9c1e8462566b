listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
ledger:
  kind: embedded
  embedded: { path: ./oncegate.redb }
upstreams:
  payments:
    endpoints: [http://127.0.0.1:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      forward_key: strip
      probe:
        request: POST /v1/charges?key={key}
        headers: { "Bad@Name": a, Host: b }
        list: data
        created: /created
        answers: [{ when: {}, status: 201 }, { when: { status: ok }, status: 201 }, { when: { /status: ok }, status: 204 }]
  - name: refunds
    match: { path_prefix: /v1/refunds, host: api.example.com }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      probe:
        request: GET /v1/refunds?key={key}
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
  - name: transfers
    match: { path_prefix: /v1/transfers, host: api.example.com }
    upstream: payments
    idempotency:
      scope: [X-Api-Key, X-Tenant]
      probe:
        request: GET /v1/transfers/{key}
        caller: /account
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
  - name: payouts
    match: { path_prefix: /v1/payouts, host: api.example.com }
    upstream: payments
    idempotency:
      scope: none
      probe:
        request: GET /v1/payouts
        headers: { X-Other: "{scope.X-Other}" }
        created: /created
        answers: [{ when: { /status: ok }, status: 201 }]
