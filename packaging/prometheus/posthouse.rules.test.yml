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
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="stored"}', values: '0+60x120'}
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="deferred"}', values: '0+60x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="5"}', values: '0+0x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="10"}', values: '0+60x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="+Inf"}', values: '0+60x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="denied"}', values: '0+600x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="unavailable"}', values: '0+1x120'}
      - {series: 'posthouse_connections_refused_total{instance="mx1"}', values: '0+1x120'}
      - {series: 'posthouse_certificate_expires_timestamp_seconds{instance="mx1"}', values: '86400+0x120'}
      - {series: 'posthouse_store_broken{instance="mx1"}', values: '1+0x120'}
      - {series: 'posthouse_job_failing{instance="mx1",name="history"}', values: '1+0x120'}
      - {series: 'posthouse_mirror_lag_seconds{instance="mx1",mirror="standby"}', values: '1+60x120'}
      - {series: 'posthouse_disk_size_bytes{instance="mx1"}', values: '100+0x120'}
      - {series: 'posthouse_disk_free_bytes{instance="mx1"}', values: '1+0x120'}
      - {series: 'posthouse_legal_hold_bytes{instance="mx1"}', values: '40+0x120'}
      - {series: 'posthouse_disk_size_bytes{instance="mx2"}', values: '100+0x120'}
      - {series: 'posthouse_disk_free_bytes{instance="mx2"}', values: '29-0.05x120'}
      - {series: 'posthouse_segments{instance="mx1",state="away"}', values: '1+0x120'}
      - {series: 'posthouse_segments{instance="mx1",state="kept"}', values: '1+0x120'}
      - {series: 'posthouse_queue_length{instance="mx1",queue="writes"}', values: '3000+0x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="ok"}', values: '0+60x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="error"}', values: '0+1x120'}
      - {series: 'posthouse_looked_at_since_timestamp_seconds{instance="mx1",task="check"}', values: '-2000000+0x120'}
      - {series: 'posthouse_task_findings{instance="mx1",task="check"}', values: '2+0x120'}
      - {series: 'posthouse_backup_last_success_timestamp_seconds{instance="mx1"}', values: '-200000+0x120'}
      - {series: 'posthouse_backup_last_failure_timestamp_seconds{instance="mx1"}', values: '60+0x120'}
      - {series: 'posthouse_cassandra_node_up{instance="mx1",datacenter="dc1",node="192.0.2.1"}', values: '0+0x120'}
      - {series: 'posthouse_cassandra_node_requests_total{instance="mx1",datacenter="dc1",node="192.0.2.1"}', values: '0+60x120'}
      - {series: 'posthouse_cassandra_node_errors_total{instance="mx1",datacenter="dc1",node="192.0.2.1"}', values: '0+6x120'}
      - {series: 'posthouse_deletion_backlog_age_seconds{instance="mx1"}', values: '0+60x120'}
      - {series: 'posthouse_cassandra_refused_total{instance="mx1"}', values: '0+1x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="deferred"}', values: '2000+0x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="held"}', values: '5+0x120'}
      - {series: 'posthouse_outbound_oldest_age_seconds{instance="mx1"}', values: '20000+60x120'}
      - {series: 'posthouse_outbound_notifications_total{instance="mx1",type="unheld"}', values: '0+1x120'}
      - {series: 'posthouse_outbound_held_by_limit_total{instance="mx1"}', values: '0+0x10 5+0x110'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="PosthouseBackupFailed",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseBackupOld",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseCassandraErrors",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseCassandraNodeDown",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseCassandraOverloaded",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseCertificateExpires",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseConnectionsRefused",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDeletionsWait",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDeliveriesDeferred",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseDeliveriesSlow",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDiskFills",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDiskFull",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseDiskHeld",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseDown",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseJobFails",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseLoginsUnavailable",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseMirrorBehind",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseOutboundMailHeld",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseOutboundQueueLarge",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseOutboundQueueOld",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthousePasswordsGuessed",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseSegmentsAway",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseSegmentsDamaged",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseSendingLimitExceeded",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseStatementsFail",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseStoreBroken",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseStoreDisagrees",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseStoreUnchecked",severity="warning"}', value: 1}
          - {labels: '{alertname="PosthouseUndeliverableMailNotHeld",severity="critical"}', value: 1}
          - {labels: '{alertname="PosthouseWritesWait",severity="warning"}', value: 1}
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
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="stored"}', values: '0+60x120'}
      - {series: 'posthouse_deliveries_total{instance="mx1",protocol="smtp",result="deferred"}', values: '0+1x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="5"}', values: '0+60x120'}
      - {series: 'posthouse_delivery_duration_seconds_bucket{instance="mx1",protocol="smtp",le="+Inf"}', values: '0+60x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="denied"}', values: '0+20x120'}
      - {series: 'posthouse_logins_total{instance="mx1",protocol="pop3",result="unavailable"}', values: '0+0x120'}
      - {series: 'posthouse_connections_refused_total{instance="mx1"}', values: '7+0x120'}
      - {series: 'posthouse_certificate_expires_timestamp_seconds{instance="mx1"}', values: '7000000+0x120'}
      - {series: 'posthouse_store_broken{instance="mx1"}', values: '0+0x120'}
      - {series: 'posthouse_backup_last_success_timestamp_seconds{instance="mx1"}', values: '-86400+0x120'}
      - {series: 'posthouse_disk_size_bytes{instance="mx1"}', values: '100+0x120'}
      - {series: 'posthouse_disk_free_bytes{instance="mx1"}', values: '60-0.05x120'}
      - {series: 'posthouse_legal_hold_bytes{instance="mx1"}', values: '10+0x120'}
      - {series: 'posthouse_segments{instance="mx1",state="away"}', values: '0+0x120'}
      - {series: 'posthouse_segments{instance="mx1",state="kept"}', values: '0+0x120'}
      - {series: 'posthouse_mirror_lag_seconds{instance="mx1",mirror="standby"}', values: '1+0x110 60+60x6 1+0x3'}
      - {series: 'posthouse_queue_length{instance="mx1",queue="writes"}', values: '30+0x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="ok"}', values: '0+6000x120'}
      - {series: 'posthouse_statements_total{instance="mx1",statement="MESSAGE_INSERT",result="error"}', values: '0+1x120'}
      - {series: 'posthouse_looked_at_since_timestamp_seconds{instance="mx1",task="check"}', values: '-600000+0x120'}
      - {series: 'posthouse_task_findings{instance="mx1",task="check"}', values: '0+0x120'}
      - {series: 'posthouse_cassandra_node_up{instance="mx1",datacenter="dc1",node="192.0.2.1"}', values: '0+0x120'}
      - {series: 'posthouse_cassandra_node_up{instance="mx2",datacenter="dc1",node="192.0.2.1"}', values: '1+0x120'}
      - {series: 'posthouse_cassandra_refused_total{instance="mx1"}', values: '0+0x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="deferred"}', values: '40+0x120'}
      - {series: 'posthouse_outbound_messages{instance="mx1",state="held"}', values: '0+0x10 5+0x20 0+0x90'}
      - {series: 'posthouse_outbound_oldest_age_seconds{instance="mx1"}', values: '0+60x120'}
      - {series: 'posthouse_outbound_notifications_total{instance="mx1",type="dropped"}', values: '0+1x120'}
      - {series: 'posthouse_outbound_held_by_limit_total{instance="mx1"}', values: '0+0x10 5+0x110'}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 2h
        exp_samples: []
