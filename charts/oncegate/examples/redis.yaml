# Two gateways, with their keys in Redis or Valkey.
# The Secret `oncegate` needs the keys admin-token, key-secret, answers-1 and redis-password.
# Pods wait until the ledger exists. The chart's README shows how to create it once.
image:
  repository: registry.example.com/oncegate
secretFiles:
  - { secret: oncegate, path: /etc/oncegate/secrets }
config:
  admin:
    token: ${file:secrets/admin-token}
  key_secret: ${file:secrets/key-secret}
  answer_secrets: ["${file:secrets/answers-1}"]
  ledger:
    kind: redis
    redis:
      hosts: [redis:6379]
      password: ${file:secrets/redis-password}
      tls: {}
      # If a pod dies around a failover, `verify` refuses payments until an operator decides.
      # Write `trust` and `min_replicas: 1` if all routes have receipts.
      after_restart: verify
  upstreams:
    api:
      endpoints: [http://api:8080]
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
