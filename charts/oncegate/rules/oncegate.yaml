# Alert rules for any Prometheus. tests/ops/run.sh tests them.
#
# severity: page    Wake somebody up. Payments are refused, or may have run twice or without a response.
# severity: ticket  Look at it during the working day.
#
# Scrape all gateways that share a ledger as one `job`, and give each shared ledger its own `job`.
#
# One fault gives one page: the alert for a symptom waits while the alert for its cause is active. The
# recording rules collect what the alerts need for that. Each of them stays within one `job`.
#
# A group has at most 20 rules, which is the limit of Azure and the default limit of Mimir. Load all
# groups, and give them the same interval.
#
# Only the rules of one group run in order. A rule reads the results of other groups up to one
# evaluation late. That is fine in three cases:
# - A record reads an alert. Within a group, it also gets the alert's previous evaluation.
# - The alert at the end waits a minute or more anyway, like OncegateKeysUnknown and OncegateServerDown.
# - The pages of `oncegate-success` need a minute or more of failures, so the alerts that they wait for are
#   active before them.
groups:
  # An outage of the ledger, and its symptoms. These rules must run in this order.
  - name: oncegate
    rules:
      # The ledger is full, and the warning about that has paged.
      - record: oncegate:full
        expr: >-
          group by (namespace, job) (
            ALERTS{alertname="OncegateEtcdFileNearlyFull", alertstate="firing"} and on (namespace, job) (
              oncegate_store_file_size_bytes >= 0.99 * oncegate_store_file_quota_bytes
              or oncegate_store_size_bytes >= oncegate_store_capacity_bytes
            )
            or ALERTS{alertname="OncegateRecordsWait", alertstate="firing"}
            and on (namespace, job) oncegate_records_waiting >= oncegate_records_max_waiting
          )

      # The gateways that can't use their ledger, unless another alert has the reason.
      - record: oncegate:fault
        labels: { cause: quorum }
        expr: zk_quorum_size < floor(zk_ensemble_size / 2) + 1

      - record: oncegate:fault
        labels: { cause: session }
        expr: >-
          max by (namespace, job, instance, session) (zk_session_state{state="lost"}) > 0
          unless on (namespace, job, instance) oncegate:fault{cause="quorum"}
          unless on (namespace, job) oncegate_ledger_stopped > 0

      - record: oncegate:fault
        labels: { cause: store }
        expr: >-
          oncegate_store_sessions == 0
          unless on (namespace, job) (
            oncegate_store_roll_call > 0 or oncegate_ledger_stopped > 0
            or oncegate_store_several_primaries > 0 or oncegate:full
          )

      # Of the gateways that fail together, the one that the alert names. It keeps that role
      # until it recovers. The three `unless` keep another one from being chosen:
      # - while one is named that was chosen in the last five minutes,
      # - while any is named, if the other's failure is not new,
      # - right after a page for the ledger has ended, because the gateways recover one by one.
      - record: oncegate:fault:named
        expr: >-
          oncegate:fault{cause!="api"} and oncegate:fault:named
          or topk by (namespace, job, cause) (1,
            oncegate:fault{cause!="api"}
            unless on (namespace, job, cause) (oncegate:fault:named unless oncegate:fault:named offset 5m)
            unless (oncegate:fault offset 2m and on (namespace, job, cause) oncegate:fault:named)
            unless on (namespace, job) (
              last_over_time(oncegate:fault:paged[2m])
              unless on (namespace, job) (oncegate:fault{cause!="api"} and oncegate:fault:named)
            )
          )

      - record: oncegate:fault:paged
        expr: >-
          group by (namespace, job) (
            ALERTS{alertname=~"Oncegate(QuorumLost|SessionMissing|StoreUnavailable)", alertstate="firing"}
          )

      # The gateways whose refusals and lost sessions a firing page explains.
      - record: oncegate:explained
        expr: >-
          group by (namespace, job, instance) (
            oncegate:fault{cause!="api"} and on (namespace, job) oncegate:fault:paged
            or oncegate_build_info and on (namespace, job) (
              oncegate:full
              or ALERTS{alertname=~"Oncegate(LedgerLostData|RollCallStuck|RecordsLost)", alertstate="firing"}
              or ALERTS{alertname="OncegateRecordsWait", alertstate="firing"}
              and on (namespace, job) rate(oncegate_records_looks_total{result="failed"}[2m]) > 0
            )
            or oncegate_store_sessions == 0
            and on (namespace, job) ALERTS{alertname="OncegateTwoPrimaries", alertstate="firing"}
          )

      # More than one loss per minute that no firing page explains.
      - record: oncegate:sessions_lost
        expr: >-
          sum by (namespace, job, reason) (
            increase(zk_session_expired_total[5m])
            unless on (namespace, job, instance) last_over_time(oncegate:explained[6m])
          ) > 5

      - record: oncegate:leases_lapsed
        expr: >-
          sum by (namespace, job) (
            increase(oncegate_store_leases_lapsed_total[5m])
            unless on (namespace, job, instance) last_over_time(oncegate:explained[6m])
          ) > 5

      # The page for these losses waits while the alert for an outage of the ledger is pending or firing, but for
      # at most three minutes. A page that fires already goes on.
      - record: oncegate:losses_wait
        expr: >-
          group by (namespace, job) (
            oncegate:fault{cause!="api"} or oncegate_store_roll_call > 0
            or oncegate_ledger_stopped > 0 or oncegate_store_several_primaries > 0
          )
          unless on (namespace, job) (
            oncegate:sessions_lost offset 3m or oncegate:leases_lapsed offset 3m
            or ALERTS{alertname=~"Oncegate(SessionsLost|LeasesLapse)", alertstate="firing"}
          )

      # An outage that can leave unknown keys is going on. Its alert fires, or is about to. Without a page, a
      # failing API counts only while the unknown keys are new, because its outage may end before it pages.
      - record: oncegate:outage
        expr: >-
          group by (namespace, job) (
            oncegate:fault{cause!="api"} or oncegate:explained
            or ALERTS{alertname=~"Oncegate(RollCallStuck|UpstreamUnhealthy)"}
            or rate(oncegate_requests_total{outcome=~"upstream_.*"}[2m]) > 0
            and on (namespace, job, route) oncegate:route_failing
            and on (namespace, job) ALERTS{alertname=~"Oncegate(UpstreamFails|NothingSucceeds)", alertstate="firing"}
            or oncegate_requests_total{outcome=~"upstream_.*"} > oncegate_requests_total{outcome=~"upstream_.*"} offset 30s
            and on (namespace, job, route) oncegate:route_failing:now
            unless on (namespace, job) oncegate_keys_unknown offset 75s > 0
          )

      - alert: OncegateKeysUnknown
        # Waits for the end of an outage, but for at most 30 minutes. An outage never ends this alert.
        expr: >-
          sum by (namespace, job) (oncegate_keys_unknown) > 0
          unless on (namespace, job) (
            oncegate:outage
            unless on (namespace, job) ALERTS{alertname="OncegateKeysUnknown", alertstate="firing"}
            unless on (namespace, job) oncegate_keys_unknown offset 29m > 0
          )
        # A `probe` settles most of them within seconds. Keys that await a retry
        # are not in this metric.
        for: 1m
        # A team that reconciles daily can make this a ticket. No other alert waits for it.
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} has keys with an unknown outcome: {{ $value }}'
          description: >-
            These payments may have run, but no response was stored. Their retries get 409
            outcome-unknown.
          steps: >-
            1. `oncegate keys list --state unknown` lists them. Skip those that await a retry.
            2. Wait until a key has been unknown for `request_timeout`. A stalled server of the API can run the
            request even later, so restart it, or let it finish.
            3. Look each payment up in the API and at your providers, including pending ones. If you find
            nothing, test your search on a payment that did run.
            4. If it ran, use `oncegate keys resolve`. If a provider has a charge that your database lacks, don't
            release the key, not even after a refund. Resolve it before you refund, as the runbook says under
            OncegateRetryOverdue. Only if you are sure that nothing was charged, use `oncegate keys release`.
            5. If the key expires, as a webhook's does after 7 days, decide before that. A retry then runs.
          runbook_url: docs/runbook.md#oncegatekeysunknown

      - alert: OncegateRefuses
        expr: >-
          sum by (namespace, job) (
            rate(oncegate_requests_total{outcome=~"session_lost|ledger_unavailable|record_unreadable|answer_not_stored|overloaded"}[5m])
            unless on (namespace, job, instance) last_over_time(oncegate:explained[3m])
          ) / sum by (namespace, job) (rate(oncegate_requests_total[5m])) > 0.01
          unless on (namespace, job) ALERTS{alertname=~"Oncegate(SessionsLost|LeasesLapse)", alertstate="firing"}
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} responds to {{ $value | humanizePercentage }} of all requests with 503'
          description: >-
            The gateways can't use their ledger or have reached a limit. They did not send these
            requests, except with the outcomes session_lost and answer_not_stored. Those may have run.
          steps: >-
            1. Don't restart the gateways while their ledger fails, because they may hold responses that aren't
            stored yet.
            2. Find the most frequent outcome: `sum by (outcome) (rate(oncegate_requests_total[5m]))`.
            3. Read its section in docs/reference/errors.md. If the ledger is the cause, `/readyz` gives the
            reason.
          runbook_url: docs/runbook.md#oncegaterefuses

      - alert: OncegateQuorumLost
        expr: max without (cause) (oncegate:fault:named{cause="quorum"})
        for: 10s
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} reaches only {{ $value }} of the ZooKeeper servers, less than a majority'
          description: >-
            The gateway refuses protected requests. After a few seconds the keys of running requests
            become unknown. Other gateways can have the same fault.
          steps: >-
            1. Don't restart the gateways, because they may hold responses that aren't stored yet. Don't run
            `oncegate ledger init`. Don't delete any snapshot or log of ZooKeeper, because they hold your keys.
            2. Ask each server: `echo srvr | nc SERVER 2181`.
            3. Start the servers that don't respond. If all respond, check the network between them and to this
            gateway.
            4. If the election keeps repeating, change `zoo.cfg` as the runbook says, and restart the servers.
            Don't restart them again while they load their keys.
            5. Look up the payment of each unknown key, and decide about the key.
          runbook_url: docs/runbook.md#oncegatequorumlost

      - alert: OncegateSessionsLost
        expr: oncegate:sessions_lost unless on (namespace, job) oncegate:losses_wait
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} loses more than one ZooKeeper session per minute ({{ $labels.reason }})'
          description: >-
            Each loss aborts requests. Their clients get 503 session-lost, and their keys are
            unknown.
          steps: >-
            1. Check ZooKeeper: `zk_quorum_size` and `zk_operation_latency_ms`.
            2. Check whether gateways are paused, by a CPU limit or a suspended machine.
            3. Compare `ledger.zookeeper.tick_time` with `tickTime` of the servers.
            4. Look up the payment of each unknown key, and decide about the key.
          runbook_url: docs/runbook.md#oncegatesessionslost

      - alert: OncegateSessionMissing
        expr: max without (cause) (oncegate:fault:named{cause="session"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} can''t open ZooKeeper session {{ $labels.session }}'
          description: >-
            A lost session is normally replaced within seconds. Now the gateway can't reach
            ZooKeeper, or its credentials are refused. Other gateways can have the same fault.
          steps: >-
            1. Read the reason in the log. 2. Ask a server from the gateway's machine: `echo srvr |
            nc SERVER 2181`. 3. Check whether the gateway has reached `maxClientCnxns` of the
            server.
          runbook_url: docs/runbook.md#oncegatesessionmissing

      - alert: OncegateStoreUnavailable
        expr: max without (cause) (oncegate:fault:named{cause="store"})
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has no session with its ledger'
          description: >-
            The gateway can't use PostgreSQL, Redis or etcd, or the ledger there is not open. It
            refuses protected requests with 503. Other gateways can have the same fault.
          steps: >-
            1. Don't restart the gateways, because they may hold responses that aren't stored yet, and only they
            can notice lost data.
            2. `/readyz` gives the reason, and `oncegate doctor` shows what each server returns.
            3. Repair the store, or the way to it. The gateway then continues by itself. If the ledger is
            missing, look for its data. Don't run `oncegate ledger init`, or every retry runs again.
            4. Look up the payment of each unknown key, and decide about the key.
          runbook_url: docs/runbook.md#oncegatestoreunavailable

      - alert: OncegateLeasesLapse
        expr: oncegate:leases_lapsed unless on (namespace, job) oncegate:losses_wait
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} loses more than one lease per minute'
          description: >-
            Each loss aborts requests. Their clients get 503 session-lost, and their keys can be
            unknown.
          steps: >-
            1. Check the store: `oncegate_store_batch_duration_seconds`.
            2. Check whether gateways are paused, by a CPU limit or a suspended machine.
            3. Look up the payment of each unknown key, and decide about the key.
          runbook_url: docs/runbook.md#oncegateleaseslapse

  # Whether payments succeed, and whether the API is why they don't. These rules must run in this order.
  - name: oncegate-success
    rules:
      - record: oncegate:attempts
        labels: { window: 2m }
        expr: sum by (namespace, job, route, result) (increase(oncegate_attempts_total[2m]))
      - record: oncegate:attempts
        labels: { window: 10m }
        expr: sum by (namespace, job, route, result) (increase(oncegate_attempts_total[10m]))
      - record: oncegate:attempts
        labels: { window: 30m }
        expr: sum by (namespace, job, route, result) (increase(oncegate_attempts_total[30m]))

      # Ten times the window's successes, and 15 more, so that a few requests on a quiet route don't count.
      - record: oncegate:bar
        expr: 10 * oncegate:attempts{result="succeeded"} + 15

      # A route goes down if, in one window, both its usual successes and its failures exceed the bar. The value is the
      # usual successes. The first line keeps it while most requests fail, so a long outage never becomes usual.
      - record: oncegate:route_down
        expr: >-
          oncegate:route_down > oncegate:bar
          and ignoring (result) oncegate:attempts{result="failed"} > ignoring (result) oncegate:attempts{result="succeeded"}
          or quantile_over_time(0.5, oncegate:attempts{result="succeeded"}[2h]) > oncegate:bar
          and ignoring (result) oncegate:attempts{result="failed"} > ignoring (result) oncegate:bar

      # The circuit breakers that have been open for all callers for a minute, and still refuse requests.
      - record: oncegate:circuit_refuses
        expr: >-
          min_over_time(oncegate_circuit_open[1m]) == 1 and oncegate_circuit_open offset 1m == 1
          and ignoring (outcome) oncegate_requests_total{outcome="upstream_unreachable"}
          > oncegate_requests_total{outcome="upstream_unreachable"} offset 1m

      # A breaker that refuses only one caller also counts `upstream_unreachable`. These series have only such
      # refusals, because their breaker was not open for all, and no connection has failed.
      - record: oncegate:caller_refused
        expr: >-
          oncegate_requests_total{outcome="upstream_unreachable"}
          and ignoring (outcome) max_over_time(oncegate_circuit_open[5m]) == 0
          unless on (namespace, job, instance)
          rate(oncegate_upstream_connections_total{event=~"failed|tls_failed|refused"}[5m]) > 0

      # The share of a route's requests that have failed at the API in five minutes.
      - record: oncegate:failed_share
        expr: >-
          sum by (namespace, job, route) (
            rate(oncegate_requests_total{outcome=~"upstream_.*"}[5m]) unless oncegate:caller_refused
          ) / sum by (namespace, job, route) (rate(oncegate_requests_total[5m])) > 0

      # The routes whose API fails, unless another alert has the reason.
      - record: oncegate:route_failing
        expr: >-
          (
            oncegate:failed_share > 0.05
            or oncegate:failed_share and on (namespace, job, route) last_over_time(oncegate:circuit_refuses[5m])
          ) unless on (namespace, job) last_over_time(oncegate:api_explained[2m])

      # The routes whose API has failed in the last minute. A rate would need two scrapes in that minute.
      - record: oncegate:route_failing:now
        expr: >-
          sum by (namespace, job, route) (
            oncegate_requests_total{outcome=~"upstream_.*"} - oncegate_requests_total{outcome=~"upstream_.*"} offset 1m > 0
            unless oncegate:caller_refused
          ) / sum by (namespace, job, route) (oncegate_requests_total - oncegate_requests_total offset 1m > 0) > 0.05

      # The routes that are down while their API fails or returns 5xx. Both pages below could report them, and the
      # one that comes first keeps the other back.
      - record: oncegate:route_down:api
        expr: >-
          group by (namespace, job, route) (oncegate:route_down) and on (namespace, job, route) (
            last_over_time(oncegate:route_failing[5m]) or rate(oncegate_stored_failures_total[10m]) > 0
          )

      - record: oncegate:route_down:paged
        expr: >-
          oncegate:route_down:api
          and on (namespace, job) ALERTS{alertname="OncegateNothingSucceeds", alertstate="firing"}

      # On a quiet route, a few failures that meet by chance exceed 5 %, even if only one call in 200 fails.
      - record: oncegate:few_failures
        expr: >-
          sum by (namespace, job, route) (
            increase(oncegate_requests_total{outcome=~"upstream_.*"}[5m]) unless oncegate:caller_refused
          ) < 6
          and oncegate:failed_share < 0.3
          unless on (namespace, job, route) oncegate:circuit_refuses

      # The failing routes that need a page, which one burst or a few failures don't. A route stays here until it
      # recovers. It gets here in two ways:
      # - Its breaker refuses requests, or it fails now as it did 90 seconds ago. This waits while
      #   OncegateUpstreamUnhealthy is too new to be in `oncegate:api_explained`.
      # - It has failed for five minutes, which also covers a route with few requests.
      - record: oncegate:fault
        labels: { cause: api }
        expr: >-
          oncegate:route_failing and ignoring (cause) oncegate:fault{cause="api"}
          or (
            oncegate:route_failing and on (namespace, job, route) (
              oncegate:circuit_refuses or oncegate:route_failing:now and oncegate:route_failing:now offset 90s
            ) unless on (namespace, job) (
              ALERTS{alertname="OncegateUpstreamUnhealthy"}
              unless ALERTS{alertname="OncegateUpstreamUnhealthy", alertstate="firing"} offset 2m
            )
            or oncegate:route_failing and oncegate:route_failing offset 1m and oncegate:route_failing offset 2m
            and oncegate:route_failing offset 3m and oncegate:route_failing offset 4m
            and oncegate:route_failing offset 5m
          ) unless on (namespace, job) last_over_time(oncegate:route_down:paged[6m])
          unless oncegate:few_failures

      # The route that the alert names, chosen like the gateway above. None is chosen for five minutes after a page
      # has ended, because the routes recover one by one.
      - record: oncegate:fault:named
        labels: { cause: api }
        expr: >-
          oncegate:fault{cause="api"} and oncegate:fault:named
          or topk by (namespace, job) (1,
            oncegate:fault{cause="api"}
            unless on (namespace, job, cause) (oncegate:fault:named unless oncegate:fault:named offset 5m)
            unless (oncegate:fault offset 2m and on (namespace, job, cause) oncegate:fault:named)
            unless on (namespace, job, cause) (
              last_over_time(oncegate:fault:named[5m])
              unless on (namespace, job, cause) (oncegate:fault and oncegate:fault:named)
            )
          )

      - alert: OncegateUpstreamFails
        # If only one API fails, its routes share a page.
        expr: >-
          max without (cause) (
            oncegate:fault:named{cause="api"}
            or oncegate:fault{cause="api"} and on (namespace, job) count by (namespace, job) (oncegate:api_failing) > 1
          )
        labels: { severity: page }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.route }} fail at the API'
          description: >-
            The API can't be reached, breaks off, is too slow, or responds with an error. Requests that an
            open circuit breaker refuses with 503 count, too, but they were not sent. Other routes of this
            API can also fail.
          steps: >-
            1. Find the most frequent outcome: `sum by (route, outcome) (rate(oncegate_requests_total[5m]))`.
            2. Fix the API. If a circuit breaker is open for one operation, the log names it. The breaker closes
            by itself. Don't release 502 or 504 with `responses`, or a 503 that can follow a charge.
            3. Look up the payments of the unknown keys and the stored 5xx, because they may have run. Release
            only those that did not.
          runbook_url: docs/runbook.md#oncegateupstreamfails

      - alert: OncegateNothingSucceeds
        # Waits while another alert has the reason, and for five minutes after that.
        expr: >-
          count by (namespace, job) (
            group by (namespace, job, route) (oncegate:route_down)
            unless (oncegate:route_down:api and on (namespace, job) last_over_time(oncegate:fault{cause="api"}[5m]))
          )
          unless on (namespace, job) last_over_time(oncegate:explained[5m])
          unless on (namespace, job) last_over_time(
            ALERTS{alertname=~"Oncegate(Refuses|SessionsLost|LeasesLapse|UpstreamUnhealthy|VerifierUnavailable)"}[5m]
          )
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'Almost no protected request succeeds on {{ $value }} of the routes of {{ $labels.job }}'
          description: >-
            Requests arrive, but the API or the gateway refuses nearly all of them. These routes usually
            have successes.
          steps: >-
            1. The query `oncegate:route_down` names the routes.
            2. Ask what was deployed or reloaded.
            3. `oncegate report` has the latest cause.
            4. After the repair, look up the payments of the unknown keys and the stored errors, because they
            may have run. Release only those that did not.
          runbook_url: docs/runbook.md#oncegatenothingsucceeds

      - alert: OncegateRouteMostlyFails
        expr: >-
          sum by (namespace, job, route) (increase(oncegate_attempts_total{result="failed"}[6h]))
          > 10 * sum by (namespace, job, route) (increase(oncegate_attempts_total{result="succeeded"}[6h])) + 4
          unless on (namespace, job, route) last_over_time(oncegate:route_down[6h])
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Over nine in ten protected requests of {{ $labels.route }} have failed in six hours'
          description: >-
            The route may never have worked, or it is too quiet for a page. Or most of its requests come
            from a bot.
          steps: >-
            1. Ask what was deployed or reloaded. 2. `oncegate report` has the latest cause, and the
            gateway's own refusals. 3. Try a payment yourself.
          runbook_url: docs/runbook.md#oncegateroutemostlyfails

  - name: oncegate-gateways
    rules:
      # No gateway of the job responds. While other jobs remain, a job is forgotten after an hour,
      # or as soon as its targets have left Prometheus, because somebody may have removed it on
      # purpose.
      - record: oncegate:gone
        expr: >-
          group by (namespace, job) (
            last_over_time(oncegate_build_info[1h]) and on (namespace, job) up == 0
            or (last_over_time(oncegate_build_info[5m]) or oncegate:gone) and on () absent(oncegate_build_info)
          ) unless on (namespace, job) oncegate_build_info
          or on () absent(oncegate_build_info)

      - alert: OncegateGone
        # Targets that have left Prometheus get five minutes, because a deploy also removes them.
        expr: oncegate:gone and on (namespace, job) (up == 0 or oncegate:gone offset 4m)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'no gateway responds'
          description: >-
            All gateways are down, or Prometheus can't find them. While they are down, no request is
            forwarded.
          steps: >-
            1. Ask a gateway: `oncegate health --admin ADDRESS`.
            2. If it responds, check the targets in Prometheus.
            3. If it does not, read the last lines of its log and start it. If its ledger is missing, don't
            create a new one. With a new ledger, or with traffic that goes straight to the API, every retry runs
            again.
            4. Look up the payment of each unknown key, and decide about the key.
          runbook_url: docs/runbook.md#oncegategone

      - alert: OncegateDown
        expr: >-
          up == 0 and on (namespace, job, instance) last_over_time(oncegate_build_info[1h])
          and on (namespace, job) oncegate_build_info
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} does not respond'
          description: >-
            This gateway responded within the last hour. If it has died, the keys of its running
            requests are unknown.
          steps: >-
            1. Check whether the process is running, and read its log.
            2. Start it again. If its ledger is missing, don't create a new one, or every retry runs again.
            3. Run `oncegate keys list --state unknown`. Look up the payment of each unknown key, and decide
            about the key.
          runbook_url: docs/runbook.md#oncegatedown

      - alert: OncegateReloadRefused
        expr: max by (namespace, job, instance) (oncegate_reload_refused) > 0
        # An operator who reloads by hand sees the error, and gets time to correct it.
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has refused its configuration file'
          description: >-
            The gateway still uses its previous configuration, so no change in the file is in effect. If the
            file is invalid, the next start fails.
          steps: >-
            1. Read the reason in the gateway's log.
            2. Correct the file, and reload.
            3. Don't restart with a file that names another ledger before you have moved the keys, or their
            retries run again.
            4. If any other change needs a restart, restart the gateway.
          runbook_url: docs/runbook.md#oncegatereloadrefused

      - alert: OncegateLogLinesDropped
        expr: increase(oncegate_log_lines_dropped_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} drops log lines'
          description: >-
            The program that reads the gateway's log is too slow. Requests are not affected.
          steps: >-
            1. Check the log collector and its disk. 2. If `log.level` is `debug` or `trace`, change
            it to `info`.
          runbook_url: docs/runbook.md#oncegateloglinesdropped

      - alert: OncegateHandshakesFail
        expr: >-
          sum by (namespace, job) (rate(oncegate_tls_handshakes_total{result!="ok"}[5m]))
          / (sum by (namespace, job) (rate(oncegate_tls_handshakes_total[5m])) > 0) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the TLS handshakes with {{ $labels.job }} fail'
          description: >-
            Clients do not accept the gateway's certificate, have none that the gateway accepts, or do
            not speak TLS.
          steps: >-
            1. Find out how they fail: `sum by (result)
            (rate(oncegate_tls_handshakes_total[5m]))`. 2. Connect with `openssl s_client`. 3. Set
            `log.level: debug` to see the reason of each failure.
          runbook_url: docs/runbook.md#oncegatehandshakesfail

      - alert: OncegateCertificateExpires
        expr: >-
          min by (namespace, job, file) (oncegate_certificate_expiry_timestamp_seconds) - time()
          < 14 * 24 * 3600
        labels: { severity: ticket }
        annotations:
          summary: 'the certificate in {{ $labels.file }} of {{ $labels.job }} expires in {{ $value | humanizeDuration }}'
          description: >-
            After that, the other side refuses new connections. With a certificate for the ledger,
            protected requests get 503.
          steps: >-
            1. Find the gateway: `oncegate_certificate_expiry_timestamp_seconds`.
            2. Replace the file, and with `certificate` also `private_key`. No restart is needed.
            3. In `ca`, keep the old CA beside the new one until all servers have new certificates.
          runbook_url: docs/runbook.md#oncegatecertificateexpires

  - name: oncegate-requests
    rules:
      # The APIs whose calls fail.
      - record: oncegate:api_failing
        expr: >-
          group by (namespace, job, upstream) (
            rate(oncegate_upstream_duration_seconds_count{status_class=~"none|5xx"}[2m]) > 0
            or rate(oncegate_upstream_connections_total{event=~"failed|tls_failed|refused"}[2m]) > 0
          )

      # An API has paged as unhealthy, and no other one fails. The metrics don't have a route's API.
      - record: oncegate:api_explained
        expr: >-
          group by (namespace, job) (ALERTS{alertname="OncegateUpstreamUnhealthy", alertstate="firing"})
          unless on (namespace, job) (
            oncegate:api_failing unless on (namespace, job, upstream) ALERTS{alertname="OncegateUpstreamUnhealthy"}
          )

      - alert: OncegateRetryOverdue
        expr: max by (namespace, job) (oncegate_awaiting_retry_oldest_seconds) > 3600
        labels: { severity: ticket }
        annotations:
          summary: 'a key of {{ $labels.job }} has awaited its retry for over an hour'
          description: >-
            Its client has given up, or its retries keep failing. A provider may have a charge for
            which your database has no row.
          steps: >-
            1. `oncegate keys list --state unknown` lists such keys.
            2. Let the client repeat the request with the same key.
            3. If it can't, look the payment up, also at the provider, and decide about the key. If the provider
            has a charge, don't release the key, not even after a refund.
            4. If the order is the key, keep such a charge. Record the payment, and resolve the key as a
            success.
            5. Otherwise resolve the key with a 402. Refund only after that command has succeeded.
          runbook_url: docs/runbook.md#oncegateretryoverdue

      - alert: OncegateReceiptsSuspended
        expr: max by (namespace, job, route) (oncegate_setting_suspended{setting="receipts"}) > 0
        labels: { severity: page }
        annotations:
          summary: 'a server of the route {{ $labels.route }} keeps no receipts'
          description: >-
            It responded with success, but did not repeat Idempotency-Receipt. A payment may have
            run twice. Until a reload, the gateway that noticed sends no retries of unknown keys.
          steps: >-
            1. Don't reload or restart any gateway yet, or unknown keys can run again.
            2. Stop the server that lacks the middleware, or deploy the middleware to it. If all have it, find
            the proxy that removes the header.
            3. Find a gateway that noticed: `oncegate_setting_suspended > 0`. Run `oncegate keys list --state
            unknown` there, because the others show these keys as awaiting a retry.
            4. Look up each payment, and resolve or release every unknown key of the route.
            5. Search the API for payments that ran twice, and undo the second run.
            6. Only then reload the gateways.
          runbook_url: docs/runbook.md#oncegatereceiptssuspended

      - alert: OncegateRouteBypassed
        expr: max by (namespace, job, route) (oncegate_route_mode{mode="bypass"}) > 0
        labels: { severity: page }
        annotations:
          summary: 'the route {{ $labels.route }} has `mode: bypass`'
          description: >-
            A gateway forwards all its requests. Every retry runs again, even if its key is stored.
          steps: >-
            1. Check the ledger with `oncegate doctor`.
            2. Once it works, write `mode: protect`, and reload all gateways.
            3. Search the API for payments that ran twice, and undo the second run.
            4. Look up each unknown key before you release it, because its retry may have run in the meantime.
          runbook_url: docs/runbook.md#oncegateroutebypassed

      - alert: OncegateExpectContinueSuspended
        expr: max by (namespace, job, route) (oncegate_setting_suspended{setting="expect_continue"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'the API of the route {{ $labels.route }} contradicts `expect_continue`'
          description: >-
            It acted or failed before it had the body, or it doesn't support `Expect`. Until a reload,
            the gateway that noticed sends bodies at once.
          steps: >-
            1. Read the reason in the log: search for `contradicts a setting`. 2. Remove the setting
            from the route, and reload. 3. If the API acted without the body, look for duplicates.
          runbook_url: docs/runbook.md#oncegateexpectcontinuesuspended

      - alert: OncegateFailuresStored
        expr: sum by (namespace, job, route) (increase(oncegate_stored_failures_total[1h])) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'route {{ $labels.route }} has stored responses of 5xx'
          description: >-
            Retries of these requests get the same failure until their keys expire, even if the API
            works again.
          steps: >-
            1. `oncegate keys list --status 5xx` lists them.
            2. Look each payment up, in the API and at the provider, because a 500 can follow a commit.
            3. Only if it did not run, use `oncegate keys release --completed`.
            4. If it ran, leave its key, also after a refund. Tell the caller not to retry, because a retry pays
            again once the key has expired.
          runbook_url: docs/runbook.md#oncegatefailuresstored

      - alert: OncegateControlsMissed
        # An index that only lags misses some controls, too, but then keys are freed.
        expr: >-
          sum by (namespace, job) (increase(oncegate_probes_total{result="control_missed"}[15m])) > 0
          unless sum by (namespace, job) (increase(oncegate_probes_total{result="released"}[15m])) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'a probe of {{ $labels.job }} does not find requests that have succeeded'
          description: >-
            Its search is wrong or far behind, so `release_after` frees no key. Don't trust its
            "not found" either.
          steps: >-
            1. Don't use `keys release --not-found`. Decide about urgent keys from the API's database.
            2. Find the route in the log: search for `frees no key`.
            3. Run `oncegate probe` with the key of a recent payment.
            4. Correct the `probe`, or repair the API's search.
          runbook_url: docs/runbook.md#oncegatecontrolsmissed

      - alert: OncegateKeysIgnored
        expr: sum by (namespace, job, route) (increase(oncegate_keys_ignored_total[1h])) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'route {{ $labels.route }} ignores the idempotency keys of requests'
          description: >-
            Clients send POST or PATCH requests with a key, but this route does not protect them.
            Each retry runs again.
          steps: >-
            1. Find an example in the log: search for `does not protect it`.
            2. Run `oncegate check`.
            3. Correct the `match` of the protected route, or add one for this path.
            4. Look for duplicates at the API.
          runbook_url: docs/runbook.md#oncegatekeysignored

      - alert: OncegateOrdersBlocked
        # On other routes, a client can take a new key.
        expr: >-
          sum by (namespace, job, route) (increase(oncegate_blocked_total[1h])) > 0
          and on (namespace, job, route) oncegate_route_has_orders == 1
        labels: { severity: ticket }
        annotations:
          summary: 'route {{ $labels.route }} has blocked requests to pay an order'
          description: >-
            A buyer got a stored 4xx or 5xx, or `key-reused`, and may be unable to pay. The first
            request may have charged the buyer.
          steps: >-
            1. Fix the cause of the errors.
            2. List the orders: `oncegate keys list --route ROUTE --status 4xx`, and again with `5xx`.
            3. Look each order up at the provider. A missing row in an export proves nothing.
            4. Release only the unpaid orders, by their ids: `oncegate keys release --completed ID`. Don't
            release by `--status`, which includes charged orders.
            5. Leave the charged orders blocked, also after a refund.
          runbook_url: docs/runbook.md#oncegateordersblocked

      - alert: OncegatePossibleDuplicates
        expr: sum by (namespace, job, route) (increase(oncegate_possible_duplicates_total[1h])) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Equal requests ran under two scopes on the route {{ $labels.route }}'
          description: >-
            A client may have paid twice, because it retried with a renewed credential. Or two callers
            chose the same key and body.
          steps: >-
            1. Search the log for "ran under another scope".
            2. Look at both keys with `oncegate keys show`.
            3. If one caller sent both, confirm both charges at the API, and undo the second one.
            4. Search the API for more. Then give the route a verifier.
          runbook_url: docs/runbook.md#oncegatepossibleduplicates

      - alert: OncegateVerifierUnavailable
        expr: >-
          sum by (namespace, job, verifier) (rate(oncegate_verifications_total{result="unavailable"}[4m]))
          / sum by (namespace, job, verifier) (rate(oncegate_verifications_total[4m])) > 0.05
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'The verifier {{ $labels.verifier }} fails for {{ $value | humanizePercentage }} of its requests'
          description: >-
            These requests get 503, even if their responses are stored. The gateways did not send
            them.
          steps: >-
            1. Don't restart gateways: they would lose the issuer's last keys. Don't remove the verifier: that
            changes every key id, so retries would run again.
            2. Run `oncegate doctor`, which tries each verifier.
            3. Repair its service, or the way to it.
          runbook_url: docs/runbook.md#oncegateverifierunavailable

      - alert: OncegateVerifierRefuses
        expr: >-
          sum by (namespace, job, verifier) (increase(oncegate_verifications_total{result=~"invalid|forbidden"}[15m])) > 5
          > sum by (namespace, job, verifier) (increase(oncegate_verifications_total[15m])) / 2
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'The verifier {{ $labels.verifier }} refuses most requests'
          description: >-
            Its settings may no longer fit the issuer or the sender. Senders of webhooks give up after
            some time, and then their events are lost.
          steps: >-
            1. Read the `detail` of a refusal.
            2. Check the verifier's issuer, audience or secrets, and the gateways' clocks.
            3. Let the sender deliver its failed events again.
          runbook_url: docs/runbook.md#oncegateverifierrefuses

      - alert: OncegateUpstreamUnhealthy
        expr: >-
          min by (namespace, job, upstream) (max by (namespace, job, instance, upstream) (oncegate_upstream_healthy)) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'no server of {{ $labels.upstream }} is healthy'
          description: >-
            All servers of this API fail their health checks. The gateway refuses protected requests
            with 502 and sends nothing. Their keys stay free.
          steps: >-
            1. `oncegate doctor --config FILE` shows what each server returns. 2. Fix the API. 3. If
            the API works, correct the upstream's `health`.
          runbook_url: docs/runbook.md#oncegateupstreamunhealthy

      - alert: OncegateStaleConnections
        expr: >-
          sum by (namespace, job, upstream) (increase(oncegate_upstream_connections_total{event="stale"}[10m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.upstream }} closes connections that {{ $labels.job }} still uses'
          description: >-
            The API closed an idle connection right after a protected request was sent on it. The payment
            may have run. Its key is unknown, unless `receipts` let the gateway send it again.
          steps: >-
            1. Find out after how many seconds the API closes idle connections. 2. Set the upstream's
            `idle_timeout` below that time, or write `keyed_connections: fresh`. 3. Look up the payment
            at the API, and decide about the unknown key.
          runbook_url: docs/runbook.md#oncegatestaleconnections

      - alert: OncegateReplaysJump
        expr: >-
          (
            sum by (namespace, job, route) (rate(oncegate_requests_total{outcome=~"replayed|joined"}[10m]))
            / (sum by (namespace, job, route) (rate(oncegate_requests_total{outcome=~"executed|replayed|joined"}[10m])) > 0.1)
          ) > 0.2
          and
          (
            sum by (namespace, job, route) (rate(oncegate_requests_total{outcome=~"replayed|joined"}[10m]))
            / sum by (namespace, job, route) (rate(oncegate_requests_total{outcome=~"executed|replayed|joined"}[10m]))
          ) > 3 * (
            sum by (namespace, job, route) (rate(oncegate_requests_total{outcome=~"replayed|joined"}[1h] offset 10m))
            / sum by (namespace, job, route) (rate(oncegate_requests_total{outcome=~"executed|replayed|joined"}[1h] offset 10m))
          )
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.route }} are retries'
          description: >-
            Clients retry three times as often as an hour ago. Nothing runs twice. Either responses
            don't reach the clients, or a client uses one key for several payments.
          steps: >-
            1. Compare `oncegate_request_duration_seconds` with the timeouts of the clients.
            2. Check whether a single caller causes the retries.
            3. If so, ask whether each payment gets a new key. Otherwise only the first has run, and the caller
            believes that all did.
          runbook_url: docs/runbook.md#oncegatereplaysjump

  - name: oncegate-ledger
    rules:
      # The creation time of a ledger that has stopped after a loss.
      - record: oncegate:stopped
        expr: max by (namespace, job) (oncegate_ledger_created_timestamp_seconds and oncegate_ledger_stopped > 0)

      - alert: OncegateLedgerSlow
        expr: >-
          histogram_quantile(0.99, sum by (namespace, job, phase, le) (rate(oncegate_ledger_duration_seconds_bucket{phase=~"begin|commit"}[5m]))) > 0.25
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'the ledger takes {{ $value | humanizeDuration }} for {{ $labels.phase }}'
          description: >-
            1 % of the requests wait this long for the ledger. When it reaches `ledger.timeout`,
            requests are refused.
          steps: >-
            1. Check the disk of the ledger, or of its servers. 2. With ZooKeeper, compare
            `zk_operation_latency_ms` by operation. 3. Check whether the machine has enough CPU and
            memory.
          runbook_url: docs/runbook.md#oncegateledgerslow

      - alert: OncegateRecordsUnreadable
        expr: sum by (namespace, job) (increase(oncegate_requests_total{outcome="record_unreadable"}[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.job }} can''t read some records'
          description: >-
            A newer version wrote them, they are damaged, or the gateway has no right to read them.
            It refuses their keys with 503 record-unreadable.
          steps: >-
            1. If gateways of several versions are running, finish the upgrade.
            2. Read the reason in the log. If `answer_secrets` lacks a secret, add it.
            3. With ZooKeeper, check whether `ledger.zookeeper.auth` has changed.
            4. Don't delete a damaged record, unless the API shows that its payment did not run.
          runbook_url: docs/runbook.md#oncegaterecordsunreadable

      - alert: OncegateLedgerLostData
        expr: max by (namespace, job) (oncegate_ledger_stopped) > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} has stopped, because its ledger has lost data'
          description: >-
            The servers lack writes that they had acknowledged, usually after a restore or a failover.
            Protected requests get 503, because any of them could be the retry of a lost payment.
          steps: >-
            1. Keep the gateways running, because only they remember the lost writes. With ZooKeeper, stop only
            old ones that don't export `oncegate_ledger_stopped`.
            2. Run `oncegate doctor`. If a server has left its cluster, or two take writes, first follow
            OncegateServerLeftCluster or OncegateTwoPrimaries.
            3. Start the servers with their newest data, if it exists. With ZooKeeper, check each server as the
            runbook says, and replace one that lacks writes.
            4. If the data is gone, consider waiting until clients have stopped retrying.
            5. Only then run `oncegate ledger accept-loss`. Retries of lost payments run again.
            6. Decide about the unknown keys, and look for duplicates in the API. Search the logs for `outcome
            could not be stored`: those payments ran, but the ledger may not list them.
          runbook_url: docs/runbook.md#oncegateledgerlostdata

      - alert: OncegateServerLeftCluster
        expr: max by (namespace, job, server) (oncegate_ledger_server_left) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.server }} has left the cluster of {{ $labels.job }}'
          description: >-
            The servers form two clusters. The gateways pass over this server, or return 503. One that
            starts and reaches only the wrong side could run a key again.
          steps: >-
            1. Don't run `accept-loss` until the cluster is whole.
            2. Find out which side has the keys, with `oncegate doctor`. If both have a ledger, the runbook says
            which to keep.
            3. Stop the other side, and move its data away. Don't remove the data of the side with the keys,
            even if etcd's log asks for that.
            4. Let the stopped servers join as empty members, one at a time.
            5. If a gateway has used the wrong side, look for duplicates in the API.
          runbook_url: docs/runbook.md#oncegateserverleftcluster

      - alert: OncegateLedgerReplaced
        # The first part finds a ledger that is new to the job. The second finds gateways that serve from
        # different ledgers. It only counts those with a session, so it skips embedded ledgers, and the closed
        # one of a move. A ledger that has stopped has paged already.
        expr: >-
          (
            max by (namespace, job) (oncegate_ledger_created_timestamp_seconds)
            != max by (namespace, job) (last_over_time(oncegate_ledger_created_timestamp_seconds[1d] offset 30m))
            or count by (namespace, job) (
              count_values by (namespace, job) (
                "created",
                oncegate_ledger_created_timestamp_seconds and on (namespace, job, instance) (
                  zk_session_state{state="connected"} > 0 or oncegate_store_sessions > 0
                )
              )
            ) > 1
          )
          unless max by (namespace, job) (oncegate_ledger_created_timestamp_seconds) == last_over_time(oncegate:stopped[35m])
        # A new gateway can report the new ledger before an older one finds the loss and stops it.
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} uses another ledger than before, or two at once'
          description: >-
            One ledger does not have the keys of the other, so their retries run again.
          steps: >-
            1. If OncegateLedgerLostData fires, too, follow that alert instead.
            2. If you did not intend this, stop only the gateways that use the new ledger.
            `oncegate_ledger_created_timestamp_seconds` shows them.
            3. Bring the old ledger back: check `ledger` in the configuration, and the ledger's volumes.
            4. Look for duplicates in the API since the new ledger was created.
          runbook_url: docs/runbook.md#oncegateledgerreplaced

      - alert: OncegateRecordsLost
        expr: sum by (namespace, job) (increase(oncegate_records_looks_total{result="behind"}[2m])) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} misses responses that were in PostgreSQL'
          description: >-
            No server of the record store has all responses that have left ZooKeeper. All keys that
            ZooKeeper does not know get 503, because one of them could be a payment that was made.
          steps: >-
            1. `oncegate doctor` shows what each server lacks.
            2. Start the server that has the data, or repair its replication.
            3. If the data is gone for good, consider waiting until clients have stopped retrying.
            4. Only then run `oncegate records accept-loss`. Retries of lost payments run again.
          runbook_url: docs/runbook.md#oncegaterecordslost

      - alert: OncegateRecordsWait
        expr: >-
          max by (namespace, job) (oncegate_records_waiting)
          > 0.5 * max by (namespace, job) (oncegate_records_max_waiting)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} responses of {{ $labels.job }} wait in ZooKeeper'
          description: >-
            They can't leave for PostgreSQL. Once `ledger.records.max_waiting` is reached, requests
            with new keys get 503.
          steps: >-
            1. `oncegate doctor` shows why PostgreSQL accepts no writes. 2. Check its disk, and
            whether there is a primary. 3. Restart any gateway that lacks `ledger.records` with it.
          runbook_url: docs/runbook.md#oncegaterecordswait

      - alert: OncegateRecordsLate
        expr: max by (namespace, job) (oncegate_records_oldest_seconds) > 600
        labels: { severity: ticket }
        annotations:
          summary: 'responses of {{ $labels.job }} have been in ZooKeeper for {{ $value | humanizeDuration }}'
          description: >-
            They should leave for PostgreSQL after a minute. ZooKeeper needs more and more memory.
          steps: >-
            1. One gateway's log says why they stay. 2. Usually a gateway without
            `ledger.records` is still running, or PostgreSQL accepts no writes.
          runbook_url: docs/runbook.md#oncegaterecordslate

      - alert: OncegateRoutesConflict
        expr: max by (namespace, job, instance) (oncegate_key_rule_conflicts) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} lacks a protected route of its ledger'
          description: >-
            It returns 503 to requests of that route that have a key. Other requests work.
          steps: >-
            1. Find the route in the gateway's log.
            2. Give all gateways the configuration with that route.
            3. If you wanted to end its protection, give it `mode: retire`.
          runbook_url: docs/runbook.md#oncegateroutesconflict

      - alert: OncegateSweepStopped
        expr: max by (namespace, job, instance) (oncegate_sweep_stopped) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'keys expire late at {{ $labels.instance }}'
          description: >-
            Its clock differs from the ledger's clock by more than 5 minutes. The larger the difference,
            the later keys expire, and the more the ledger grows. `keyless` windows can last longer, too.
          steps: >-
            1. With an embedded ledger, don't restart while the clock is ahead, or retries of stored keys run
            again.
            2. Compare the clocks of the gateways and the ledger's servers with `chronyc tracking`.
            3. Correct the wrong one. Keys then expire on time again.
            4. If an embedded ledger started with a clock that was behind, decide about the unknown keys, and
            wait for `retention.completed`.
            5. Only then restart an embedded ledger that started with the wrong time, or whose machine was
            paused. Other ledgers need no restart.
          runbook_url: docs/runbook.md#oncegatesweepstopped

      - alert: OncegateAnswersDropped
        expr: sum by (namespace, job, route, reason) (increase(oncegate_answers_dropped_total{reason!="max_stored_body"}[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: responses of {{ $labels.route }} are not stored
          description: >-
            `limits.{{ $labels.reason }}` is reached. Requests still run once, but their retries get 409
            not-replayable instead of the response.
          steps: >-
            1. `stored_bytes_per_scope`: find the caller in the access log of the API.
            2. `stored_bytes`: raise the limit if the ledger has room. Or shorten `retention.completed`, but
            late retries then run again sooner.
          runbook_url: docs/runbook.md#oncegateanswersdropped

  - name: oncegate-zookeeper
    rules:
      - alert: OncegateServerDown
        expr: zk_quorum_size < zk_ensemble_size unless on (namespace, job, instance) oncegate:fault{cause="quorum"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} reaches only {{ $value }} of the ZooKeeper servers'
          description: >-
            The others still have a majority. The next failure can stop all protected requests.
          steps: >-
            1. Ask each server: `echo srvr | nc SERVER 2181`. 2. Start the one that does not
            respond. 3. If it is running, check that the gateway can reach it.
          runbook_url: docs/runbook.md#oncegateserverdown

      - alert: OncegateWatchFanOut
        expr: >-
          sum by (namespace, job) (rate(zk_watch_notifications_total[5m]))
          / (sum by (namespace, job) (rate(zk_lock_releases_total{waiters="yes"}[5m])) > 0.1) > 2
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'each released lock wakes {{ $value | humanize }} waiting requests'
          description: >-
            The normal number is 1. More means that lock nodes disappear without being released:
            gateways die, or another program uses the same nodes.
          steps: >-
            1. Check `zk_session_expired_total` for lost sessions. 2. Check whether gateways
            restart. 3. Check whether another program uses locks below the same root.
          runbook_url: docs/runbook.md#oncegatewatchfanout

      - alert: OncegateLocksPile
        expr: >-
          max by (namespace, job) (zk_ephemeral_nodes_per_key_max)
          > count by (namespace, job) (oncegate_build_info)
        labels: { severity: ticket }
        annotations:
          summary: 'one key had {{ $value }} lock nodes'
          description: >-
            That is more than there are gateways, and each gateway needs only one. The others belong
            to ended processes or to another program.
          steps: >-
            1. After a restart, wait for `session_timeout`. 2. Find the key: `oncegate keys list
            --state in_progress`. 3. List its nodes in `zkCli.sh` with `ls` and `stat`.
            `ephemeralOwner` is the session.
          runbook_url: docs/runbook.md#oncegatelockspile

      - alert: OncegateLocksStay
        expr: >-
          sum by (namespace, job, instance) (zk_ephemeral_nodes_total) > 0
          and sum by (namespace, job, instance) (oncegate_keys_in_flight) == 0
          and sum by (namespace, job, instance) (oncegate_waiters) == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} runs no request, but has lock nodes: {{ $value }}'
          description: >-
            A lock should end with its request. Retries of these keys wait, or get 409 in-progress.
          steps: >-
            1. Find the keys: `oncegate keys list --state in_progress`.
            2. Save the log.
            3. Restart this gateway. That releases the locks.
            4. Look up the payment of each unknown key, and decide about the key.
          runbook_url: docs/runbook.md#oncegatelocksstay

      - alert: OncegateEnsembleSlow
        # One ticket for the ensemble, with the seconds of its slowest kind of operation.
        expr: >-
          max by (namespace, job) (
            histogram_quantile(0.99, sum by (namespace, job, operation, le) (rate(zk_operation_latency_ms_bucket[5m]))) > 200
          ) / 1000
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'ZooKeeper takes {{ $value | humanizeDuration }} to respond to {{ $labels.job }}'
          description: >-
            For the slowest kind of operation, 1 % of the calls take this long. If they take seconds,
            gateways lose their sessions.
          steps: >-
            1. Check `zk_avg_latency` and `zk_outstanding_requests`: `echo mntr | nc SERVER 2181`.
            2. Look for `fsync` warnings in the logs of the servers. 3. Check whether the servers
            write a snapshot or collect garbage at these times.
          runbook_url: docs/runbook.md#oncegateensembleslow

      - alert: OncegateHeapUnknown
        # The size falls with each sweep, which must not close the ticket.
        expr: >-
          max by (namespace, job) (
            max_over_time(oncegate_store_size_bytes[1h]) > 256 * 1024 * 1024
            and oncegate_store_capacity_bytes == Inf
            and on (namespace, job, instance) zk_session_state
          )
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'the keys of {{ $labels.job }} take {{ $value | humanize1024 }}B of the heap of ZooKeeper, without a limit'
          description: >-
            If they fill the heap, all servers run out of memory together. That stops payments and the
            ensemble's other users.
          steps: >-
            1. Find the smallest `-Xmx` of the servers, and subtract what their other users need. 2. If that is
            less than twice the size of the keys, first enlarge the heap. 3. Write it into
            `ledger.zookeeper.heap`, and reload each gateway.
          runbook_url: docs/runbook.md#oncegateheapunknown

  - name: oncegate-stores
    rules:
      - alert: OncegateRollCallStuck
        expr: max by (namespace, job) (oncegate_store_roll_call) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} waits for a gateway that is silent since a failover'
          description: >-
            Only that gateway can check that the new server has its writes. Until then, protected
            requests get 503.
          steps: >-
            1. Don't restart any gateway, because a new process doesn't know what the old one wrote.
            2. `oncegate doctor` names the silent gateway. If it is running, let it reach the new server.
            3. If it is gone, and the old server still has the lost writes, stop the new server and start the
            old one.
            4. Only if the gateway is gone, run `oncegate ledger accept-loss`. Retries of its lost keys run
            again.
            5. Decide about the unknown keys, and look for duplicates around the failover.
          runbook_url: docs/runbook.md#oncegaterollcallstuck

      - alert: OncegateTwoPrimaries
        # Sentinel leaves an old primary writable for some seconds.
        expr: max by (namespace, job, servers) (oncegate_store_several_primaries) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.servers }} both take writes for {{ $labels.job }}'
          description: >-
            A failover has left the old primary running, or a standby has come back empty. The gateways use
            one of the servers, or refuse protected requests. A gateway that can't reach both could
            run a key again.
          steps: >-
            1. Keep the gateways running, because they write their keys back.
            2. Search the logs for `two primaries have both served`. If you find it, stop the server that has
            served fewer payments. Run `oncegate doctor`, and accept the loss on the other. Then look for
            duplicates in the API since the failover.
            3. Otherwise stop the replaced or empty server, or make it a replica. The log line `several servers
            take writes` names the server in use as `chosen`.
          runbook_url: docs/runbook.md#oncegatetwoprimaries

      - alert: OncegateRanTwiceInFailover
        expr: sum by (namespace, job) (increase(oncegate_store_conflicts_total[1h])) > 0
        labels: { severity: page }
        annotations:
          summary: 'keys of {{ $labels.job }} may have run twice around a failover'
          description: >-
            A gateway came back after the others had continued without it. They had run keys that only it
            still knew.
          steps: >-
            1. Search the logs for `may have run twice`.
            2. Look these keys up in the API. An unknown one may have paid in its other attempt.
            3. Refund the duplicates.
          runbook_url: docs/runbook.md#oncegaterantwiceinfailover

      - alert: OncegateGatewaySkipped
        expr: sum by (namespace, job) (increase(oncegate_store_gateways_skipped_total[1h])) > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.job }} has continued after a failover without one of its gateways'
          description: >-
            `after_restart: trust` allows that. If the failover lost that gateway's last writes, retries of
            those keys run again.
          steps: >-
            1. Search the log for `without a gateway`, which has its name and the span. 2. Unless replication
            is synchronous, look for duplicates in the API in that span.
          runbook_url: docs/runbook.md#oncegategatewayskipped

      - alert: OncegateStoreFails
        expr: >-
          sum by (namespace, job) (rate(oncegate_store_batches_total{result="failed"}[5m]))
          / sum by (namespace, job) (rate(oncegate_store_batches_total[5m])) > 0.05
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the transactions of {{ $labels.job }} fail'
          description: >-
            The gateways send them again, so requests take longer. If the failures last for a
            `session_timeout`, requests are aborted.
          steps: >-
            1. Read the error in the log of a gateway. 2. Check whether a pooler or a load balancer closes
            connections. 3. Check the replicas that the store waits for.
          runbook_url: docs/runbook.md#oncegatestorefails

      - alert: OncegateStoreNearlyFull
        # The capacity falls while another program fills the disk of an embedded ledger. Each of three
        # windows must fall fast enough to fill it in two hours, so that one copied file does not count.
        expr: >-
          max by (namespace, job) (
            oncegate_store_size_bytes / oncegate_store_capacity_bytes > 0.8
            or oncegate_store_size_bytes / oncegate_store_capacity_bytes
            and -12 * delta(oncegate_store_capacity_bytes[10m]) > oncegate_store_capacity_bytes - oncegate_store_size_bytes
            and -12 * delta(oncegate_store_capacity_bytes[10m] offset 10m) > oncegate_store_capacity_bytes - oncegate_store_size_bytes
            and -12 * delta(oncegate_store_capacity_bytes[10m] offset 20m) > oncegate_store_capacity_bytes - oncegate_store_size_bytes
          )
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'the store of {{ $labels.job }} is {{ $value | humanizePercentage }} full'
          description: >-
            At 100 %, requests with new keys get 503 overloaded. Stored responses are still
            replayed. Below 80 %, another program is about to fill the ledger's disk.
          steps: >-
            1. Never delete keys by hand, or let Redis evict them, because their retries would run again.
            2. Embedded: enlarge the disk, or free some space, but keep the ledger's file and its `.reserve`
            file.
            3. Redis: raise `maxmemory`.
            4. etcd: compact and defragment, or raise its quota, and then `ledger.etcd.quota`.
            5. ZooKeeper: restart the servers one by one with a larger heap. Only then raise
            `ledger.zookeeper.heap`.
            6. A shorter `retention.completed` frees nothing at once, and late retries then run again sooner.
          runbook_url: docs/runbook.md#oncegatestorenearlyfull

      - alert: OncegateEtcdFileNearlyFull
        expr: max by (namespace, job) (oncegate_store_file_size_bytes / oncegate_store_file_quota_bytes) > 0.9
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'the file of etcd for {{ $labels.job }} has {{ $value | humanizePercentage }} of its quota'
          description: >-
            At 100 %, etcd can refuse every write, also heartbeats and the responses of running calls.
          steps: >-
            1. Compact etcd.
            2. Defragment one member after the other.
            3. If the file stays large, raise the quota, and then `ledger.etcd.quota`.
          runbook_url: docs/runbook.md#oncegateetcdfilenearlyfull
