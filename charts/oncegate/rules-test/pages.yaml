# One fault gives one page. Run these cases with `promtool test rules pages.yaml`.
#
# Each case counts all pages since its start, also those that have ended. A value lasts a minute, and most
# faults begin in minute 2.

rule_files: [../rules/oncegate.yaml]
evaluation_interval: 30s
# Prometheus runs groups in any order. Here `oncegate` runs last, and in the other files first.
group_eval_order:
  - oncegate-gateways
  - oncegate-requests
  - oncegate-ledger
  - oncegate-zookeeper
  - oncegate-stores
  - oncegate-success
  - oncegate

tests:
  - name: the quorum is lost, one gateway notices each change later, and a key stays unknown
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'zk_ensemble_size{job="gw", instance="a"}', values: "3x40" }
      - { series: 'zk_ensemble_size{job="gw", instance="b"}', values: "3x40" }
      - { series: 'zk_quorum_size{job="gw", instance="a"}', values: "3x1 0x5 3x20" }
      - { series: 'zk_quorum_size{job="gw", instance="b"}', values: "3x2 0x5 3x20" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="lost"}', values: "0x1 1x6 0x20" }
      - { series: 'zk_session_state{job="gw", instance="b", session="0", state="lost"}', values: "0x1 1x6 0x20" }
      - { series: 'zk_session_state{job="gw", instance="a", session="1", state="lost"}', values: "0x1 1x6 0x20" }
      - { series: 'zk_session_state{job="gw", instance="b", session="1", state="lost"}', values: "0x1 1x6 0x20" }
      - { series: 'zk_session_expired_total{job="gw", instance="a", reason="lease"}', values: "0x1 4x25" }
      - { series: 'zk_session_expired_total{job="gw", instance="b", reason="lease"}', values: "0x1 4x25" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="b", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="a"}', values: "0x2 1x25" }
    promql_expr_test:
      - expr: &pages >-
          sum by (alertname, job) (count_over_time(
            (ALERTS{severity="page", alertstate="firing"} unless ALERTS offset 30s)[1h:30s]
          ))
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateQuorumLost", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="OncegateQuorumLost", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="OncegateQuorumLost", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="gw"}', value: 1 }

  - name: one gateway is cut off for long, and then the quorum is lost
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'zk_ensemble_size{job="gw", instance="a"}', values: "3x40" }
      - { series: 'zk_ensemble_size{job="gw", instance="b"}', values: "3x40" }
      - { series: 'zk_quorum_size{job="gw", instance="a"}', values: "3x1 0x20" }
      - { series: 'zk_quorum_size{job="gw", instance="b"}', values: "3x9 0x10" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateQuorumLost", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OncegateQuorumLost", job="gw"}', value: 2 }

  - name: the gateway that the page names recovers, and the other does not
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'zk_ensemble_size{job="gw", instance="a"}', values: "3x40" }
      - { series: 'zk_ensemble_size{job="gw", instance="b"}', values: "3x40" }
      - { series: 'zk_quorum_size{job="gw", instance="a"}', values: "3x1 0x2 3x20" }
      - { series: 'zk_quorum_size{job="gw", instance="b"}', values: "3x2 0x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="OncegateQuorumLost", job="gw"}', value: 2 }

  - name: ZooKeeper refuses all sessions of all gateways
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="lost"}', values: "0x1 1x20" }
      - { series: 'zk_session_state{job="gw", instance="b", session="0", state="lost"}', values: "0x1 1x20" }
      - { series: 'zk_session_state{job="gw", instance="a", session="1", state="lost"}', values: "0x1 1x20" }
      - { series: 'zk_session_state{job="gw", instance="b", session="1", state="lost"}', values: "0x1 1x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="OncegateSessionMissing", job="gw"}', value: 1 }

  - name: PostgreSQL, Redis or etcd is unreachable
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x5 2x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x2 0x5 2x20" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x1 4x25" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="b"}', values: "0x1 4x25" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="b", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x5 360x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }

  - name: refusals go on after the outage
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x2 2x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x1 0x2 2x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateRefuses", job="gw"}', value: 1 }

  - name: one gateway is cut off, and the other is overloaded
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="b", route="pay", outcome="overloaded"}', values: "0x1 60+60x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateRefuses", job="gw"}', value: 1 }

  - name: an outage silences no other installation
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x1 0x20" }
      - { series: 'oncegate_build_info{job="eu", instance="a"}', values: "1x20" }
      - { series: 'oncegate_store_sessions{job="eu", instance="a"}', values: "2x1 0x20" }
      - { series: 'oncegate_build_info{job="us", instance="a"}', values: "1x20" }
      - { series: 'oncegate_requests_total{job="us", instance="a", route="pay", outcome="overloaded"}', values: "0x1 60+60x40" }
      - { series: 'oncegate_keys_unknown{job="us", instance="a"}', values: "0x3 1x20" }
      - { series: 'oncegate_build_info{job="gw", instance="a", namespace="test"}', values: "1x20" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="a", namespace="test"}', values: "0x3 1x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateStoreUnavailable", job="eu"}', value: 1 }
          - { labels: '{alertname="OncegateRefuses", job="us"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="us"}', value: 1 }

  - name: unknown keys page during an outage that does not end
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x40" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x1 0x40" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="a"}', values: "0x1 1x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 33m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="gw"}', value: 1 }

  - name: an outage neither ends nor repeats the page for earlier unknown keys
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x2 0x2 2x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x2 0x2 2x20" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="a"}', values: "1x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="gw"}', value: 1 }

  - name: the ledger comes back empty and stops, until the loss is accepted
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_ledger_stopped{job="gw", instance="a"}', values: "0x31 1x5 0x20" }
      - { series: 'oncegate_ledger_stopped{job="gw", instance="b"}', values: "0x32 1x4 0x20" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="a"}', values: "100x31 200x20" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="b"}', values: "100x31 200x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x31 0x5 2x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x31 0x5 2x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x31 60+60x5 360x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 44m
        exp_samples:
          - { labels: '{alertname="OncegateLedgerLostData", job="gw"}', value: 1 }

  - name: a new gateway opens the empty ledger half a minute before an older one stops it
    interval: 30s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x70" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="a"}', values: "100x70" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="b"}', values: "_x62 200x8" }
      - { series: 'oncegate_ledger_stopped{job="gw", instance="a"}', values: "0x62 1x7" }
      - { series: 'oncegate_ledger_stopped{job="gw", instance="b"}', values: "_x62 0 1x7" }
    promql_expr_test:
      - expr: *pages
        eval_time: 34m
        exp_samples:
          - { labels: '{alertname="OncegateLedgerLostData", job="gw"}', value: 1 }

  - name: etcd fills up until it refuses writes
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_file_size_bytes{job="gw", instance="a"}', values: "95x6 100x20" }
      - { series: 'oncegate_store_file_size_bytes{job="gw", instance="b"}', values: "95x6 100x20" }
      - { series: 'oncegate_store_file_quota_bytes{job="gw", instance="a"}', values: "100x30" }
      - { series: 'oncegate_store_file_quota_bytes{job="gw", instance="b"}', values: "100x30" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x6 0x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x6 0x20" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x6 4x20" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="b"}', values: "0x6 4x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="overloaded"}', values: "0x6 60+60x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 14m
        exp_samples:
          - { labels: '{alertname="OncegateEtcdFileNearlyFull", job="gw"}', value: 1 }

  - name: a warning about etcd hides no outage
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_file_size_bytes{job="gw", instance="a"}', values: "95x30" }
      - { series: 'oncegate_store_file_size_bytes{job="gw", instance="b"}', values: "95x30" }
      - { series: 'oncegate_store_file_quota_bytes{job="gw", instance="a"}', values: "100x30" }
      - { series: 'oncegate_store_file_quota_bytes{job="gw", instance="b"}', values: "100x30" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x6 0x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "2x6 0x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="OncegateEtcdFileNearlyFull", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }

  - name: Redis is full
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="a"}', values: "100x20" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="b"}', values: "100x20" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "100x20" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="b"}', values: "100x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="overloaded"}', values: "0x1 60+60x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateRefuses", job="gw"}', value: 1 }

  - name: the disk of an embedded ledger fills up
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x30" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="a"}', values: "81+2x9 100x20" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "100x30" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="overloaded"}', values: "0x10 60+60x20" }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m, exp_samples: [] }
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - { labels: 'ALERTS{alertname="OncegateStoreNearlyFull", alertstate="firing", job="gw", severity="ticket"}', value: 1 }
      - expr: *pages
        eval_time: 19m
        exp_samples:
          - { labels: '{alertname="OncegateRefuses", job="gw"}', value: 1 }

  - name: the record store takes no writes, until ZooKeeper is full
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_records_waiting{job="gw", instance="a"}', values: "0x1 60 100x4 0x20" }
      - { series: 'oncegate_records_max_waiting{job="gw", instance="a"}', values: "100x30" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="overloaded"}', values: "0x2 60+60x4 300x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OncegateRecordsWait", job="gw"}', value: 1 }

  - name: the record store is unreachable
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_records_waiting{job="gw", instance="a"}', values: "0x1 60x20" }
      - { series: 'oncegate_records_max_waiting{job="gw", instance="a"}', values: "100x30" }
      - { series: 'oncegate_records_looks_total{job="gw", instance="a", result="failed"}', values: "0x1 60+60x40" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="OncegateRecordsWait", job="gw"}', value: 1 }

  - name: the record store has lost responses
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_records_looks_total{job="gw", instance="a", result="behind"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="ledger_unavailable"}', values: "0x1 60+60x5 360x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="OncegateRecordsLost", job="gw"}', value: 1 }

  - name: an API with two routes is down, and leaves an unknown key
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="a", upstream="api"}', values: "1x1 0x5 1x20" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="b", upstream="api"}', values: "1x1 0x5 1x20" }
      - { series: 'oncegate_upstream_connections_total{job="gw", instance="a", upstream="api", event="failed"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="upstream_unreachable"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="refund", outcome="upstream_unreachable"}', values: "0x1 60+60x5 360x20" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="a"}', values: "0x1 1x25" }
    promql_expr_test:
      - expr: *pages
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamUnhealthy", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamUnhealthy", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateKeysUnknown", job="gw"}', value: 1 }

  - name: an API that is down hides no other that fails
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="a", upstream="api"}', values: "1x1 0x20" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="b", upstream="api"}', values: "1x1 0x20" }
      - { series: 'oncegate_upstream_duration_seconds_count{job="gw", instance="a", upstream="bank", status_class="5xx"}', values: "0x1 60+60x40" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="transfer", outcome="upstream_unknown"}', values: "0x1 60+60x40" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamUnhealthy", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateUpstreamFails", job="gw"}', value: 1 }

  - name: a load balancer returns 503 for two routes of one API
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'oncegate_upstream_duration_seconds_count{job="gw", instance="a", upstream="api", status_class="5xx"}', values: "0x1 60+60x6 420x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="upstream_unknown"}', values: "0x1 60+60x6 420x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="refund", outcome="upstream_unknown"}', values: "0x2 60+60x6 420x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamFails", job="gw"}', value: 1 }

  - name: single failures on quiet routes do not delay the page for a busy one
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="quiet", outcome="upstream_unknown"}', values: "0x1 1x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="executed"}', values: "0+240x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="upstream_unknown"}', values: "0x1 60+60x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamFails", job="gw"}', value: 1 }

  - name: two APIs fail at once
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'oncegate_upstream_duration_seconds_count{job="gw", instance="a", upstream="api", status_class="5xx"}', values: "0x1 60+60x6 420x20" }
      - { series: 'oncegate_upstream_duration_seconds_count{job="gw", instance="a", upstream="bank", status_class="5xx"}', values: "0x1 60+60x6 420x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="upstream_unknown"}', values: "0x1 60+60x6 420x20" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="refund", outcome="upstream_unknown"}', values: "0x2 60+60x6 420x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamFails", job="gw"}', value: 2 }

  - name: unknown keys do not page before the failing API does
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x50" }
      - { series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="upstream_timeout"}', values: "0x1 60+60x40" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="a"}', values: "0x1 1+1x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 3m
        exp_samples: []
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateUpstreamFails", job="gw"}', value: 1 }

  - name: all gateways are down, beside another installation
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x1 stale" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x1 stale" }
      - { series: 'up{job="gw", instance="a"}', values: "1x1 0x20" }
      - { series: 'up{job="gw", instance="b"}', values: "1x1 0x20" }
      - { series: 'oncegate_build_info{job="eu", instance="a"}', values: "1x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="OncegateGone", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="OncegateGone", job="gw"}', value: 1 }

  - name: one of two installations is removed, and later the other is down
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="eu", instance="a"}', values: "1x1 stale" }
      - { series: 'up{job="eu", instance="a"}', values: "1x1 stale" }
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x9 stale" }
      - { series: 'up{job="gw", instance="a"}', values: "1x9 0x10" }
    promql_expr_test:
      - expr: *pages
        eval_time: 9m
        exp_samples: []
      - expr: *pages
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="OncegateGone", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="OncegateGone", job="gw"}', value: 1 }

  - name: the pods of the only installation have left Prometheus
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x1 stale" }
    promql_expr_test:
      - expr: *pages
        eval_time: 6m
        exp_samples: []
      - expr: *pages
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="OncegateGone", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OncegateGone", job="gw"}', value: 1 }

  - name: lost sessions and leases page at once if there is no outage
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'zk_session_expired_total{job="gw", instance="a", reason="lease"}', values: "0x1 8x10" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x1 8x10" }
    promql_expr_test:
      - expr: *pages
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="OncegateSessionsLost", job="gw"}', value: 1 }
          - { labels: '{alertname="OncegateLeasesLapse", job="gw"}', value: 1 }

  - name: many leases lapse in an outage whose alert is still pending
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x1 8x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x2 2x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OncegateStoreUnavailable", job="gw"}', value: 1 }

  - name: many leases lapse before a roll call pages
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x1 8x20" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x1 0x2 2x20" }
      - { series: 'oncegate_store_roll_call{job="gw", instance="a"}', values: "0x1 1x2 0x20" }
    promql_expr_test:
      - expr: *pages
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OncegateRollCallStuck", job="gw"}', value: 1 }

  - name: a short outage neither ends nor repeats the page for lapsed leases
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x1 8+8x10" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x2 0 2x10" }
    promql_expr_test:
      - expr: *pages
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="OncegateLeasesLapse", job="gw"}', value: 1 }
      - expr: *pages
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="OncegateLeasesLapse", job="gw"}', value: 1 }

  - name: sessions that are lost in turn hold the page back for at most three minutes
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x20" }
      - { series: 'zk_session_expired_total{job="gw", instance="a", reason="lease"}', values: "0x1 8+8x10" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="lost"}', values: "0 0 1 0 1 0 1 0" }
      - { series: 'zk_session_state{job="gw", instance="a", session="1", state="lost"}', values: "0 0 0 1 0 1 0 1" }
    promql_expr_test:
      - expr: *pages
        eval_time: 4m
        exp_samples: []
      - expr: *pages
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OncegateSessionsLost", job="gw"}', value: 1 }

  - name: Prometheus has never found a gateway
    promql_expr_test:
      - { expr: *pages, eval_time: 4m, exp_samples: [] }
      - { expr: *pages, eval_time: 6m, exp_samples: [{ labels: '{alertname="OncegateGone"}', value: 1 }] }
