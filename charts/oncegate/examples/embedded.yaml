# One gateway, with its keys on a volume.
# The Secret `oncegate` needs the keys admin-token, key-secret and answers-1.
# Pods don't start without a ledger. The chart's README shows how to create it once.
image:
  repository: registry.example.com/oncegate
replicas: 1
persistence: { enabled: true, size: 8Gi }
secretFiles:
  - { secret: oncegate, path: /etc/oncegate/secrets }
config:
  admin:
    token: ${file:secrets/admin-token}
  key_secret: ${file:secrets/key-secret}
  answer_secrets: ["${file:secrets/answers-1}"]
  ledger:
    kind: embedded
    embedded:
      path: /var/lib/oncegate/oncegate.redb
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
