# For trying several gateways on one machine: `tests/ensemble.sh start` starts the ZooKeeper
# servers. Run `oncegate ledger init --config FILE` before the first gateway starts.

# In production, write `admin.token` instead.
allow: [admin-without-token]

listen:
  address: ${LISTEN:-127.0.0.1:8080}

admin:
  address: ${ADMIN:-127.0.0.1:9090}

ledger:
  kind: zookeeper
  zookeeper:
    servers: [127.0.0.1:22181, 127.0.0.1:22182, 127.0.0.1:22183]
    session_timeout: 10s
    # These servers use a short tickTime, so that they recover from failures sooner.
    tick_time: 500ms
    # The smallest server's heap, less what its other users need. Without it, the keys can fill the heap.
    # heap: 128MiB

upstreams:
  payments:
    endpoints: ["${UPSTREAM:-http://127.0.0.1:9000}"]

routes:
  - name: charges
    match: { path_prefix: /v1/charges }
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # shows operators the key of a payment that needs a decision
      in_progress: { wait: 20s }
