# Several gateways for more payments than fit into ZooKeeper's memory. They share their keys through
# ZooKeeper, and move the responses to PostgreSQL after a minute. docs/stores/zookeeper-record-store.md explains it.

listen:
  address: 0.0.0.0:8080
  # The load balancer's network. The gateway trusts X-Forwarded-For only from there.
  trusted_proxies: [10.0.0.0/8]

admin:
  # Prometheus reaches loopback through a sidecar. Any other address should have TLS: see
  # docs/operations/console-and-roles.md.
  address: 127.0.0.1:9090
  token: ${ONCEGATE_ADMIN_TOKEN} # make one with `openssl rand -hex 32`

# Names this gateway in records and logs. In Kubernetes, HOSTNAME is the name of the pod.
gateway_id: ${HOSTNAME:-gateway}

ledger:
  kind: zookeeper
  # Set this to the id that `oncegate ledger init` prints. Then no gateway starts with another
  # ledger, where retries would run again.
  # id: 6f1c2a9e-4b7d-4e0a-9c35-d81f0b62a7e4
  # If ZooKeeper fails, a request waits this long for it. Then the gateway refuses the request.
  timeout: 5s
  zookeeper:
    # List all servers, so that any one can fail. Three survive one failure, five survive two.
    servers: [zk1:2181, zk2:2181, zk3:2181]
    # Gateways with the same root share their keys.
    root: /dedup
    # The smallest server's heap, less what its other users need. Without it, the keys can fill the heap.
    # heap: 4GiB
    # When a gateway dies, its keys stay locked for this long. A longer timeout survives longer
    # pauses.
    session_timeout: 12s
    # Must be the same as tickTime in the servers' zoo.cfg.
    tick_time: 2s
    sessions: 2
    # Without credentials, anybody who can reach the servers can read and change stored responses.
    # Prefer `credentials: "${file:private/zookeeper}"`. docs/stores/zookeeper-reference.md also explains logins with
    # SASL, Kerberos and client certificates.
    auth: [{ scheme: digest, credentials: "${ZK_AUTH}" }] # USER:PASSWORD
    # For an encrypted connection, write the servers' secureClientPort into `servers`. `certificate`
    # and `private_key` are only for servers that ask for a client certificate.
    # tls:
    #   ca: /etc/oncegate/zookeeper/ca.crt
    #   certificate: /etc/oncegate/zookeeper/tls.crt
    #   private_key: /etc/oncegate/zookeeper/tls.key
  records:
    postgres:
      # The primary and its standbys, in any order.
      hosts: [pg1:5432, pg2:5432]
      database: oncegate
      user: oncegate
      # With "${file:private/postgres}", a reload applies a new password.
      password: "${PG_PASSWORD:-change-me-please}"
      # Without `tls`, others on the network can read the stored responses. The authority signs the
      # certificates of the servers.
      # tls:
      #   ca: /etc/oncegate/postgres/ca.crt
    # A response is in ZooKeeper and in PostgreSQL for this long. Must be longer than the standbys
    # lag behind, and longer than a replaced primary still accepts writes.
    overlap: 60s
    # If PostgreSQL accepts no writes, ZooKeeper keeps up to this many responses: about 1.9 GB if
    # each has 2 KB.
    max_waiting: 500000

# Without these, anyone with the ledger or a backup can read stored responses and guess keys.
# docs/operations/security-and-privacy.md lists what else to set. For a ledger that has keys, follow docs/stores/encrypt-and-erase.md and
# docs/operations/change-a-scope-or-secret.md.
# answer_secrets: ["${file:private/answers-1}"]
# key_secret: ${file:private/key-secret}

limits:
  max_in_flight: 2000
  # A fixed limit for each caller. Without this line, a caller can borrow spare capacity.
  max_in_flight_per_scope: 200

upstreams:
  payments:
    endpoints: ["http://10.0.0.7:9000", "http://10.0.0.8:9000"]
    # Longer than the slowest card network needs. A key is locked for at most this time.
    request_timeout: 60s

routes:
  - name: charges
    match:
      host: api.example.com
      path_prefix: /v1/charges
      methods: [POST, PATCH]
    upstream: payments
    idempotency:
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # shows operators the key of a payment that needs a decision
      fingerprint: { body: json, ignore: [/meta/sent_at] }
      in_progress: { wait: 20s }
      # If a response is lost, a person decides whether the payment runs again. With a `probe`, the
      # gateway first asks the API what happened: see docs/guide/lost-responses.md.
      unknown_outcome: reject
      retention: { completed: 24h, unknown: never }
      # With `ledger.records`, up to 16MiB.
      max_stored_body: 64KiB

  # The same host as above. Otherwise a client could avoid the protection by using another host name.
  - name: everything-else
    match: { host: api.example.com, path_prefix: / }
    upstream: payments

# After SIGTERM the gateway accepts requests for this long. The load balancer checks it every 5 s,
# and must notice before the gateway refuses connections.
drain_delay: 10s
