# SPDX-License-Identifier: Apache-2.0
# Posthouse alerts for Prometheus's `rule_files`. The scrape job must be named posthouse; see docs/reference/metrics.md.
# critical: mail is refused, or soon will be. warning: needs attention within a day.
groups:
  - name: posthouse
    rules:
      - alert: PosthouseDown
        expr: up{job="posthouse"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          action: "Check `systemctl status posthouse` and the log. Senders queue their mail and retry"

      # ---- The server's record of problems (docs/reference/problems.md). The later rules add rates, trends and higher severities ----

      - alert: PosthouseProblemCritical
        expr: posthouse_problems{severity="critical"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a critical problem of the kind {{ $labels.kind }}"
          action: "`posthouse attention` gives the cause and the remedy"

      - alert: PosthouseProblem
        expr: posthouse_problems{severity="warning"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} problems of the kind {{ $labels.kind }}"
          action: "`posthouse attention` gives the cause and the remedy"

      # ---- Mail ----

      - alert: PosthouseDeliveriesDeferred
        expr: |
          sum by (instance) (rate(posthouse_deliveries_total{result="deferred"}[5m]))
            / sum by (instance) (rate(posthouse_deliveries_total[5m])) > 0.1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} defers {{ $value | humanizePercentage }} of all messages"
          action: "Check the log for `trouble` and `store-write-failed` events. Accounts over quota appear in the `full` field of `message` events"

      - alert: PosthouseDeliveriesSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(posthouse_delivery_duration_seconds_bucket[5m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile delivery time on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          action: "Check the disk or Cassandra. `posthouse_statement_duration_seconds` shows which statements are slow"

      # ---- Outbound mail ----

      - alert: PosthouseOutboundQueueLarge
        expr: sum by (instance) (posthouse_outbound_messages{state!="held"}) > 1000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} messages in its outbound queue"
          action: "Run `posthouse queue list` to see who sends them and what the remote servers reply"

      # It lasts while mail is held, for up to a day after the last message that exceeded a limit.
      - alert: PosthouseSendingLimitExceeded
        expr: |
          (increase(posthouse_outbound_held_by_limit_total[1d]) > 0
            or posthouse_outbound_held_by_limit_total > 0 unless posthouse_outbound_held_by_limit_total offset 1h)
            and on (instance) posthouse_outbound_messages{state="held"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} holds mail because a sender exceeded a sending limit"
          action: "The account may be compromised. Run `posthouse queue list --state held`, then `queue release` or `queue delete` with --user"

      - alert: PosthouseUndeliverableMailNotHeld
        expr: |
          increase(posthouse_outbound_notifications_total{type="unheld"}[1h]) > 0
            or posthouse_outbound_notifications_total{type="unheld"} > 0 unless posthouse_outbound_notifications_total{type="unheld"} offset 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not hold failed mail, which is lost unless its bounce arrives"
          action: "Its content is damaged. Find the messages by the log event `undeliverable-not-held`, and run `posthouse check`"

      # ---- Users ----

      - alert: PosthouseLoginsUnavailable
        expr: sum by (instance) (rate(posthouse_logins_total{result="unavailable"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot check passwords"
          action: "The store, the directory or the OIDC provider is not responding. `posthouse attention` says which"

      - alert: PosthousePasswordsGuessed
        expr: sum by (instance) (rate(posthouse_logins_total{result=~"denied|limited"}[10m])) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} logins per second fail on {{ $labels.instance }}"
          action: "`login` events in the log show the client addresses. auth.failures limits the failures per address"

      - alert: PosthouseConnectionsRefused
        expr: rate(posthouse_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          action: "limits.connections or limits.connections_per_address was reached. `refused` events in the log show which"

      # ---- The store ----

      - alert: PosthouseDiskFull
        expr: posthouse_disk_free_bytes / posthouse_disk_size_bytes < 0.02
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free"
          action: "Free or add space; no restart is needed. Mail is deferred while the disk is full"

      - alert: PosthouseDiskFills
        expr: |
          posthouse_disk_free_bytes / posthouse_disk_size_bytes < 0.3
            and predict_linear(posthouse_disk_free_bytes[6h], 4 * 86400) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four days"
          action: "Free or add space, or set quotas. `posthouse quota show` lists usage per user"

      - alert: PosthouseSegmentsAway
        expr: posthouse_segments{state="away"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} segment files are missing on {{ $labels.instance }}"
          action: "`segment-away` events in the log name the files. Check that their file system is mounted"

      - alert: PosthouseStatementsFail
        expr: |
          sum by (instance) (rate(posthouse_statements_total{result="error"}[5m]))
            / sum by (instance) (rate(posthouse_statements_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the store statements on {{ $labels.instance }} fail"
          action: "`posthouse status` lists failures per statement. `trouble` events in the log give the cause"

      - alert: PosthouseStoreDisagrees
        expr: |
          max by (task) (posthouse_task_findings{task=~"check|fix-pop3-inconsistencies|solve-.*|recompute-counters"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "`{{ $labels.task }}` found {{ $value }} inconsistencies in the store"
          action: "`posthouse task list` and `posthouse task show` show the findings and repairs. The alert clears when a later run finds nothing"

      # ---- Cassandra ----

      - alert: PosthouseCassandraErrors
        expr: |
          sum by (datacenter) (rate(posthouse_cassandra_node_errors_total[5m]))
            / sum by (datacenter) (rate(posthouse_cassandra_node_requests_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Datacenter {{ $labels.datacenter }} fails {{ $value | humanizePercentage }} of its requests"
          action: "Find the node with `posthouse_cassandra_node_errors_total` and check its log"

      - alert: PosthouseCassandraOverloaded
        expr: rate(posthouse_cassandra_refused_total[5m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects requests because Cassandra is overloaded"
          action: "Check the load on Cassandra (docs/cluster/capacity.md), and review cassandra.requests_max and cassandra.requests_waiting_max"
