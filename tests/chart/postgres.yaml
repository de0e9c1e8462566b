# Three gateways, with their keys in PostgreSQL. The first one creates the ledger.
replicas: 3
initLedger: true
config:
  ledger:
    kind: postgres
    zookeeper: null
    postgres: { url: "${DATABASE_URL}", tls: {} }
secretEnvironment:
  ZK_AUTH: null
  DATABASE_URL: { secret: oncegate, key: database-url }
