# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x20" }
      - { series: 'up{job="quorate", instance="b"}', values: "1 1 0x18" }
      - { series: 'quorate_server_ready{instance="a"}', values: "1x9 0x10" }
      - { series: 'quorate_reachable_weight{instance="a"}', values: "3 3 2x18" }
      - { series: 'quorate_quorum_size{instance="a"}', values: "2x20" }
    alert_rule_test:
      - eval_time: 1m
        alertname: QuorateReplicaDown
        exp_alerts: []
      - eval_time: 3m
        alertname: QuorateReplicaDown
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: b }
            exp_annotations:
              summary: b does not answer
              description: Start it again. The other replicas serve its clients.
      - eval_time: 3m
        alertname: QuorateNoFurtherFailureTolerated
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: The cluster stops if one more replica fails
              description: Start the replicas that are down.
      - eval_time: 4m
        alertname: QuorateNoQuorum
        exp_alerts: []
      - eval_time: 6m
        alertname: QuorateNoQuorum
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No replica can serve reads or writes
              description: Run `quorate explain` on each replica. It names the members that are missing.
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
  - interval: 1m
    input_series:
      - { series: 'quorate_stake_alert{instance="a", kind="can-stop", member="paris"}', values: "1 1" }
      - { series: 'quorate_stake_alert{instance="b", kind="can-stop", member="paris"}', values: "1 1" }
    alert_rule_test:
      - eval_time: 1m
        alertname: QuorateStakeAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, kind: can-stop, member: paris }
            exp_annotations:
              summary: "The seat of paris endangers the cluster: can-stop"
              description: Run `quorate stake list`, and follow "Alerts" in docs/reference/stake.md.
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
      - { eval_time: 9h, alertname: QuorateEtcdHistoryGrows, exp_alerts: [] }
      - { eval_time: 16h, alertname: QuorateEtcdHistoryGrows, exp_alerts: [] }
  - interval: 5m
    input_series:
      - { series: 'quorate_etcd_history_bytes{instance="a"}', values: "0+1000x12" }
      - { series: 'quorate_disk_free_bytes{instance="a"}', values: "50000-1000x12" }
      - { series: 'quorate_etcd_history_bytes{instance="large"}', values: "0+1000x12" }
      - { series: 'quorate_disk_free_bytes{instance="large"}', values: "500000-1000x12" }
      - { series: 'quorate_etcd_history_bytes{instance="compacted"}', values: "0+1000x3 2000+1000x8" }
      - { series: 'quorate_disk_free_bytes{instance="compacted"}', values: "50000-1000x12" }
    alert_rule_test:
      - eval_time: 45m
        alertname: QuorateEtcdHistoryFillsDisk
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: Without a compaction, the etcd history fills the disk of a within 12 hours
              description: Run `etcdctl compact`, or let the store compact itself with `ETCD.RETAIN`.
