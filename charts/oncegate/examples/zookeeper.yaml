# Two gateways, with their keys in ZooKeeper.
# The Secret `oncegate` needs the keys admin-token, key-secret, answers-1 and zookeeper-auth.
# Pods don't start without a ledger. The chart's README shows how to create it once.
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
    kind: zookeeper
    zookeeper:
      servers: [zk-0.zk-hs:2181, zk-1.zk-hs:2181, zk-2.zk-hs:2181]
      root: /payments
      # The smallest server's heap, less what its other users need.
      # Without it, the keys can fill the heap.
      # heap: 512MiB
      auth: [{ scheme: digest, credentials: "${file:secrets/zookeeper-auth}" }]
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
