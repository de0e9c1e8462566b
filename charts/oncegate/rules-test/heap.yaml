# ZooKeeper's heap fills up. Run these cases with `promtool test rules heap.yaml`.

rule_files: [../rules/oncegate.yaml]
evaluation_interval: 1m
group_eval_order:
  - oncegate
  - oncegate-success
  - oncegate-gateways
  - oncegate-requests
  - oncegate-ledger
  - oncegate-zookeeper
  - oncegate-stores

tests:
  # With `heap: 512MiB` and responses of 3 KB, the ledger is full in minute 25. From minute 35 on, each sweep
  # makes room for two minutes of payments.
  - name: at ten payments a second, the ticket comes before the first refusal, and the full ledger pages once
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x50" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="connected"}', values: "1x50" }
      - series: 'oncegate_store_size_bytes{job="gw", instance="a"}'
        values: "283e6+3e6x25 358e6x8 352e6 355e6 358e6x2 352e6 355e6 358e6x2 352e6 355e6"
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "357913940x50" }
      - series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="executed"}'
        values: &paid "0+600x25 15000x9 15600 16200x3 16800 17400x3 18000"
      - series: 'oncegate_requests_total{job="gw", instance="a", route="pay", outcome="overloaded"}'
        values: &refused "0x25 600+600x9 6000 6000+600x3 7800 7800+600x3 9600"
      - { series: 'oncegate_attempts_total{job="gw", instance="a", route="pay", result="succeeded"}', values: *paid }
      - { series: 'oncegate_attempts_total{job="gw", instance="a", route="pay", result="failed"}', values: *refused }
    promql_expr_test:
      - expr: &fired count by (alertname, job, severity) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 7m
        exp_samples:
          - &ticket { labels: '{alertname="OncegateStoreNearlyFull", job="gw", severity="ticket"}', value: 1 }
      - expr: *fired
        eval_time: 46m
        exp_samples:
          - *ticket
          - { labels: '{alertname="OncegateRefuses", job="gw", severity="page"}', value: 1 }
      # The page has fired without a gap since minute 31.
      - expr: sum(count_over_time(ALERTS{alertstate="firing", severity="page"}[1h]))
        eval_time: 46m
        exp_samples: [{ labels: "{}", value: 16 }]

  - name: only a large ledger in ZooKeeper without `heap` opens a ticket, until each gateway has the setting
    interval: 1m
    input_series:
      - { series: 'oncegate_build_info{job="gw", instance="a"}', values: "1x15" }
      - { series: 'zk_session_state{job="gw", instance="a", session="0", state="connected"}', values: "1x15" }
      - { series: 'zk_session_state{job="gw", instance="b", session="0", state="connected"}', values: "1x15" }
      # A sweep takes the size below the threshold for a while.
      - { series: 'oncegate_store_size_bytes{job="gw", instance="a"}', values: &swept "269e6x2 268e6x1 269e6x10" }
      - { series: 'oncegate_store_size_bytes{job="gw", instance="b"}', values: *swept }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="a"}', values: "Inf+0x7 1e9x7" }
      - { series: 'oncegate_store_capacity_bytes{job="gw", instance="b"}', values: "Inf+0x9 1e9x5" }
      - { series: 'zk_session_state{job="small", instance="a", session="0", state="connected"}', values: "1x15" }
      - { series: 'oncegate_store_size_bytes{job="small", instance="a"}', values: "268e6x15" }
      - { series: 'oncegate_store_capacity_bytes{job="small", instance="a"}', values: "Inf+0x15" }
      - { series: 'oncegate_store_size_bytes{job="postgres", instance="a"}', values: "1e12x15" }
      - { series: 'oncegate_store_capacity_bytes{job="postgres", instance="a"}', values: "Inf+0x15" }
    promql_expr_test:
      - expr: &firing count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: &unknown
          - { labels: '{alertname="OncegateHeapUnknown", job="gw", severity="ticket"}', value: 1 }
      - { expr: *firing, eval_time: 9m, exp_samples: *unknown }
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
