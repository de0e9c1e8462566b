# All features of the chart, except the embedded ledger.
image:
  repository: registry.example.com/oncegate
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
imagePullSecrets: [{ name: registry }]
config:
  listen:
    address: "[::]:8443"
    trusted_proxies: [10.0.0.0/8]
  admin:
    address: "[::]:9191"
  gateway_id: ${HOSTNAME}
  ledger:
    timeout: 1500ms
    zookeeper:
      servers: [zookeeper:2181]
      root: /payments/dedup
      auth:
        - { scheme: digest, credentials: "gateway:${ZK_PASSWORD}" }
        - { scheme: digest, credentials: "${ZK_AUTH}" }
    records:
      # A proxy beside the gateway encrypts the connection.
      postgres: { hosts: ["127.0.0.1:5432"], password: "${PG_PASSWORD}" }
  # Helm uses floating-point numbers. This must not become 1e+06.
  limits: { max_in_flight: 1000000, max_in_flight_per_scope: 200 }
  key_secret: ${ONCEGATE_KEY_SECRET}
  upstreams:
    payments: null
    orders:
      endpoints: ["http://${ORDERS:-orders}:9000", "http://orders-2:9000"]
      request_timeout: 2m
  routes:
    - name: orders
      match: { host: api.example.com, path_prefix: /orders, methods: [POST, PATCH] }
      upstream: orders
      idempotency:
        scope: [X-Api-Key]
        namespace: orders
        drop_headers: [X-Literal]
        responses: { "404": release, 5xx: store }
  drain_delay: 10s
  drain_timeout: 3m
  log: { level: warn, keys: hashed }
secretEnvironment:
  ONCEGATE_KEY_SECRET: { secret: oncegate, key: key-secret }
  ZK_PASSWORD: { secret: zookeeper, key: password }
  PG_PASSWORD: { secret: postgres, key: password }
secretFiles:
  - { secret: oncegate-tls, path: /etc/oncegate/tls }
  - { secret: api.example.com-tls, path: /etc/oncegate/api }
service:
  type: LoadBalancer
  port: 8080
  annotations: { example.com/internal: "true" }
ingress:
  enabled: true
  className: nginx
  annotations: { example.com/body-size: 1m }
  hosts:
    - { host: api.example.com, paths: [/orders, /] }
  tls:
    - { secretName: api-tls, hosts: [api.example.com] }
autoscaling: { enabled: true, minReplicas: 3, maxReplicas: 9, targetCPU: 60 }
podDisruptionBudget: { maxUnavailable: 25% }
networkPolicy:
  enabled: true
  clients:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress } }
  operators:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
  egress:
    - ports: [{ port: 53, protocol: UDP }]
    - ports: [{ port: 2181 }, { port: 9000 }]
serviceMonitor: { enabled: true, interval: 15s, labels: { release: prometheus } }
prometheusRule: { enabled: true, labels: { release: prometheus } }
dashboard: { enabled: true }
topologySpread: [topology.kubernetes.io/zone]
fullnameOverride: gateway
serviceAccountName: gateway
priorityClassName: high
podAnnotations: { example.com/team: payments }
podLabels: { example.com/tier: edge }
nodeSelector: { kubernetes.io/os: linux }
tolerations: [{ key: edge, operator: Exists }]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions: [{ key: disk, operator: In, values: [ssd] }]
