# One gateway in front of a payment API, with the reason for each choice. To adapt it, begin with
# `endpoints`, `host` and `scope`.

listen:
  address: 0.0.0.0:8080
  # In this example, a load balancer speaks HTTPS with the clients. If you have none, let the gateway
  # do it: remove the comment signs here, and delete `trusted_proxies`.
  # tls:
  #   certificate: /etc/oncegate/tls/tls.crt
  #   private_key: /etc/oncegate/tls/tls.key
  # The load balancer's network. The gateway trusts X-Forwarded-For only from there.
  trusted_proxies: [10.0.0.0/8]
  header_timeout: 10s
  body_timeout: 30s
  max_connections: 10000

admin:
  # Prometheus reaches loopback through a sidecar. Any other address should have TLS: see
  # docs/operations/console-and-roles.md.
  address: 127.0.0.1:9090
  token: ${ONCEGATE_ADMIN_TOKEN} # make one with `openssl rand -hex 32`

# Names this gateway in records and logs. In Kubernetes, HOSTNAME is the name of the pod.
gateway_id: ${HOSTNAME:-gateway}

ledger:
  kind: embedded
  # Set this to the id that `oncegate ledger init` prints. Then no gateway starts with another
  # ledger, where retries would run again.
  # id: 6f1c2a9e-4b7d-4e0a-9c35-d81f0b62a7e4
  # If the ledger fails, a request waits this long for it. Then the gateway refuses the request.
  timeout: 5s
  embedded:
    path: ${ONCEGATE_DATA:-/var/lib/oncegate}/oncegate.redb
    # Writes each response to disk before the client gets it.
    durability: fsync

# Without these, anyone with the ledger or a backup can read stored responses and guess keys.
# docs/operations/security-and-privacy.md lists what else to set. For a ledger that has keys, follow docs/stores/encrypt-and-erase.md and
# docs/operations/change-a-scope-or-secret.md.
# answer_secrets: ["${file:private/answers-1}"]
# key_secret: ${file:private/key-secret}

limits:
  max_in_flight: 2000
  # A fixed limit for each caller. Without this line, a caller can borrow spare capacity.
  max_in_flight_per_scope: 200
  max_waiters_per_key: 100
  buffered_bodies: 256MiB
  replay_cache: 64MiB

upstreams:
  payments:
    # If the name has several addresses, the gateway uses all of them.
    endpoints: ["https://payments.example.com"]
    # Use `ca` if a private authority signed the servers' certificates. Use the other two if the
    # servers ask the gateway for a certificate.
    # tls:
    #   ca: /etc/oncegate/tls/upstream-ca.crt
    #   certificate: /etc/oncegate/tls/client.crt
    #   private_key: /etc/oncegate/tls/client.key
    # Payments go only to servers that respond to this path with 200. If your API has no such path,
    # delete the line. Otherwise all payments are refused.
    health: { path: /healthz, interval: 5s, timeout: 2s }
    balance: least_requests
    connect_timeout: 2s
    # Longer than the slowest card network needs. A key is locked for at most this time.
    request_timeout: 60s
  reports:
    endpoints: ["http://10.0.1.5:9100"]
    # A report may stream for hours. Only a pause of 5 minutes ends it.
    stream_timeout: 5m

routes:
  - name: charges
    match:
      # The name that clients use for this gateway. Requests for any other name get 404.
      host: api.example.com
      path_prefix: /v1/charges
      methods: [POST, PATCH]
    upstream: payments
    idempotency:
      # The header that identifies the caller. Don't use `Authorization` if its tokens are
      # refreshed: a retry with a new token would run again. Those need a verifier (docs/guide/keys-and-callers.md).
      scope: [X-Api-Key]
      namespace: charges
      store_key: true # shows operators the key of a payment that needs a decision
      # Retries may format their JSON differently. The mobile app also changes `sent_at` each time.
      fingerprint: { body: json, ignore: [/meta/sent_at] }
      in_progress: { wait: 20s }
      # If a response is lost, a person decides whether the payment runs again. With a `probe`, the
      # gateway first asks the API what happened: see docs/guide/lost-responses.md.
      unknown_outcome: reject
      retention: { completed: 24h, unknown: never }
      max_request_body: 256KiB
      max_stored_body: 64KiB
      # This API returns 404 before it does anything, so a retry may run.
      responses: { "404": release }

  - name: webhooks
    match:
      host: api.example.com
      path_prefix: /v1/webhook_endpoints
    upstream: payments
    idempotency:
      # Older clients don't send a key yet. Their requests are forwarded without protection.
      required: false
      scope: [X-Api-Key]
      namespace: webhooks
      store_key: true
      key: { max_length: 64, format: uuid }
      # Creating a webhook twice does no harm, so a retry may run again if the response was lost.
      # `oncegate check` warns about this, because it would be wrong for payments.
      unknown_outcome: { retry: { attempts: 3 } }
      retention: { completed: 1h, unknown: 1d }

  - name: reports
    match: { host: api.example.com, path_prefix: /v1/reports }
    upstream: reports

  # The same host as above. Otherwise a client could avoid the protection by using another host name.
  - name: everything-else
    match: { host: api.example.com, path_prefix: / }
    upstream: payments

# After SIGTERM the gateway accepts requests for this long. The load balancer checks it every 5 s,
# and must notice before the gateway refuses connections.
drain_delay: 10s

# Many people can read these logs, and keys can contain order numbers.
log: { format: json, level: info, keys: hashed }
