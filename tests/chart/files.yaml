# All secrets in files, an admin port with TLS and operators, and ZooKeeper with SASL.
config:
  admin:
    token: null
    tls: { certificate: /etc/oncegate/admin/tls.crt, private_key: /etc/oncegate/admin/tls.key }
    operators:
      on-call: { token: "${file:secrets/on-call}", role: decider }
      support: { token: "${file:/etc/oncegate/secrets/support}" }
    sso: { verifier: staff, viewer: { groups: support }, decider: { groups: payments } }
  key_secret: ${file:secrets/key-secret}
  answer_secrets: ["${file:secrets/answers-2}", "${file:secrets/answers-1}"]
  ledger:
    zookeeper:
      auth: [{ scheme: sasl, credentials: "${file:secrets/zookeeper-auth}" }]
  verifiers:
    staff:
      jwt:
        issuer: https://id.example.com
        audience: oncegate
        jwks: https://id.example.com/jwks
env:
  OTEL_SERVICE_NAME: payments-gateway
secretEnvironment: { ONCEGATE_ADMIN_TOKEN: null, ZK_AUTH: null }
secretFiles:
  - { secret: oncegate, path: /etc/oncegate/secrets }
  - { secret: oncegate-admin-tls, path: /etc/oncegate/admin }
serviceMonitor:
  enabled: true
  tlsConfig: { ca: { secret: { name: oncegate-admin-tls, key: ca.crt } } }
