# Both gateways use this file.
listen:
  address: 0.0.0.0:8080
admin:
  address: 0.0.0.0:9090
  token: ${ONCEGATE_ADMIN_TOKEN}
ledger:
  kind: zookeeper
  zookeeper:
    servers: [zk1:2181, zk2:2181, zk3:2181]
    root: /payments
    auth: [{ scheme: digest, credentials: "${ZK_AUTH}" }]
    tick_time: 2s
    heap: 1000MiB # the same as ZK_SERVER_HEAP in compose.yaml
upstreams:
  api:
    endpoints: [http://api:9000]
routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # lets operators look up an unknown outcome
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
