# An outage of the API pages once, within four minutes. Run these cases with `promtool test rules outages.yaml`.
#
# Each case counts all pages since its start, also those that have ended. A value lasts 30 seconds, like the chart's
# scrapes. A route has two payments a second, and its trouble begins at minute 6. The first page must be there
# at 9m30s, because a real evaluation can come 30 seconds after the scrape.

rule_files: [../rules/oncegate.yaml]
evaluation_interval: 30s
# `oncegate` runs first, so OncegateKeysUnknown learns of the other pages late.
group_eval_order:
  - oncegate
  - oncegate-success
  - oncegate-gateways
  - oncegate-requests
  - oncegate-ledger
  - oncegate-zookeeper
  - oncegate-stores

tests:
  - name: responses are lost for two minutes, and the unknown keys follow the page
    interval: 30s
    input_series:
      - &gateway { series: 'oncegate_build_info{job="gw"}', values: "1x60" }
      - { series: &executed 'oncegate_requests_total{job="gw", route="pay", outcome="executed"}', values: &pauses "0+60x12 720x3 780+60x40" }
      - { series: &succeeded 'oncegate_attempts_total{job="gw", route="pay", result="succeeded"}', values: *pauses }
      - { series: &lost 'oncegate_requests_total{job="gw", route="pay", outcome="upstream_unknown"}', values: &short "0x12 60+60x3 240x40" }
      - { series: &failed 'oncegate_attempts_total{job="gw", route="pay", result="failed"}', values: *short }
      - { series: &unknown 'oncegate_keys_unknown{job="gw"}', values: *short }
    promql_expr_test:
      - expr: &pages >-
          sum by (alertname) (count_over_time(
            (ALERTS{severity="page", alertstate="firing"} unless ALERTS{alertstate="firing"} offset 30s)[1h:30s]
          ))
        eval_time: 9m30s
        exp_samples: [&api { labels: '{alertname="OncegateUpstreamFails"}', value: 1 }]
      - { expr: *pages, eval_time: 15m, exp_samples: [*api, &keys { labels: '{alertname="OncegateKeysUnknown"}', value: 1 }] }

  - name: calls hang for half a minute and time out after 80 seconds, so only their keys page
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+60x12 720+60x40" }
      - { series: &timeouts 'oncegate_requests_total{job="gw", route="pay", outcome="upstream_timeout"}', values: &burst "0x14 20 60x40" }
      - { series: *unknown, values: *burst }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [*keys] }
      - { expr: *pages, eval_time: 15m, exp_samples: [*keys] }

  - name: calls hang for six minutes and time out after 80 seconds, and retries get 409
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: &stops "0+60x12 720x11 780+60x40" }
      - { series: *succeeded, values: *stops }
      - { series: *timeouts, values: &hangs "0x14 20+60x11 720x40" }
      - { series: *unknown, values: *hangs }
      - { series: 'oncegate_requests_total{job="gw", route="pay", outcome="outcome_unknown"}', values: "0x15 240+240x11 2880x40" }
      - { series: *failed, values: "0x14 20+300x11 3600x40" }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [*api] }
      - { expr: *pages, eval_time: 13m, exp_samples: [*api] }
      - { expr: *pages, eval_time: 24m, exp_samples: [*api, *keys] }

  - name: calls hang, and the breaker opens after a minute
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: *stops }
      - { series: *succeeded, values: *stops }
      - { series: &open 'oncegate_circuit_open{job="gw", route="pay"}', values: "0x14 1x9 0x40" }
      - { series: &refused 'oncegate_requests_total{job="gw", route="pay", outcome="upstream_unreachable"}', values: *hangs }
      - { series: *failed, values: *hangs }
      - { series: *unknown, values: "0x14 20 80 130+2x10" }
    promql_expr_test:
      - { expr: *pages, eval_time: 8m30s, exp_samples: [*api] }
      - { expr: *pages, eval_time: 12m, exp_samples: [*api] }

  - name: 500s open a breaker among many page views, and a route without a breaker shares the page
    interval: 30s
    input_series:
      - *gateway
      - { series: 'oncegate_requests_total{job="gw", route="pay", outcome="passed"}', values: "0+6000x60" }
      - { series: *succeeded, values: *stops }
      - { series: *open, values: &opens "0x12 1x11 0x40" }
      - { series: *refused, values: &long "0x12 60+60x11 720x40" }
      - { series: *failed, values: *long }
      - { series: 'oncegate_attempts_total{job="gw", route="refund", result="succeeded"}', values: *stops }
      - { series: 'oncegate_attempts_total{job="gw", route="refund", result="failed"}', values: *long }
      - { series: 'oncegate_stored_failures_total{job="gw", route="refund"}', values: *long }
    promql_expr_test:
      - { expr: *pages, eval_time: 7m, exp_samples: [] }
      - { expr: *pages, eval_time: 7m30s, exp_samples: [*api] }
      - { expr: 'ALERTS{severity="page"}', eval_time: 18m, exp_samples: [] }
      - { expr: *pages, eval_time: 23m, exp_samples: [*api] }

  - name: 500s have paged, and then the API can't be reached
    interval: 30s
    input_series:
      - *gateway
      - { series: *succeeded, values: *stops }
      - { series: *failed, values: *long }
      - { series: 'oncegate_stored_failures_total{job="gw", route="pay"}', values: "0x12 60+60x5 360x40" }
      - { series: *refused, values: "0x18 60+60x5 360x40" }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [&nothing { labels: '{alertname="OncegateNothingSucceeds"}', value: 1 }] }
      - { expr: *pages, eval_time: 20m, exp_samples: [*nothing] }

  - name: a failing API hides no other route whose requests all get 400
    interval: 30s
    input_series:
      - *gateway
      - { series: 'oncegate_requests_total{job="gw", route="mail", outcome="upstream_timeout"}', values: *long }
      - { series: *succeeded, values: *stops }
      - { series: *failed, values: *long }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [*api, *nothing] }

  - name: the health check fails soon after the breaker has opened, and only it pages
    interval: 30s
    input_series:
      - *gateway
      - { series: 'oncegate_upstream_healthy{job="gw", upstream="api"}', values: "1x13 0x9 1x40" }
      - { series: *open, values: *opens }
      - { series: *refused, values: *long }
    promql_expr_test:
      - { expr: *pages, eval_time: 19m, exp_samples: [{ labels: '{alertname="OncegateUpstreamUnhealthy"}', value: 1 }] }

  - name: a breaker pages nobody if it refuses one caller, refuses nothing, or closes at once
    interval: 30s
    input_series:
      - *gateway
      - { series: *executed, values: "0+60x40" }
      - { series: *open, values: "0x40" }
      - { series: *refused, values: *long }
      - { series: 'oncegate_circuit_open{job="gw", route="idle"}', values: *opens }
      - { series: 'oncegate_requests_total{job="gw", route="idle", outcome="upstream_unreachable"}', values: "0x12 3x30" }
      - { series: 'oncegate_requests_total{job="gw", route="brief", outcome="executed"}', values: "0+60x40" }
      - { series: 'oncegate_circuit_open{job="gw", route="brief"}', values: "0x12 1 0x30" }
      - { series: 'oncegate_requests_total{job="gw", route="brief", outcome="upstream_unreachable"}', values: "0x12 20 40x30" }
    promql_expr_test:
      - { expr: *pages, eval_time: 14m, exp_samples: [] }

  - name: failed connections page although they leave the breaker closed
    interval: 30s
    input_series:
      - *gateway
      - { series: *open, values: "0x40" }
      - { series: *refused, values: *long }
      - { series: 'oncegate_upstream_connections_total{job="gw", upstream="api", event="failed"}', values: *long }
    promql_expr_test:
      - { expr: *pages, eval_time: 9m30s, exp_samples: [*api] }
