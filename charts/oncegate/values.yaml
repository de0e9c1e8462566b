# Gateways in front of one API, which share their keys through an existing ZooKeeper ensemble. These
# defaults need a Secret `oncegate` with the keys `admin-token` and `zookeeper-auth`. README.md
# shows how to create it, and examples/ has a complete values file for each kind of ledger.

# For the `condition` of a parent chart that has this one as a dependency.
# enabled: true

# The number of gateways. If `autoscaling` is enabled, it decides.
replicas: 2

image:
  repository: oncegate
  # The default is the chart's appVersion. Quote a tag like "1.0" or "0123", because YAML reads it
  # as another number.
  tag: ""
  # sha256:…; if it is set, the tag is ignored.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The gateway's configuration file. docs/reference/configuration.md lists all settings. Your maps
# are merged with these, your lists replace them, and `null` removes a value. Don't write secrets
# here: write ${file:PATH} for a file of `secretFiles`, or ${NAME} for a variable of
# `secretEnvironment`.
config:
  listen:
    address: 0.0.0.0:8080
  admin:
    # Not loopback, because Kubernetes and Prometheus reach it from outside the pod. They need no
    # token. Only the paths below /api/ do.
    address: 0.0.0.0:9090
    token: ${ONCEGATE_ADMIN_TOKEN}
    # For `operators`, `sso` and `tls`, see README.md.
  ledger:
    kind: zookeeper
    # Set this to `ledger_id` from the log. Then no gateway starts with another
    # ledger, where retries would run again.
    # id: 6f1c2a9e-4b7d-4e0a-9c35-d81f0b62a7e4
    # Left out with another `kind`.
    zookeeper:
      servers: [zk-0.zk-hs:2181, zk-1.zk-hs:2181, zk-2.zk-hs:2181]
      # Gateways with the same root share their keys.
      root: /dedup
      # The smallest server's heap, less what its other users need.
      # Without it, the keys can fill the heap.
      # heap: 512MiB
      session_timeout: 12s
      # Must be the same as tickTime in the servers' zoo.cfg.
      tick_time: 2s
      auth:
        - scheme: digest
          credentials: ${ZK_AUTH}
    # Moves responses to PostgreSQL after a minute: see docs/stores/zookeeper-record-store.md.
    # records:
    #   postgres: { hosts: [postgres:5432], password: "${file:secrets/postgres}" }
  # Encrypts the stored responses.
  # answer_secrets: ["${file:secrets/answers-1}"]
  upstreams:
    # Left out if no route names it.
    payments:
      endpoints: [http://payments]
  # Keeps a caller the same when its token changes, or checks webhooks: see README.md.
  # verifiers:
  #   shops:
  #     jwt:
  #       issuer: https://id.example.com
  #       audience: payments
  #       jwks: https://id.example.com/jwks
  routes:
    - name: charges
      match: { path_prefix: /v1/charges }
      upstream: payments
      idempotency:
        scope: [X-Api-Key]
        namespace: charges
        # Lets operators see which request an unknown key belongs to.
        # store_key: true
        # So that a lost response needs no person: see README.md.
        # receipts: { within: 23h, attempts: 5 }
        # expect_continue: true
        # references: { order: /order_id, caller: scope }
    - name: everything-else
      match: { path_prefix: / }
      upstream: payments
  # Don't use ${NAME} for these two, because the chart computes the pods' grace period from them.
  # A pod that stops accepts requests for this long, until Kubernetes sends them elsewhere.
  drain_delay: 5s
  # Must be above every request_timeout, which is 80s by default.
  drain_timeout: 90s

# Lets each pod create a missing ledger when it starts (`serve --init`). A wiped store or a lost
# volume looks like a new one, so set this only on the command line of the first install, and then
# upgrade without it.
initLedger: false

# Lets pods start while their ledger waits for an import. Set it only during a move: see README.md.
movingLedger: false

# To change `config.ledger.kind` without a move, write the old kind here. Retries of its keys then
# run again. Remove it after the upgrade.
abandonLedger: ""

# Environment variables that are no secrets, like OTEL_SERVICE_NAME or KRB5_CONFIG.
env: {}

# Environment variables from the keys of existing Secrets. Only new pods see a change.
secretEnvironment:
  # Commands and scripts in a pod read it, even if `config.admin.token` comes from a file.
  ONCEGATE_ADMIN_TOKEN: { secret: oncegate, key: admin-token }
  # Left out if `config` doesn't use it.
  ZK_AUTH: { secret: oncegate, key: zookeeper-auth }

# Secrets and certificates for `config`. Each folder contains the keys of an existing Secret.
# Running pods can read a change. A relative ${file:PATH} starts at /etc/oncegate.
secretFiles: []
#  - { secret: oncegate, path: /etc/oncegate/secrets }
#  - { secret: oncegate-tls, path: /etc/oncegate/tls }

# These four are lists as in a pod's spec. With `restartPolicy: Always`, an init container runs
# beside the gateway, like a database's proxy: see README.md.
initContainers: []
extraVolumes: []
# For the gateway's container.
extraVolumeMounts: []
extraEnv: []

service:
  type: ClusterIP
  port: 80
  annotations: {}

ingress:
  enabled: false
  className: ""
  annotations: {}
  hosts: []
  #  - host: api.example.com
  #    paths: [/]
  tls: []
  #  - { secretName: api-tls, hosts: [api.example.com] }

autoscaling:
  # If you enable it later, Kubernetes first scales the release to one pod, until the autoscaler
  # reacts. So do this while one pod can handle the load.
  enabled: false
  minReplicas: 2
  maxReplicas: 6
  # In percent of the requested CPU.
  targetCPU: 70

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# The volume of an embedded ledger, at /var/lib/oncegate. Its claim stays when you uninstall the
# chart: without the stored keys, retries would run again.
persistence:
  enabled: false
  # The name of an existing claim. By default the chart creates one.
  existingClaim: ""
  size: 8Gi
  # The default is the default class of the cluster.
  storageClassName: ""

networkPolicy:
  enabled: false
  # Who may send requests. Empty means everybody.
  clients: []
  # Who may use the admin port, such as Prometheus. If this is empty, only Kubernetes can.
  operators: []
  # Egress rules for the ledger's servers, the APIs, the verifiers and DNS.
  # Empty means no restriction.
  egress: []

# These two need the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # The labels by which your Prometheus selects monitors.
  labels: {}
  # How Prometheus verifies `config.admin.tls`. `serverName` defaults to that of the admin Service.
  tlsConfig: {}
  #  ca: { secret: { name: oncegate-admin-tls, key: ca.crt } }
prometheusRule:
  enabled: false
  labels: {}
  # The URL of your copy of the folder docs/. Each alert's `runbook_url` links to runbook.md there.
  docsUrl: ""
  # The severity of OncegateKeysUnknown. Write `ticket` if you run the daily routine of
  # docs/guide/settle-an-api-outage.md. An outage still pages.
  keysUnknownSeverity: page

# A ConfigMap that the sidecar of the Grafana chart finds.
dashboard:
  enabled: false
  labels: { grafana_dashboard: "1" }

# Don't limit the CPU: Kubernetes would pause the gateway, and it would lose its locks. The memory
# limit is enough for the default `limits`, with 10,000 payments in flight. With less, one caller
# can borrow less. Many slow clients need more: see docs/operations/gateway-capacity.md.
resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 2Gi }

# With an empty list, Kubernetes spreads the pods over nodes and zones by itself. Any entry switches
# that built-in spreading off. The pods are then spread only over these node labels, if possible.
# List only labels that every node has: nodes that lack one are left out of all spreading.
# If all nodes are in one zone, write [kubernetes.io/hostname]. Otherwise the pods can share one
# node.
topologySpread: []

# On OpenShift, which assigns the ids itself, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

nameOverride: ""
fullnameOverride: ""
serviceAccountName: ""
priorityClassName: ""
# For every object and the pods. They are not part of any selector.
commonLabels: {}
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
