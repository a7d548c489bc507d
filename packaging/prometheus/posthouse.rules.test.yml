# SPDX-License-Identifier: Apache-2.0
# promtool test rules packaging/prometheus/posthouse.rules.test.yml
# A server with every kind of fault fires every alert, and a healthy one fires none. Evaluated after two hours, when every `for` has elapsed.
rule_files: [posthouse.rules.yml]
evaluation_interval: 1m
tests:
  - name: trouble
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse",instance="mx1"}', values: '0+0x120'}
      - {series: 'posthouse_problems{instance="mx1",kind="disk",severity="critical"}', values: '1+0x120'}
      - {series: 'posthouse_problems{instance="mx1",kind="backup",severity="warning"}', values: '1+0x120'}
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="stored"}', values: '0+60x120'}
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="deferred"}', values: '0+60x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="5"}', values: '0+0x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="10"}', values: '0+60x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="+Inf"}', values: '0+60x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="denied"}', values: '0+600x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="unavailable"}', values: '0+1x120'}
      - {series: 'posthouse_connections_refused_total{instance="mx1"}', values: '0+1x120'}
      - {series: 'posthouse_disk_size_bytes{instance="mx1"}', values: '100+0x120'}
      - {series: 'posthouse_disk_free_bytes{instance="mx1"}', values: '1+0x120'}
      - {series: 'posthouse_disk_size_bytes{instance="mx2"}', values: '100+0x120'}
      - {series: 'posthouse_disk_free_bytes{instance="mx2"}', values: '29-0.05x120'}
      - {series: 'posthouse_segments{instance="mx1",state="away"}', values: '1+0x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="ok"}', values: '0+60x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="error"}', values: '0+1x120'}
      - {series: 'posthouse_task_findings{instance="mx1",task="check"}', values: '2+0x120'}
      - {series: 'posthouse_cassandra_node_requests_total{instance="mx1",datacenter="dc1",node="192.0.2.1"}', values: '0+60x120'}
      - {series: 'posthouse_cassandra_node_errors_total{instance="mx1",datacenter="dc1",node="192.0.2.1"}', values: '0+6x120'}
      - {series: 'posthouse_cassandra_refused_total{instance="mx1"}', values: '0+1x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="deferred"}', values: '2000+0x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="held"}', values: '5+0x120'}
      - {series: 'posthouse_outbound_notifications_total{instance="mx1",type="unheld"}', values: '0+1x120'}
      - {series: 'posthouse_outbound_held_by_limit_total{instance="mx1"}', values: '0+0x10 5+0x110'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="PosthouseCassandraErrors",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseCassandraOverloaded",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseConnectionsRefused",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDeliveriesDeferred",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseDeliveriesSlow",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDiskFills",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDiskFull",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseDown",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseLoginsUnavailable",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseOutboundQueueLarge",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthousePasswordsGuessed",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseProblem",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseProblemCritical",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseSegmentsAway",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseSendingLimitExceeded",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseStatementsFail",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseStoreDisagrees",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseUndeliverableMailNotHeld",severity="critical"}', value: 1}
    alert_rule_test:
      - alertname: PosthouseDown
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, job: posthouse, instance: mx1}
            exp_annotations:
              summary: mx1 is not responding
              action: "Check `systemctl status posthouse` and the log. Senders queue their mail and retry"

  # Faults that occur on any normal day: a busy disk, wrong passwords, one full account.
  - name: a usual day
    interval: 1m
    input_series:
      - {series: 'up{job="posthouse",instance="mx1"}', values: '1+0x120'}
      - {series: 'posthouse_problems{instance="mx1",kind="quarantined",severity="notice"}', values: '1+0x120'}
      - {series: 'posthouse_problems{instance="mx1",kind="held",severity="warning"}', values: '0+0x100 1+0x20'}
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="stored"}', values: '0+60x120'}
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="deferred"}', values: '0+1x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="5"}', values: '0+60x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="+Inf"}', values: '0+60x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="denied"}', values: '0+20x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="unavailable"}', values: '0+0x120'}
      - {series: 'posthouse_connections_refused_total{instance="mx1"}', values: '7+0x120'}
      - {series: 'posthouse_disk_size_bytes{instance="mx1"}', values: '100+0x120'}
      - {series: 'posthouse_disk_free_bytes{instance="mx1"}', values: '60-0.05x120'}
      - {series: 'posthouse_segments{instance="mx1",state="away"}', values: '0+0x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="ok"}', values: '0+6000x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="error"}', values: '0+1x120'}
      - {series: 'posthouse_task_findings{instance="mx1",task="check"}', values: '0+0x120'}
      - {series: 'posthouse_cassandra_refused_total{instance="mx1"}', values: '0+0x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="deferred"}', values: '40+0x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="held"}', values: '0+0x10 5+0x20 0+0x90'}
      - {series: 'posthouse_outbound_notifications_total{instance="mx1",type="dropped"}', values: '0+1x120'}
      - {series: 'posthouse_outbound_held_by_limit_total{instance="mx1"}', values: '0+0x10 5+0x110'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 2h
        exp_samples: []
