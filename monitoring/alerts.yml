# Alert rules for Prometheus. They expect that all replicas of a cluster, and nothing else, are scraped as `job="quorate"`.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoQuorum
        expr: max(quorate_server_ready) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No replica can serve reads or writes
          description: Run `quorate explain` on each replica. It names the members that are missing.
      - alert: QuorateStalled
        expr: quorate_stalled_seconds >= 30
        labels: { severity: critical }
        annotations:
          summary: Commands wait on {{ $labels.instance }}, and nothing is committed
          description: Run `quorate explain` on it. It names the members or the disk for which the commands wait.
      - alert: QuorateReplicaDown
        expr: up{job="quorate"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start it again. The other replicas serve its clients.
      - alert: QuorateReplicaNotReady
        expr: quorate_server_ready == 0 and on() max(quorate_server_ready) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs, but cannot serve clients"
          description: Run `quorate explain` on it.
      - alert: QuorateNoFurtherFailureTolerated
        expr: max(quorate_reachable_weight - quorate_quorum_size) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster stops if one more replica fails
          description: Start the replicas that are down.
      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_pressure{level="none"} == 0
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: Its servers refuse commands that add data. Free space, or delete keys.
      - alert: QuorateDiskFillsUp
        expr: predict_linear(quorate_disk_free_bytes[1d], 30 * 86400) < 0 and delta(quorate_store_bytes[1d]) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: At the rate of the last day, the disk of {{ $labels.instance }} is full within 30 days
          description: Add space. A ledger keeps all its history, unless its genesis has historyBytes.
      - alert: QuorateBackupFailed
        expr: increase(quorate_backup_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A backup of {{ $labels.instance }} to {{ $labels.place }} has failed
          description: The line "the scheduled backup failed" in its log has the reason.
      - alert: QuorateBackupOverdue
        expr: quorate_backup_overdue_seconds > 7200
        labels: { severity: critical }
        annotations:
          summary: The backup of {{ $labels.instance }} to {{ $labels.place }} is more than two hours late
          description: Look for "the scheduled backup failed" in its log. A replica without a quorum makes no backup.
      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(quorate_wal_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One of 100 syncs of {{ $labels.instance }} takes {{ $value | humanizeDuration }}
          description: Each write waits for a sync on a quorum of replicas. Look for other programs that write to this disk.
      - alert: QuorateSlowWrites
        expr: histogram_quantile(0.99, rate(quorate_propose_to_commit_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One of 100 writes at {{ $labels.instance }} takes {{ $value | humanizeDuration }}
          description: Run `quorate explain` on it.
      - alert: QuorateEventLoopBusy
        expr: quorate_event_loop_lag_seconds > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reacts {{ $value | humanizeDuration }} late"
          description: Look for very large commands, and for other programs that use its CPU.
      - alert: QuorateUnknownOutcomes
        expr: rate(quorate_proposals_total{outcome="indeterminate"}[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Clients of {{ $labels.instance }} do not learn whether their writes were applied
          description: Replicas or links fail often. Clients that use sessions repeat such writes safely.
      - alert: QuorateEquivocation
        expr: increase(quorate_peer_equivocations_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.peer }} sent two different blocks for one round"
          description: Two processes use its key or copies of its data, or its key was stolen.
      - alert: QuorateDivergence
        expr: increase(quorate_divergence_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: The state of {{ $labels.instance }} differs from that of another replica
          description: Follow "Replicas have different states" in docs/repair.md, and report the problem.
      - alert: QuorateStakeAtRisk
        expr: max by (kind, member) (quorate_stake_alert) > 0
        labels: { severity: critical }
        annotations:
          summary: "The seat of {{ $labels.member }} endangers the cluster: {{ $labels.kind }}"
          description: Run `quorate stake list`, and follow "Alerts" in docs/reference/stake.md.
      - alert: QuorateEtcdHistoryGrows
        # Above 1 GiB. Only a compaction lowers the gauge, and resets() counts each decrease.
        expr: >-
          max(quorate_etcd_history_bytes > 2^30
          and quorate_etcd_history_bytes > quorate_etcd_history_bytes offset 6h
          and resets(quorate_etcd_history_bytes[6h]) == 0)
        labels: { severity: warning }
        annotations:
          summary: The etcd history has grown for six hours without a compaction
          description: Run `etcdctl compact`, or let the store compact itself with `ETCD.RETAIN`.
      - alert: QuorateEtcdHistoryFillsDisk
        # etcd stops at its quota. This store has none, and a fast writer can fill the disk before the alert above fires.
        expr: >-
          deriv(quorate_etcd_history_bytes[30m]) * 12 * 3600 > quorate_disk_free_bytes
          and resets(quorate_etcd_history_bytes[1h]) == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Without a compaction, the etcd history fills the disk of {{ $labels.instance }} within 12 hours
          description: Run `etcdctl compact`, or let the store compact itself with `ETCD.RETAIN`.
