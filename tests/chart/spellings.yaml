# The default values, in other spellings.
x-route: &route
  upstream: payments
config:
  x-rules: &rules
    scope: X-Api-Key
    required: "TRUE"
    max_request_body: 1Mi
  x-unused: ${UNSET}
  listen:
    address: :8080
  admin:
    address: :9090
  ledger:
    zookeeper:
      servers: zk-0.zk-hs:2181,zk-1.zk-hs:2181,zk-2.zk-hs:2181/
      auth: { scheme: digest, credentials: "${ZK_AUTH}" }
  upstreams:
    payments: { endpoints: http://payments }
  routes:
    - <<: *route
      name: charges
      match: { path_prefix: /v1/charges }
      idempotency: { <<: *rules, namespace: charges }
    - <<: *route
      name: everything-else
      match: { path_prefix: / }
  drain_delay: 4s1000ms
  drain_timeout: 0.5m60s
