# Alert rules for Prometheus. Scrape the replicas of each cluster as one job whose name begins with `quorate`. No other job may have
# such a name. Scrape the proxies of the job NAME as the job `proxy-NAME`.
# The annotation `repair` is a page of Quorate's documentation.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoQuorum
        # Dead replicas have no metrics, and deleted pods not even `up`. So the rule remembers each cluster for a day.
        expr: group by (job) (last_over_time(up{job=~"quorate.*"}[1d])) unless on (job) quorate_server_ready == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No replica of {{ $labels.job }} is ready for reads or writes
          description: Start the replicas that are down, and run `quorate explain` on the others. It names the members that are missing.
          repair: docs/repair.md#repair
      - alert: QuorateStalled
        expr: quorate_stalled_seconds >= 30
        labels: { severity: critical }
        annotations:
          summary: Commands wait on {{ $labels.instance }}, and nothing is committed
          description: Run `quorate explain` on it. It names the members or the disk for which the commands wait.
          repair: docs/repair.md#nothing-is-committed
      - alert: QuorateReplicaDown
        expr: up{job=~"quorate.*"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start it again. The other replicas serve its clients.
          repair: docs/repair.md#repair
      - alert: QuorateReplicaNotReady
        expr: quorate_server_ready == 0 and on (job) quorate_server_ready == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running, but is not ready"
          description: Run `quorate explain` on it.
          repair: docs/repair.md#find-out-what-is-wrong
      # A member that is far behind may not know that it does not vote, so its own count is left out.
      - alert: QuorateNoFurtherFailureTolerated
        expr: >-
          max by (job) (quorate_reachable_weight - quorate_quorum_size) >= 0
          unless on (job) (
            quorate_voting_weight - quorate_largest_voting_weight >= quorate_quorum_size
            unless on (job, instance) quorate_server_ready == 0
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} stops if one more replica fails"
          description: Start the replicas that are down. `quorate explain` also names those that run, but do not vote.
          repair: docs/repair.md#repair
      - alert: QuorateLinkDead
        expr: max by (job, peer) (quorate_peer_link_dead) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} has no link to another member of {{ $labels.job }}, although both run"
          description: Both ends tolerate one failure less. `quorate explain` names them. Check the network between them.
          repair: docs/repair.md#a-link-is-dead
      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_pressure{level="none"} == 0
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: Its servers refuse commands that add data. Free space, or delete keys.
          repair: docs/repair.md#repair
      - alert: QuorateDiskFillsUp
        expr: predict_linear(quorate_disk_free_bytes[1d], 30 * 86400) < 0 and delta(quorate_store_bytes[1d]) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: At the rate of the last day, the disk of {{ $labels.instance }} is full within 30 days
          description: Add space. A ledger keeps all its history, unless its genesis has historyBytes.
          repair: docs/repair.md#repair
      - alert: QuorateBackupFailed
        expr: increase(quorate_backup_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A backup of {{ $labels.instance }} to {{ $labels.place }} has failed
          description: The line "the scheduled backup failed" in its log has the reason.
          repair: docs/backup.md#make-one-each-night
      - alert: QuorateBackupOverdue
        expr: quorate_backup_overdue_seconds > 7200
        labels: { severity: critical }
        annotations:
          summary: The backup of {{ $labels.instance }} to {{ $labels.place }} is more than two hours late
          description: Look for "the scheduled backup failed" in its log. A replica without a quorum makes no backup.
          repair: docs/backup.md#make-one-each-night
      - alert: QuorateArchiveBehind
        expr: quorate_archive_lag_seconds > 60 or increase(quorate_archive_failures_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The archive of {{ $labels.instance }} in {{ $labels.place }} is behind, or has failed
          description: A restore from it would lack recent writes. The lines with "archive" or "backup" in its log have the reason.
          repair: docs/backup.md#if-the-archive-is-behind
      - alert: QuorateSlowDisk
        expr: histogram_quantile(0.99, rate(quorate_wal_fsync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The 99th percentile of the sync time of {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: Each write waits for a sync on a quorum of replicas. Look for other programs that write to this disk.
          repair: docs/repair.md#find-out-what-is-wrong
      - alert: QuorateSlowWrites
        expr: histogram_quantile(0.99, rate(quorate_propose_to_commit_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The 99th percentile of the write latency at {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: Run `quorate explain` on it. `SLOWLOG GET` names the commands that delay the others.
          repair: docs/repair.md#find-out-what-is-wrong
      - alert: QuorateEventLoopBusy
        expr: quorate_event_loop_lag_seconds > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reacts {{ $value | humanizeDuration }} late"
          description: Look for slow commands with `SLOWLOG GET`, and for other programs that use its CPU.
          repair: docs/repair.md#find-out-what-is-wrong
      - alert: QuorateUnknownOutcomes
        expr: rate(quorate_proposals_total{outcome="indeterminate"}[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Clients of {{ $labels.instance }} do not learn whether their writes were applied
          description: Replicas or links fail often. Clients that use sessions repeat such writes safely.
          repair: docs/repair.md#find-out-what-is-wrong
      - alert: QuorateEquivocation
        expr: increase(quorate_peer_equivocations_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.peer }} sent two different blocks for one round"
          description: Two processes use its key or copies of its data, or its key was stolen.
          repair: docs/repair.md#a-members-key-is-stolen
      - alert: QuorateDivergence
        expr: quorate_peer_diverged == 1 or max without (mode) (quorate_mode{mode="suspicious"}) == 1
        labels: { severity: critical }
        annotations:
          summary: The state of {{ $labels.instance }} differs from that of {{ or $labels.peer "another replica" }}
          description: Keep the logs and the data of both, and report the problem.
          repair: docs/repair.md#replicas-have-different-states
      - alert: QuorateStakeAtRisk
        expr: max by (job, kind, member) (quorate_stake_alert) > 0
        labels: { severity: critical }
        annotations:
          summary: "The seat of {{ $labels.member }} endangers the cluster: {{ $labels.kind }}"
          description: Run `quorate stake list`.
          repair: docs/reference/stake.md#alerts
      - alert: QuorateEtcdHistoryGrows
        # Above 1 GiB. Only a compaction lowers the gauge, and resets() counts each decrease.
        expr: >-
          max by (job) (quorate_etcd_history_bytes > 2^30
          and quorate_etcd_history_bytes > quorate_etcd_history_bytes offset 6h
          and resets(quorate_etcd_history_bytes[6h]) == 0)
        labels: { severity: warning }
        annotations:
          summary: The etcd history has grown for six hours without a compaction
          description: Run `etcdctl compact`, or let the store compact itself with `ETCD.RETAIN`.
          repair: docs/etcd.md#limit-the-history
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
          repair: docs/etcd.md#limit-the-history
      - alert: QuorateUpgradeOpen
        expr: max by (job) (quorate_upgrade_open) == 1
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: The upgrade of {{ $labels.job }} has been open for two hours, and its commands have fewer limits
          description: Install the same version on all members. Start or remove a member that is down.
          repair: docs/upgrades.md#limits-during-an-upgrade
      - alert: QuorateNotMonitored
        expr: absent(up{job=~"quorate.*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus scrapes no replica
          description: Give the job of each cluster a name that begins with `quorate`.
          repair: docs/monitoring.md#alerts
      - alert: QuorateRestartsOften
        expr: resets(quorate_uptime_seconds[15m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 15 minutes"
          description: The last lines before each start in its log have the reason.
          repair: docs/repair.md#repair
      - alert: QuorateDataLost
        # It fires for an hour.
        expr: quorate_incarnation > (last_over_time(quorate_incarnation[1d] offset 1h) > 0)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost its data, and copies the state from the others"
          description: If nobody has replaced its disk, check the disk and how it is mounted.
          repair: docs/repair.md#repair
      - alert: QuorateStateRebuilt
        # It fires for an hour. increase() would miss a rebuild before the first scrape.
        expr: >-
          quorate_state_rebuilds_total > 0
          unless (quorate_state_rebuilds_total == quorate_state_rebuilds_total offset 1h and quorate_uptime_seconds > 3600)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} could not use its state, and builds a new one"
          description: Check its disk. The line "the state cannot be used" in its log has the reason.
          repair: docs/repair.md#repair
      - alert: QuorateKeysVanished
        expr: max by (job) (quorate_keys offset 10m) > 10000 > on (job) 2 * max by (job) (quorate_keys)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has lost more than half of its keys in ten minutes"
          description: If that was not intended, keep the last backup, and look for a flush in the audit log.
          repair: docs/repair.md#repair
      - alert: QuorateWorkSuspended
        expr: max by (job) (quorate_work_suspended) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has suspended work that has failed"
          description: Run `WORK.LIST`, remove the cause, and run `WORK.RETRY`.
          repair: docs/repair.md#suspended-work
      - alert: QuorateWorkSkipped
        # A replica that rebuilds its state passes through lower counts, so only the highest count is compared.
        expr: max by (job) (quorate_work_skipped_total) > min_over_time(max by (job) (quorate_work_skipped_total)[1h:1m])
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has skipped work that ended its replicas"
          description: The audit log names the user and the command. Stop that client, and report the defect.
          repair: docs/fatal-work.md#after-a-skip
      - alert: QuorateFeedStopped
        expr: max by (job) (quorate_feeds_stopped) > 0
        labels: { severity: warning }
        annotations:
          summary: A feed of {{ $labels.job }} has stopped, and misses changes
          description: The command `FEED.INFO` has the reason. Remove it, and restart the feed.
          repair: docs/feeds.md#record-changes
      - alert: QuorateClocksDiffer
        expr: max by (job) (abs(quorate_peer_clock_offset_seconds)) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clocks of {{ $labels.job }} differ by {{ $value | humanizeDuration }}
          description: Run `quorate explain`. It names the members whose clocks must be synchronized.
          repair: docs/repair.md#log-time-is-ahead
      - alert: QuorateLogTimeAhead
        expr: max by (job) (quorate_log_time_seconds - timestamp(quorate_log_time_seconds)) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The log time of {{ $labels.job }} is {{ $value | humanizeDuration }} ahead of the clock of Prometheus
          description: Correct the clocks, and check which keys and locks have expired early.
          repair: docs/repair.md#log-time-is-ahead
      - alert: QuorateBackupOld
        # It also fires if the replica that makes the backups is gone. Change the limit if `backup.hours` is above 24.
        expr: time() - max by (job) (last_over_time(quorate_backup_time_seconds[7d])) > 2 * 86400
        labels: { severity: warning }
        annotations:
          summary: The newest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old
          description: Check that a replica with the setting `backup` runs.
          repair: docs/backup.md#make-one-each-night
      - alert: QuorateBackupsMissing
        # Replicas without the setting `backup` have this metric too. One that is not ready may have missed the last backups.
        expr: max by (job) (quorate_backups_missing and quorate_server_ready == 1) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} had scheduled backups, and no replica makes them now"
          description: Give a member the setting `backup`, or run `SETTING.SET expect-backups no`.
          repair: docs/backup.md#if-the-backups-have-ended
      - alert: QuorateCertificateExpiresSoon
        expr: quorate_certificate_expiry_time_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of the {{ $labels.server }} server of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Replace its files. The replica needs no restart.
          repair: docs/tls.md#renew-a-certificate
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_time_seconds - time() < 7 * 86400
        labels: { severity: critical }
        annotations:
          summary: The certificate of the {{ $labels.server }} server of {{ $labels.instance }} expires within a week, or has expired
          description: Clients cannot connect after it has expired. Replace its files.
          repair: docs/tls.md#renew-a-certificate
      - alert: QuorateProxyDown
        expr: up{job=~"proxy-quorate.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The proxy {{ $labels.instance }} does not answer
          description: Start it again. Its clients have no other way to the cluster.
          repair: docs/reference/proxy.md#alerts
      - alert: QuorateProxyHasNoReplica
        expr: max without (replica) (quorate_proxy_replica_ready) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The proxy {{ $labels.instance }} has no ready replica
          description: Read its log, which has the reason for each replica.
          repair: docs/reference/proxy.md#alerts
      - alert: QuorateProxyHasOneReplica
        expr: sum without (replica) (quorate_proxy_replica_ready) == 1 and count without (replica) (quorate_proxy_replica_ready) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The proxy {{ $labels.instance }} can use only one replica
          description: Read its log, which has the reason for each replica.
          repair: docs/reference/proxy.md#alerts
      - alert: QuorateProxyFailsClients
        expr: increase(quorate_proxy_given_up_total[10m]) + increase(quorate_proxy_closed_subscribers_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The proxy {{ $labels.instance }} could not hide a failure from its clients
          description: It has given up commands, or closed subscribers. Check what the applications did with those errors.
          repair: docs/reference/proxy.md#errors
      - alert: QuorateProxyOverloaded
        expr: increase(quorate_proxy_disconnects_total{reason=~"memory|heap|tls|strangers|too-many"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: The proxy {{ $labels.instance }} closes clients at the limit {{ $labels.reason }}
          description: Find the clients in its log, or start more proxies.
          repair: docs/reference/proxy.md#limits-and-costs
      - alert: QuorateProxyClientLimitNear
        expr: quorate_proxy_clients > 0.9 * quorate_proxy_clients_max
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The proxy {{ $labels.instance }} has {{ $value }} clients, which is near its limit
          description: Look for an application that does not close its connections, or start more proxies.
          repair: docs/reference/proxy.md#limits-and-costs
      - alert: QuorateProxyCertificateExpiresSoon
        expr: quorate_proxy_certificate_expiry_time_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of the proxy {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Replace its files. The proxy needs no restart.
          repair: docs/reference/proxy.md#security
      - alert: QuorateProxyCertificateExpires
        expr: quorate_proxy_certificate_expiry_time_seconds - time() < 7 * 86400
        labels: { severity: critical }
        annotations:
          summary: The certificate of the proxy {{ $labels.instance }} expires within a week, or has expired
          description: Clients cannot connect after it has expired. Replace its files.
          repair: docs/reference/proxy.md#security
      - alert: QuorateMemoryLimitNear
        # A cache that evicts keys stays near its limit.
        expr: >-
          max by (job) (quorate_data_bytes / (quorate_data_limit_bytes > 0)) > 0.9
          unless on (job) increase(quorate_keys_evicted_total[1d]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The data of {{ $labels.job }} use {{ $value | humanizePercentage }} of maxmemory
          description: Delete keys, or raise `maxmemory`.
          repair: docs/redis.md#use-it-as-a-cache
      - alert: QuorateMemoryLimitReached
        # The limit counts 64 bytes for a state without keys.
        expr: max by (job) (quorate_data_bytes + 64 > (quorate_data_limit_bytes > 0))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has reached maxmemory, and refuses commands that add data"
          description: Delete keys, raise `maxmemory`, or choose a policy that evicts.
          repair: docs/redis.md#use-it-as-a-cache
      - alert: QuorateImportModeLeftOn
        expr: max by (job) (quorate_import_mode) == 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: No key of {{ $labels.job }} has expired for a day, because it is in import mode
          description: Finish the import, or run `CONFIG SET import-mode no`.
          repair: docs/redis-migration.md#if-something-fails
      - alert: QuorateEvictsKeys
        expr: max by (job) (increase(quorate_keys_evicted_total[10m])) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.job }} removes keys to stay below maxmemory"
          description: That is normal for a cache. Otherwise raise `maxmemory`.
          repair: docs/redis.md#use-it-as-a-cache
