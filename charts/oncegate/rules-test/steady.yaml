# A steady 0.5 % of errors pages only for its unknown keys, and an outage still pages. Run these cases with
# `promtool test rules steady.yaml`.
#
# Each case counts all pages since its start, also those that have ended. It leaves out OncegateKeysUnknown, which a
# team with a daily routine makes a ticket. A value lasts 30 seconds, like the chart's scrapes.

rule_files: [../rules/oncegate.yaml]
evaluation_interval: 30s
group_eval_order:
  - oncegate
  - oncegate-success
  - oncegate-gateways
  - oncegate-requests
  - oncegate-ledger
  - oncegate-zookeeper
  - oncegate-stores

tests:
  - name: a steady share of 502s pages nobody, and hides no outage that begins at minute 20
    interval: 30s
    input_series:
      - &gateway { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: &executed 'oncegate_requests_total{job="gw", route="pay", outcome="executed"}', values: &stops "0+199x40 7960x19" }
      - { series: &succeeded 'oncegate_attempts_total{job="gw", route="pay", result="succeeded"}', values: *stops }
      - { series: &lost 'oncegate_requests_total{job="gw", route="pay", outcome="upstream_unknown"}', values: &rises "0+1x40 240+200x19" }
      - { series: &failed 'oncegate_attempts_total{job="gw", route="pay", result="failed"}', values: *rises }
      - { series: &unknown 'oncegate_keys_unknown{job="gw"}', values: *rises }
    promql_expr_test:
      - expr: &pages >-
          sum by (alertname) (count_over_time((
            ALERTS{severity="page", alertstate="firing", alertname!="OncegateKeysUnknown"}
            unless ALERTS{alertstate="firing"} offset 30s
          )[1h:30s]))
        eval_time: 20m
        exp_samples: []
      - expr: count(ALERTS{alertname="OncegateKeysUnknown", alertstate="firing", severity="page"})
        eval_time: 20m
        exp_samples: [{ labels: "{}", value: 1 }]
      - { expr: *pages, eval_time: 23m30s, exp_samples: [&api { labels: '{alertname="OncegateUpstreamFails"}', value: 1 }] }

  - name: a steady share of 500s pages nobody, and hides no outage that begins at minute 20
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+200x60" }
      - { series: *succeeded, values: *stops }
      - { series: *failed, values: *rises }
      - { series: 'oncegate_stored_failures_total{job="gw", route="pay"}', values: *rises }
    promql_expr_test:
      - { expr: *pages, eval_time: 20m, exp_samples: [] }
      - { expr: *pages, eval_time: 23m30s, exp_samples: [{ labels: '{alertname="OncegateNothingSucceeds"}', value: 1 }] }

  - name: two 502s that meet by chance on a route with six payments a minute page nobody
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+3x60" }
      - { series: *lost, values: "0x12 1x2 2x40" }
    promql_expr_test:
      - { expr: *pages, eval_time: 15m, exp_samples: [] }

  - name: two 502s within five minutes on a route with two payments a minute page nobody
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+1x60" }
      - { series: *lost, values: "0x12 1x7 2x40" }
    promql_expr_test:
      - { expr: *pages, eval_time: 15m, exp_samples: [] }

  - name: an outage of that route pages
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+1x12 12x40" }
      - { series: *lost, values: &fails "0x12 1+1x40" }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [*api] }

  - name: a lasting tenth of 502s pages on a route with twenty payments a minute
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+9x60" }
      - { series: *lost, values: *fails }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [*api] }
