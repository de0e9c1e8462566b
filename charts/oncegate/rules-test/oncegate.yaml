# For each alert, a case in which it fires and one in which it doesn't. Run them with
# `promtool test rules oncegate.yaml`.
#
# Each case checks all alerts, so that no other alert fires by mistake.

rule_files: [../rules/oncegate.yaml]
evaluation_interval: 30s
# Without this list, promtool runs the groups in a random order.
group_eval_order:
  - oncegate
  - oncegate-gateways
  - oncegate-requests
  - oncegate-ledger
  - oncegate-zookeeper
  - oncegate-stores
  - oncegate-success

tests:
  - name: no gateway is scraped
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x30 stale" }
    promql_expr_test:
      - { expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="OncegateGone"}', value: 1 }] }

  - name: one gateway is down, another program's target is of no interest
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x30 stale" }
      - { series: 'up{job="gw", instance="a"}', values: "1x30 0x60" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x90" }
      - { series: 'up{job="gw", instance="b"}', values: "1x90" }
      - { series: 'up{job="other", instance="c"}', values: "0x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m30s, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 6m30s, exp_samples: [{ labels: '{alertname="OncegateDown", instance="a"}', value: 1 }] }

  - name: a key becomes unknown, and is decided about
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x60" }
      # Only the gateway that deletes expired records reports the number. The other reports 0.
      - { series: 'oncegate_keys_unknown{job="gw", instance="a"}', values: "0x60" }
      - { series: 'oncegate_keys_unknown{job="gw", instance="b"}', values: "0x10 1x20 0x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m30s, exp_samples: [] }
      - { expr: *firing, eval_time: 3m, exp_samples: [{ labels: '{alertname="OncegateKeysUnknown"}', value: 1 }] }
      - { expr: *firing, eval_time: 6m, exp_samples: [] }

  - name: one request with a key takes an unprotected route
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x70" }
      - { series: 'oncegate_keys_ignored_total{job="gw", route="rest"}', values: "0x4 1x65" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 6m, exp_samples: [{ labels: '{alertname="OncegateKeysIgnored"}', value: 1 }] }
      - { expr: *firing, eval_time: 67m, exp_samples: [] }

  - name: the gateway itself answers two of a hundred requests with 503
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="executed"}', values: "0+98x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="ledger_unavailable"}', values: "0+2x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateRefuses"}', value: 1 }] }

  - name: few are refused, and what clients do wrong does not count
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="executed"}', values: "0+1000x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="session_lost"}', values: "0+5x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="key_missing"}', values: "0+500x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 12m, exp_samples: [] }

  - name: the upstream of one route fails
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="executed"}', values: "0+90x120" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="upstream_unreachable"}', values: "0+10x120" }
      - { series: 'oncegate_requests_total{job="gw", route="refunds", outcome="executed"}', values: "0+90x120" }
      - { series: 'oncegate_requests_total{job="gw", route="refunds", outcome="upstream_timeout"}', values: "0+2x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [] }
      - { expr: 'count by (alertname, route) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateUpstreamFails", route="charges"}', value: 1 }] }

  - name: a twentieth of the commits takes longer than a quarter of a second
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="commit", le="0.25"}', values: "0+95x120" }
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="commit", le="0.5"}', values: "0+100x120" }
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="commit", le="+Inf"}', values: "0+100x120" }
      # The ledger does not cause this waiting time.
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="wait", le="0.25"}', values: "0x120" }
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="wait", le="+Inf"}', values: "0+100x120" }
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="begin", le="0.005"}', values: "0+100x120" }
      - { series: 'oncegate_ledger_duration_seconds_bucket{job="gw", route="charges", phase="begin", le="+Inf"}', values: "0+100x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateLedgerSlow"}', value: 1 }] }

  - name: clients of one route begin to retry, those of another always did
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x600" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="executed"}', values: "0+95x540 51395+50x60" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="replayed"}', values: "0+5x540 2755+50x60" }
      - { series: 'oncegate_requests_total{job="gw", route="refunds", outcome="executed"}', values: "0+50x600" }
      - { series: 'oncegate_requests_total{job="gw", route="refunds", outcome="joined"}', values: "0+50x600" }
    promql_expr_test:
      - { expr: *firing, eval_time: 85m, exp_samples: [] }
      - { expr: *firing, eval_time: 95m, exp_samples: [] }
      - { expr: 'count by (alertname, route) (ALERTS{alertstate="firing"})', eval_time: 100m, exp_samples: [{ labels: '{alertname="OncegateReplaysJump", route="charges"}', value: 1 }] }

  - name: a record cannot be read
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x200" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="executed"}', values: "0+1000x200" }
      - { series: 'oncegate_requests_total{job="gw", route="charges", outcome="record_unreadable"}', values: "0x30 1x170" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 10m, exp_samples: [{ labels: '{alertname="OncegateRecordsUnreadable"}', value: 1 }] }
      - { expr: *firing, eval_time: 25m, exp_samples: [] }

  - name: the record store loses answers for three minutes
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: 'oncegate_records_looks_total{job="gw", result="behind"}', values: "0x11 1+1x18 19x30" }
      - { series: 'oncegate_records_looks_total{job="gw", result="miss"}', values: "0+9x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m, exp_samples: [] }
      - { expr: *firing, eval_time: 4m, exp_samples: [{ labels: '{alertname="OncegateRecordsLost"}', value: 1 }] }
      - { expr: *firing, eval_time: 9m, exp_samples: [] }

  - name: ZooKeeper loses data, and an operator accepts the loss
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: 'oncegate_ledger_stopped{job="gw"}', values: "0x11 1x11 0x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [] }
      - { expr: *firing, eval_time: 3m, exp_samples: [{ labels: '{alertname="OncegateLedgerLostData"}', value: 1 }] }
      - { expr: *firing, eval_time: 5m, exp_samples: [] }

  - name: a new gateway finds the same ledger, and after an outage the next one finds another
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x140" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="a"}', values: "100x35 stale" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="b"}', values: "_x35 100x10 stale" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="c"}', values: "_x100 200x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 40m, exp_samples: [] }
      - { expr: *firing, eval_time: 102m, exp_samples: [{ labels: '{alertname="OncegateLedgerReplaced"}', value: 1 }] }
      - { expr: *firing, eval_time: 135m, exp_samples: [] }

  - name: two ledgers in ZooKeeper serve side by side from the start, until one gateway is corrected
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x70" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="a"}', values: "200x70" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="b"}', values: "100x60 200x9" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="connected"}', values: "1x70" }
      - { series: 'zk_session_state{job="gw", instance="b", session="0", state="connected"}', values: "1x70" }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m, exp_samples: [{ labels: '{alertname="OncegateLedgerReplaced"}', value: 1 }] }
      - { expr: *firing, eval_time: 59m, exp_samples: [{ labels: '{alertname="OncegateLedgerReplaced"}', value: 1 }] }
      - { expr: *firing, eval_time: 63m, exp_samples: [] }

  - name: a new gateway serves from another ledger in PostgreSQL for over half an hour
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x80" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="a"}', values: "100x80" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="b"}', values: "_x35 200x45" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x80" }
      - { series: 'oncegate_store_sessions{job="gw", instance="b"}', values: "_x35 2x45" }
    promql_expr_test:
      - { expr: *firing, eval_time: 34m, exp_samples: [] }
      - { expr: *firing, eval_time: 79m, exp_samples: [{ labels: '{alertname="OncegateLedgerReplaced"}', value: 1 }] }

  - name: ledgers differ, but they are embedded, in different jobs, or one waits for an import
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x40" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="embedded", instance="a"}', values: "100x40" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="embedded", instance="b"}', values: "200x40" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="other", instance="c"}', values: "300x40" }
      - { series: 'zk_session_state{job="other", instance="c", session="0", state="connected"}', values: "1x40" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="old"}', values: "100x40" }
      - { series: 'oncegate_ledger_created_timestamp_seconds{job="gw", instance="new"}', values: "200x40" }
      - { series: 'oncegate_store_sessions{job="gw", instance="old"}', values: "2x40" }
      - { series: 'zk_session_state{job="gw", instance="new", session="0", state="connected"}', values: "0x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - { expr: *firing, eval_time: 39m, exp_samples: [] }

  - name: answers can't leave ZooKeeper
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_records_waiting{job="gw", instance="a"}', values: "70x30 600x89" }
      - { series: 'oncegate_records_waiting{job="gw", instance="b"}', values: "0x120" }
      - { series: 'oncegate_records_max_waiting{job="gw", instance="a"}', values: "1000x120" }
      - { series: 'oncegate_records_oldest_seconds{job="gw", instance="a"}', values: "65x90 601x29" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 10m, exp_samples: [{ labels: '{alertname="OncegateRecordsWait"}', value: 1 }] }
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="OncegateRecordsLate"}', value: 1 }
          - { labels: '{alertname="OncegateRecordsWait"}', value: 1 }

  - name: a gateway lacks a route for longer than a rollout takes
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_key_rule_conflicts{job="gw"}', values: "1x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateRoutesConflict"}', value: 1 }] }

  - name: a route of clients' keys blocks a request, and later a route of orders does
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x90" }
      - { series: 'oncegate_route_has_orders{job="gw", route="charges"}', values: "0x90" }
      - { series: 'oncegate_route_has_orders{job="gw", route="pay"}', values: "1x90" }
      - { series: 'oncegate_blocked_total{job="gw", route="charges"}', values: "0 1+1x89" }
      - { series: 'oncegate_blocked_total{job="gw", route="pay"}', values: "0x5 1x80" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - expr: 'count by (alertname, route, severity) (ALERTS)'
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="OncegateOrdersBlocked", route="pay", severity="ticket"}', value: 1 }]
      - { expr: *firing, eval_time: 70m, exp_samples: [] }

  - name: one request runs under two scopes
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x90" }
      - { series: 'oncegate_possible_duplicates_total{job="gw", route="pay"}', values: "0x5 1x80" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 7m, exp_samples: [{ labels: '{alertname="OncegatePossibleDuplicates"}', value: 1 }] }
      - { expr: *firing, eval_time: 70m, exp_samples: [] }

  - name: a verifier with few requests fails for a minute, and later for long
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x90" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="shops", result="accepted"}', values: "0+9000x40" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="partners", result="accepted"}', values: "0+10x40" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="partners", result="unavailable"}', values: "0x2 10x12 20+10x20" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 8m, exp_samples: [] }
      - { expr: *firing, eval_time: 23m, exp_samples: [{ labels: '{alertname="OncegateVerifierUnavailable"}', value: 1 }] }

  - name: some tokens expire, a stranger tries now and then, and later a secret is wrong
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x90" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="shops", result="accepted"}', values: "0+100x70" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="shops", result="invalid"}', values: "0+10x70" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="github", result="invalid"}', values: "0+0.1x70" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="stripe", result="accepted"}', values: "0+2x30 60x40" }
      - { series: 'oncegate_verifications_total{job="gw", verifier="stripe", result="invalid"}', values: "0x30 2+2x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 30m, exp_samples: [] }
      - { expr: *firing, eval_time: 45m, exp_samples: [] }
      - { expr: *firing, eval_time: 60m, exp_samples: [{ labels: '{alertname="OncegateVerifierRefuses"}', value: 1 }] }

  - name: a clock is wrong for two minutes
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: 'oncegate_sweep_stopped{job="gw"}', values: "0x11 1x11 0x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [] }
      - { expr: *firing, eval_time: 3m, exp_samples: [{ labels: '{alertname="OncegateSweepStopped"}', value: 1 }] }
      - { expr: *firing, eval_time: 5m, exp_samples: [] }

  - name: answers are too large, then a limit on stored answers is reached
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_answers_dropped_total{job="gw", route="pay", reason="max_stored_body"}', values: "0+1x120" }
      - { series: 'oncegate_answers_dropped_total{job="gw", route="pay", reason="stored_bytes"}', values: "0x60 1+1x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateAnswersDropped"}', value: 1 }] }

  - name: log lines were dropped before, and are now
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_log_lines_dropped_total{job="gw"}', values: "7x30 8+1x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 8m, exp_samples: [{ labels: '{alertname="OncegateLogLinesDropped"}', value: 1 }] }

  - name: one of three servers fails for a while, then two
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'zk_ensemble_size{job="gw"}', values: "3x120" }
      - { series: 'zk_quorum_size{job="gw"}', values: "3x5 2x53 1x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 50s, exp_samples: [] }
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 7m, exp_samples: [{ labels: '{alertname="OncegateServerDown"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing", severity="page"})', eval_time: 10m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing", severity="page"})', eval_time: 10m30s, exp_samples: [{ labels: '{alertname="OncegateQuorumLost"}', value: 1 }] }

  - name: of five servers three are a majority, of four two are none
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x20" }
      - { series: 'zk_ensemble_size{job="gw", instance="five"}', values: "5x20" }
      - { series: 'zk_quorum_size{job="gw", instance="five"}', values: "3x20" }
      - { series: 'zk_ensemble_size{job="gw", instance="four"}', values: "4x20" }
      - { series: 'zk_quorum_size{job="gw", instance="four"}', values: "2x20" }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [{ labels: '{alertname="OncegateQuorumLost", instance="four"}', value: 1 }] }

  - name: sessions are lost, twice a minute over two gateways
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: 'zk_session_expired_total{job="gw", instance="a", reason="lease"}', values: "0x6 1+0.17x54" }
      - { series: 'zk_session_expired_total{job="gw", instance="b", reason="lease"}', values: "0x6 1+0.17x54" }
      - { series: 'zk_session_expired_total{job="gw", instance="b", reason="expired"}', values: "0x6 1x54" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [] }
      - { expr: 'count by (alertname, reason) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="OncegateSessionsLost", reason="lease"}', value: 1 }] }

  - name: a slot is without a session, another one for a moment only
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="lost"}', values: "0x6 1x50" }
      - { series: 'zk_session_state{job="gw", instance="a", session="1", state="lost"}', values: "0x6 1x2 0x50" }
      - { series: 'zk_session_state{job="gw", instance="a", session="1", state="suspended"}', values: "1x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m30s, exp_samples: [] }
      - { expr: 'count by (alertname, session) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{ labels: '{alertname="OncegateSessionMissing", session="0"}', value: 1 }] }

  - name: an upstream closes a connection that is still used
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_upstream_connections_total{job="gw", upstream="payments", event="opened"}', values: "0+1x120" }
      - { series: 'oncegate_upstream_connections_total{job="gw", upstream="payments", event="stale"}', values: "0x12 1x108" }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m50s, exp_samples: [] }
      - { expr: *firing, eval_time: 3m, exp_samples: [{ labels: '{alertname="OncegateStaleConnections"}', value: 1 }] }
      - { expr: *firing, eval_time: 14m, exp_samples: [] }

  - name: one of two servers is unhealthy, then both are at one of two gateways
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x90" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="a", upstream="payments", endpoint="10.0.0.1:80"}', values: "0x60 1x30" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="a", upstream="payments", endpoint="10.0.0.2:80"}', values: "1x30 0x60" }
      - { series: 'oncegate_upstream_healthy{job="gw", instance="b", upstream="payments", endpoint="10.0.0.1:80"}', values: "1x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m50s, exp_samples: [] }
      - { expr: 'count by (alertname, upstream) (ALERTS{alertstate="firing"})', eval_time: 6m30s, exp_samples: [{ labels: '{alertname="OncegateUpstreamUnhealthy", upstream="payments"}', value: 1 }] }
      - { expr: *firing, eval_time: 10m30s, exp_samples: [] }

  - name: most handshakes fail, and a few of another gateway
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'oncegate_tls_handshakes_total{job="gw", result="ok"}', values: "0+1x120" }
      - { series: 'oncegate_tls_handshakes_total{job="gw", result="no_certificate"}', values: "0x30 0+2x90" }
      - { series: 'oncegate_tls_handshakes_total{job="other", result="ok"}', values: "0+2x120" }
      - { series: 'oncegate_tls_handshakes_total{job="other", result="failed"}', values: "0+1x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 18m, exp_samples: [{ labels: '{alertname="OncegateHandshakesFail", job="gw"}', value: 1 }] }

  - name: a certificate ends within two weeks, and is replaced
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x90" }
      # 14 days and 5 minutes after the start.
      - { series: 'oncegate_certificate_expiry_timestamp_seconds{job="gw", instance="a", file="ledger.zookeeper.tls.certificate"}', values: "1209900x60 4000000x30" }
      - { series: 'oncegate_certificate_expiry_timestamp_seconds{job="gw", instance="b", file="ledger.zookeeper.tls.certificate"}', values: "4000000x90" }
      - { series: 'oncegate_certificate_expiry_timestamp_seconds{job="gw", instance="a", file="ledger.zookeeper.tls.ca"}', values: "4000000x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m50s, exp_samples: [] }
      - { expr: 'count by (alertname, file) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{ labels: '{alertname="OncegateCertificateExpires", file="ledger.zookeeper.tls.certificate"}', value: 1 }] }
      - { expr: *firing, eval_time: 12m, exp_samples: [] }

  - name: a release wakes a herd
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'zk_watch_notifications_total{job="gw", instance="a", prefix="/dedup"}', values: "0+15x120" }
      - { series: 'zk_watch_notifications_total{job="gw", instance="b", prefix="/dedup"}', values: "0+15x120" }
      - { series: 'zk_lock_releases_total{job="gw", instance="a", route="charges", waiters="yes"}', values: "0+10x120" }
      - { series: 'zk_lock_releases_total{job="gw", instance="a", route="charges", waiters="no"}', values: "0+900x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateWatchFanOut"}', value: 1 }] }

  - name: a release wakes one
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'zk_watch_notifications_total{job="gw", instance="b", prefix="/dedup"}', values: "0+11x120" }
      - { series: 'zk_lock_releases_total{job="gw", instance="a", route="charges", waiters="yes"}', values: "0+10x120" }
      # Too few locks for an alert.
      - { series: 'zk_watch_notifications_total{job="idle", prefix="/dedup"}', values: "0x50 9x70" }
      - { series: 'zk_lock_releases_total{job="idle", route="charges", waiters="yes"}', values: "0x50 3x70" }
    promql_expr_test:
      - { expr: *firing, eval_time: 12m, exp_samples: [] }

  - name: more lock nodes under one key than there are gateways
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x60" }
      - { series: 'oncegate_build_info{job="gw", instance="b"}', values: "1x60" }
      - { series: 'zk_ephemeral_nodes_per_key_max{job="gw", instance="a", route="charges"}', values: "2x20 3x20 1x20" }
      - { series: 'zk_ephemeral_nodes_per_key_max{job="gw", instance="b", route="charges"}', values: "1x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m, exp_samples: [] }
      - { expr: *firing, eval_time: 5m, exp_samples: [{ labels: '{alertname="OncegateLocksPile"}', value: 1 }] }
      - { expr: *firing, eval_time: 8m, exp_samples: [] }

  - name: locks stay on one gateway that is idle; another one is at work
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x120" }
      - { series: 'zk_ephemeral_nodes_total{job="gw", instance="idle", route="charges"}', values: "2x120" }
      - { series: 'oncegate_keys_in_flight{job="gw", instance="idle", route="charges"}', values: "0x120" }
      - { series: 'oncegate_waiters{job="gw", instance="idle", route="charges"}', values: "0x120" }
      - { series: 'zk_ephemeral_nodes_total{job="gw", instance="busy", route="charges"}', values: "2x120" }
      - { series: 'oncegate_keys_in_flight{job="gw", instance="busy", route="charges"}', values: "0x50 2x10 0x60" }
      - { series: 'oncegate_waiters{job="gw", instance="busy", route="charges"}', values: "0x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{ labels: '{alertname="OncegateLocksStay", instance="idle"}', value: 1 }] }

  - name: one kind of operation is slow
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw"}', values: "1x120" }
      - { series: 'zk_operation_latency_ms_bucket{job="gw", operation="multi_begin", le="200"}', values: "0+95x120" }
      - { series: 'zk_operation_latency_ms_bucket{job="gw", operation="multi_begin", le="500"}', values: "0+100x120" }
      - { series: 'zk_operation_latency_ms_bucket{job="gw", operation="multi_begin", le="+Inf"}', values: "0+100x120" }
      - { series: 'zk_operation_latency_ms_bucket{job="gw", operation="getData", le="200"}', values: "0+1000x120" }
      - { series: 'zk_operation_latency_ms_bucket{job="gw", operation="getData", le="+Inf"}', values: "0+1000x120" }
      # No operations, so there is no quantile.
      - { series: 'zk_operation_latency_ms_bucket{job="gw", operation="delete", le="+Inf"}', values: "0x120" }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateEnsembleSlow"}', value: 1 }] }

  - name: the store restarts, and later goes down
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x150" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x10 0x2 2x16 0x30" }
      - { series: 'oncegate_store_roll_call{job="gw", instance="a"}', values: "0x12 1 0x50" }
      - { series: 'oncegate_ledger_stopped{job="gw", instance="a"}', values: "0x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m20s, exp_samples: [] }
      - { expr: *firing, eval_time: 4m, exp_samples: [] }
      - { expr: *firing, eval_time: 7m, exp_samples: [{ labels: '{alertname="OncegateStoreUnavailable"}', value: 1 }] }

  - name: a roll call waits for a dead gateway, and then the ledger stops
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x150" }
      - { series: 'oncegate_store_sessions{job="gw", instance="a"}', values: "2x10 0x80" }
      - { series: 'oncegate_store_roll_call{job="gw", instance="a"}', values: "0x10 1x30 0x50" }
      - { series: 'oncegate_ledger_stopped{job="gw", instance="a"}', values: "0x41 1x50" }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m, exp_samples: [] }
      - { expr: *firing, eval_time: 5m, exp_samples: [{ labels: '{alertname="OncegateRollCallStuck"}', value: 1 }] }
      - { expr: *firing, eval_time: 10m, exp_samples: [{ labels: '{alertname="OncegateLedgerLostData"}', value: 1 }] }

  - name: two leases lapse once, and later more and more
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x150" }
      - { series: 'oncegate_store_leases_lapsed_total{job="gw", instance="a"}', values: "0x10 2x50 2+1x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
      - { expr: *firing, eval_time: 13m, exp_samples: [{ labels: '{alertname="OncegateLeasesLapse"}', value: 1 }] }

  - name: a tenth of the transactions fail; those of another job are only refused
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x150" }
      - { series: 'oncegate_store_batches_total{job="gw", result="applied"}', values: "0+90x150" }
      - { series: 'oncegate_store_batches_total{job="gw", result="failed"}', values: "0+10x150" }
      - { series: 'oncegate_store_batches_total{job="other", result="refused"}', values: "0+50x150" }
      - { series: 'oncegate_store_batches_total{job="other", result="failed"}', values: "0+1x150" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateStoreFails"}', value: 1 }] }

  - name: one store fills up; another has no limit
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x150" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="a"}', values: "700x30 850x60" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "1000x90" }
      - { series: 'oncegate_store_size_bytes{job="other"}', values: "5000x90" }
      - { series: 'oncegate_store_capacity_bytes{job="other"}', values: "Inf+0x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateStoreNearlyFull"}', value: 1 }] }

  - name: another program fills the disk of an embedded ledger; a slow log does not count
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x70" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="a"}', values: "100x70" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "9000-1x30 8900-100x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 39m, exp_samples: [] }
      - { expr: *firing, eval_time: 65m, exp_samples: [{ labels: '{alertname="OncegateStoreNearlyFull"}', value: 1 }] }

  - name: one file is copied to the disk of an embedded ledger
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x70" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="a"}', values: "3000x70" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "9000-1x35 5900-1x35" }
    promql_expr_test:
      - { expr: *firing, eval_time: 45m, exp_samples: [] }
      - { expr: *firing, eval_time: 55m, exp_samples: [] }
      - { expr: *firing, eval_time: 65m, exp_samples: [] }

  - name: two gateways find a server that has left its cluster, and it rejoins
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x90" }
      - { series: 'oncegate_ledger_server_left{job="gw", instance="a", server="a:1"}', values: "0x5 1x30 0x50" }
      - { series: 'oncegate_ledger_server_left{job="gw", instance="b", server="a:1"}', values: "0x6 1x30 0x50" }
      - { series: 'oncegate_ledger_server_left{job="gw", instance="a", server="b:1"}', values: "0x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 80s, exp_samples: [] }
      - { expr: *firing, eval_time: 4m, exp_samples: [{ labels: '{alertname="OncegateServerLeftCluster"}', value: 1 }] }
      - { expr: 'count by (server) (ALERTS)', eval_time: 4m, exp_samples: [{ labels: '{server="a:1"}', value: 1 }] }
      - { expr: *firing, eval_time: 8m, exp_samples: [] }

  - name: an old primary takes writes for half a minute, and later for good
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x90" }
      - { series: 'oncegate_store_several_primaries{job="gw", servers="a:1 and b:1"}', values: "0x5 1x2 0x20 1x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 80s, exp_samples: [] }
      - { expr: *firing, eval_time: 8m, exp_samples: [{ labels: '{alertname="OncegateTwoPrimaries"}', value: 1 }] }

  - name: a roll call skips a gateway, which comes back with a key that has run again
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x90" }
      - { series: 'oncegate_store_restored_keys_total{job="gw"}', values: "0x5 500x85" }
      - { series: 'oncegate_store_gateways_skipped_total{job="gw"}', values: "0x20 1x70" }
      - { series: 'oncegate_store_conflicts_total{job="gw"}', values: "0x50 1x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m, exp_samples: [] }
      # It can mean a second charge, so it pages before any conflict shows.
      - expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="OncegateGatewaySkipped", severity="page"}', value: 1 }]
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="OncegateGatewaySkipped"}', value: 1 }
          - { labels: '{alertname="OncegateRanTwiceInFailover"}', value: 1 }

  - name: the file of etcd nears its quota, although few of its pages are in use
    interval: 10s
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x150" }
      - { series: 'oncegate_store_file_size_bytes{job="gw", instance="a"}', values: "850x30 950x60" }
      - { series: 'oncegate_store_file_quota_bytes{job="gw", instance="a"}', values: "1000x90" }
      - { series: 'oncegate_store_file_size_bytes{job="other"}', values: "5000x90" }
      - { series: 'oncegate_store_file_quota_bytes{job="other"}', values: "Inf+0x90" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="OncegateEtcdFileNearlyFull"}', value: 1 }] }
