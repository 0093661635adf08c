# promtool test rules slow-alerts.test.yml
# These cases last hours or days, so the rules are evaluated less often than in alerts.test.yml.
rule_files: [alerts.yml]
evaluation_interval: 10m
tests:
  - interval: 10m
    input_series:
      - { series: 'quorate_backup_failures_total{instance="a", place="s3"}', values: "0 0+10x20" }
      - { series: 'quorate_backup_overdue_seconds{instance="a", place="s3"}', values: "0 0+600x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: QuorateBackupFailed
        exp_alerts: []
      - eval_time: 20m
        alertname: QuorateBackupFailed
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, place: s3 }
            exp_annotations:
              summary: A backup of a to s3 has failed
              description: The line "the scheduled backup failed" in its log has the reason.
              repair: docs/backup.md#make-one-each-night
      - eval_time: 2h
        alertname: QuorateBackupOverdue
        exp_alerts: []
      - eval_time: 3h
        alertname: QuorateBackupOverdue
        exp_alerts:
          - exp_labels: { severity: critical, instance: a, place: s3 }
            exp_annotations:
              summary: The backup of a to s3 is more than two hours late
              description: Look for "the scheduled backup failed" in its log. A replica without a quorum makes no backup.
              repair: docs/backup.md#make-one-each-night
  - name: an archive is behind, and another one has dropped commits
    interval: 10m
    input_series:
      - { series: 'quorate_archive_lag_seconds{instance="a", place="s3"}', values: "6 6 600 4" }
      - { series: 'quorate_archive_failures_total{instance="b", place="directory"}', values: "0 0 1 1" }
    alert_rule_test:
      - eval_time: 10m
        alertname: QuorateArchiveBehind
        exp_alerts: []
      - eval_time: 20m
        alertname: QuorateArchiveBehind
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, place: s3 }
            exp_annotations:
              summary: The archive of a in s3 is behind, or has failed
              description: A restore from it would lack recent writes. The lines with "archive" or "backup" in its log have the reason.
              repair: docs/backup.md#if-the-archive-is-behind
          - exp_labels: { severity: warning, instance: b, place: directory }
            exp_annotations:
              summary: The archive of b in directory is behind, or has failed
              description: A restore from it would lack recent writes. The lines with "archive" or "backup" in its log have the reason.
              repair: docs/backup.md#if-the-archive-is-behind
  - interval: 1h
    input_series:
      - { series: 'quorate_disk_free_bytes{instance="a"}', values: "2000-1x48" }
      - { series: 'quorate_disk_free_bytes{instance="b"}', values: "500-1x48" }
      - { series: 'quorate_store_bytes{instance="a"}', values: "0+1x48" }
      - { series: 'quorate_store_bytes{instance="b"}', values: "0+1x48" }
    alert_rule_test:
      - eval_time: 24h
        alertname: QuorateDiskFillsUp
        exp_alerts:
          - exp_labels: { severity: warning, instance: b }
            exp_annotations:
              summary: At the rate of the last day, the disk of b is full within 30 days
              description: Add space. A ledger keeps all its history, unless its genesis has historyBytes.
              repair: docs/repair.md#repair
  - interval: 5m
    input_series:
      # It grows for eight hours, is compacted, grows for one hour, and stays.
      - { series: 'quorate_etcd_history_bytes{instance="a"}', values: "2000000000+1000x96 1500000000+1000x12 1500012000x100" }
      - { series: 'quorate_etcd_history_bytes{instance="small"}', values: "1000+1000x210" }
    alert_rule_test:
      - { eval_time: 5h, alertname: QuorateEtcdHistoryGrows, exp_alerts: [] }
      - eval_time: 7h
        alertname: QuorateEtcdHistoryGrows
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The etcd history has grown for six hours without a compaction
              description: Run `etcdctl compact`, or let the store compact itself with `ETCD.RETAIN`.
              repair: docs/etcd.md#limit-the-history
      - { eval_time: 9h, alertname: QuorateEtcdHistoryGrows, exp_alerts: [] }
      - { eval_time: 16h, alertname: QuorateEtcdHistoryGrows, exp_alerts: [] }
  - name: a member returns without its disk after two hours
    interval: 1m
    input_series:
      - { series: 'quorate_incarnation{job="quorate", instance="a"}', values: "1x70 stale _x120 2x100" }
    promql_expr_test:
      - { eval_time: 70m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing", job="quorate"})', exp_samples: [] }
      - eval_time: 200m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateDataLost"}', value: 1 }
      - { eval_time: 260m, expr: *firing, exp_samples: [] }
  - name: a replica rebuilds its state before its first scrape
    interval: 1m
    input_series:
      - { series: 'quorate_state_rebuilds_total{job="quorate", instance="a"}', values: "1x100" }
      - { series: 'quorate_uptime_seconds{job="quorate", instance="a"}', values: "5+60x100" }
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateStateRebuilt"}', value: 1 }
      - { eval_time: 70m, expr: *firing, exp_samples: [] }
  - name: the replica that makes the backups is gone
    interval: 1h
    input_series:
      - { series: 'quorate_backup_time_seconds{job="quorate", instance="a", place="s3"}', values: "0 0 stale" }
    promql_expr_test:
      - { eval_time: 47h, expr: *firing, exp_samples: [] }
      - eval_time: 49h
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateBackupOld"}', value: 1 }
  - name: a restored cluster makes its first backup after an hour, and a replica that is cut off does not learn that
    interval: 1m
    input_series:
      - { series: 'quorate_backups_missing{job="quorate", instance="a"}', values: "1x59 0x60" }
      - { series: 'quorate_backups_missing{job="quorate", instance="b"}', values: "1x120" }
      - { series: 'quorate_server_ready{job="quorate", instance="a"}', values: "1x120" }
      - { series: 'quorate_server_ready{job="quorate", instance="b"}', values: "1x49 0x70" }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing, exp_samples: [] }
      - eval_time: 40m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateBackupsMissing"}', value: 1 }
      - { eval_time: 70m, expr: 'ALERTS{alertname="QuorateBackupsMissing"}', exp_samples: [] }
  - name: import mode stays on
    interval: 1m
    input_series:
      - { series: 'quorate_import_mode{job="quorate", instance="a"}', values: "0x4 1x1500" }
    promql_expr_test:
      - { eval_time: 23h, expr: *firing, exp_samples: [] }
      - eval_time: 25h
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateImportModeLeftOn"}', value: 1 }
