# Three ZooKeeper servers, two gateways and the demo's payment API. See README.md.
name: oncegate

x-zookeeper: &zookeeper
  image: zookeeper:3.9
  restart: unless-stopped

x-ensemble: &ensemble
  ZOO_SERVERS: server.1=zk1:2888:3888;2181 server.2=zk2:2888:3888;2181 server.3=zk3:2888:3888;2181
  ZOO_TICK_TIME: 2000
  ZOO_SYNC_LIMIT: 5
  # With the image's defaults, a large ledger can make elections repeat without end.
  ZOO_INIT_LIMIT: 60
  # Without the last two, a new leader that is a moment late stops all writes for two minutes.
  ZOO_CFG_EXTRA: >-
    txnLogSizeLimitInKb=262144
    leader.maxTimeToWaitForEpoch=2000
    leaderConnectDelayDuringRetryMs=1000
  # Without it, the old snapshots and logs fill the disk.
  ZOO_AUTOPURGE_PURGEINTERVAL: 1
  # Lets `oncegate doctor` check the settings, the disk and the heap.
  ZOO_4LW_COMMANDS_WHITELIST: srvr,conf,envi,mntr
  ZK_SERVER_HEAP: 1000

x-oncegate: &oncegate
  build: ../..
  read_only: true
  restart: unless-stopped

x-gateway: &gateway
  <<: *oncegate
  depends_on: [zk1, zk2, zk3, api]
  environment:
    ONCEGATE_ADMIN_TOKEN: ${ONCEGATE_ADMIN_TOKEN:?set it to a random text, as README.md shows}
    ZK_AUTH: ${ZK_AUTH:?set it to USER:PASSWORD, as README.md shows}
  # The folder, because a mount of the file alone keeps the old one after an editor replaces it.
  volumes: ["./config:/etc/oncegate:ro"]
  # Long enough to finish the payments in flight. The default timeouts need 100 seconds.
  stop_grace_period: 120s

services:
  zk1:
    <<: *zookeeper
    environment: { <<: *ensemble, ZOO_MY_ID: 1 }
    volumes: ["zk1-data:/data", "zk1-log:/datalog"]
  zk2:
    <<: *zookeeper
    environment: { <<: *ensemble, ZOO_MY_ID: 2 }
    volumes: ["zk2-data:/data", "zk2-log:/datalog"]
  zk3:
    <<: *zookeeper
    environment: { <<: *ensemble, ZOO_MY_ID: 3 }
    volumes: ["zk3-data:/data", "zk3-log:/datalog"]

  # The demo also starts a gateway of its own, which stays unused inside this container.
  api:
    <<: *oncegate
    command: [demo, --api, "0.0.0.0:9000"]
    ports: ["127.0.0.1:9000:9000"]

  gateway1:
    <<: *gateway
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9091:9090"]
  gateway2:
    <<: *gateway
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:9092:9090"]

volumes:
  zk1-data:
  zk1-log:
  zk2-data:
  zk2-log:
  zk3-data:
  zk3-log:
