listen:
  address: 127.0.0.1:8080
admin:
  address: 127.0.0.1:9090
ledger:
  kind: embedded
  embedded: { path: ./oncegate.redb }
upstreams:
  payments:
    endpoints: ["http://127.0.0.1:9000"]
routes:
  - name: charges
    match:
      path_prefix: /a-prefix/that-is-longer/than-what-a-message/quotes-of-a-value/${TEST_WORD}/*
    upstream: payments
