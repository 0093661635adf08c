# promtool test rules alerts.test.yml
# Cases with a name list all alerts that fire for one cluster.
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x20" }
      - { series: 'up{job="quorate", instance="b"}', values: "1 1 0x18" }
      - { series: 'quorate_server_ready{job="quorate", instance="a"}', values: "1x9 0x10" }
      - { series: 'quorate_reachable_weight{job="quorate", instance="a"}', values: "3 3 2x18" }
      - { series: 'quorate_voting_weight{job="quorate", instance="a"}', values: "3 3 2x18" }
      - { series: 'quorate_quorum_size{job="quorate", instance="a"}', values: "2x20" }
      - { series: 'quorate_largest_voting_weight{job="quorate", instance="a"}', values: "1x20" }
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
              repair: docs/repair.md#repair
      - eval_time: 3m
        alertname: QuorateNoFurtherFailureTolerated
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate }
            exp_annotations:
              summary: quorate stops if one more replica fails
              description: Start the replicas that are down. `quorate explain` also names those that run, but do not vote.
              repair: docs/repair.md#repair
      - eval_time: 4m
        alertname: QuorateNoQuorum
        exp_alerts: []
      - eval_time: 6m
        alertname: QuorateNoQuorum
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate }
            exp_annotations:
              summary: No replica of quorate is ready for reads or writes
              description: Start the replicas that are down, and run `quorate explain` on the others. It names the members that are missing.
              repair: docs/repair.md#repair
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
              description: Run `quorate stake list`.
              repair: docs/reference/stake.md#alerts
  - name: all replicas die, while another cluster serves
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x4 0x20" }
      - { series: 'up{job="quorate", instance="b"}', values: "1x4 0x20" }
      - { series: 'quorate_server_ready{job="quorate", instance="a"}', values: "1x4 stale" }
      - { series: 'quorate_server_ready{job="quorate", instance="b"}', values: "1x4 stale" }
      - { series: 'up{job="quorate-other", instance="c"}', values: "1x25" }
      - { series: 'quorate_server_ready{job="quorate-other", instance="c"}', values: "1x25" }
    promql_expr_test:
      - { eval_time: 4m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing", job="quorate"})', exp_samples: [] }
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateNoQuorum"}', value: 1 }
          - { labels: '{alertname="QuorateReplicaDown"}', value: 2 }
      - { eval_time: 15m, expr: 'count(ALERTS{job="quorate-other"})', exp_samples: [] }
  - name: all pods are deleted
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x4 stale" }
      - { series: 'quorate_server_ready{job="quorate", instance="a"}', values: "1x4 stale" }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateNoQuorum"}', value: 1 }
      - { eval_time: 4m, expr: 'count(ALERTS{alertname="QuorateNotMonitored"})', exp_samples: [] }
      - eval_time: 15m
        expr: count(ALERTS{alertname="QuorateNotMonitored", alertstate="firing"})
        exp_samples: [{ labels: "{}", value: 1 }]
  - name: a replica is not ready, and its commands wait
    interval: 1m
    input_series:
      - { series: 'quorate_server_ready{job="quorate", instance="a"}', values: "1x4 0x10" }
      - { series: 'quorate_stalled_seconds{job="quorate", instance="a"}', values: "0x4 30+60x10" }
      - { series: 'quorate_server_ready{job="quorate", instance="b"}', values: "1x15" }
      - { series: 'quorate_server_ready{job="quorate-other", instance="c"}', values: "0x15" }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateReplicaNotReady"}', value: 1 }
          - { labels: '{alertname="QuorateStalled"}', value: 1 }
      - { eval_time: 10m, expr: 'count(ALERTS{job="quorate-other"})', exp_samples: [] }
  - name: a replica restarts again and again
    interval: 1m
    input_series:
      - { series: 'quorate_uptime_seconds{job="quorate", instance="a"}', values: "500 560 5 65 5 65 5+60x30" }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing, exp_samples: [] }
      - eval_time: 7m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateRestartsOften"}', value: 1 }
      - { eval_time: 30m, expr: *firing, exp_samples: [] }
  - name: keys are deleted
    interval: 1m
    input_series:
      - { series: 'quorate_keys{job="quorate", instance="a"}', values: "50000x15 30000x15 100x15" }
      - { series: 'quorate_keys{job="quorate-other", instance="a"}', values: "50x30 0x15" }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing, exp_samples: [] }
      - eval_time: 35m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateKeysVanished"}', value: 1 }
      - { eval_time: 35m, expr: 'count(ALERTS{job="quorate-other"})', exp_samples: [] }
      - { eval_time: 45m, expr: *firing, exp_samples: [] }
  - name: a disk is nearly full
    interval: 1m
    input_series:
      - { series: 'quorate_disk_pressure{job="quorate", instance="a", level="none"}', values: "1 1 0 0" }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateDiskNearlyFull"}', value: 1 }
  - name: one replica stops with another state, and one cannot decide
    interval: 1m
    input_series:
      - { series: 'quorate_peer_diverged{job="quorate", instance="a", peer="c"}', values: "0 0 1 1" }
      - { series: 'quorate_mode{job="quorate", instance="b", mode="suspicious"}', values: "0 0 1 1" }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateDivergence"}', value: 2 }
  - name: one of three members with unequal stakes is down
    interval: 1m
    input_series:
      - { series: 'quorate_reachable_weight{job="quorate", instance="a"}', values: "12 12 12 9x3" }
      - { series: 'quorate_voting_weight{job="quorate", instance="a"}', values: "12 12 12 9x3" }
      - { series: 'quorate_largest_voting_weight{job="quorate", instance="a"}', values: "5x6" }
      - { series: 'quorate_quorum_size{job="quorate", instance="a"}', values: "7x6" }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateNoFurtherFailureTolerated"}', value: 1 }
  - name: one of three members is linked, but does not vote
    interval: 1m
    input_series:
      - { series: 'quorate_reachable_weight{job="quorate", instance="a"}', values: "3x6" }
      - { series: 'quorate_voting_weight{job="quorate", instance="a"}', values: "3 3 3 2x3" }
      - { series: 'quorate_voting_weight{job="quorate", instance="c"}', values: "3x6" }
      - { series: 'quorate_largest_voting_weight{job="quorate", instance="c"}', values: "1x6" }
      - { series: 'quorate_quorum_size{job="quorate", instance="c"}', values: "2x6" }
      - { series: 'quorate_server_ready{job="quorate", instance="c"}', values: "1 1 1 0x3" }
      - { series: 'quorate_largest_voting_weight{job="quorate", instance="a"}', values: "1x6" }
      - { series: 'quorate_quorum_size{job="quorate", instance="a"}', values: "2x6" }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing, exp_samples: [] }
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateNoFurtherFailureTolerated"}', value: 1 }
  - name: a link is dead for a moment, and then for good
    interval: 1m
    input_series:
      - { series: 'quorate_peer_link_dead{job="quorate", instance="a", peer="b"}', values: "0 1 0 1 1 1 1" }
      - { series: 'quorate_peer_link_dead{job="quorate", instance="a", peer="c"}', values: "0x6" }
      - { series: 'quorate_peer_link_dead{job="quorate", instance="c", peer="b"}', values: "0 1 0 1 1 1 1" }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateLinkDead"}', value: 1 }
  - name: a key is used twice
    interval: 1m
    input_series:
      - { series: 'quorate_peer_equivocations_total{job="quorate", instance="a", peer="b"}', values: "0 0 1 1" }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateEquivocation"}', value: 1 }
  - name: work is skipped and suspended, and a feed stops
    interval: 1m
    input_series:
      - { series: 'quorate_work_suspended{job="quorate", instance="a"}', values: "0 0 1 1" }
      - { series: 'quorate_work_suspended{job="quorate", instance="b"}', values: "0 0 1 1" }
      - { series: 'quorate_work_skipped_total{job="quorate", instance="a"}', values: "1 1 2 2" }
      - { series: 'quorate_work_skipped_total{job="quorate", instance="b"}', values: "0 1 2 2" }
      - { series: 'quorate_feeds_stopped{job="quorate", instance="a"}', values: "0 0 1 1" }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing, exp_samples: [] }
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateFeedStopped"}', value: 1 }
          - { labels: '{alertname="QuorateWorkSkipped"}', value: 1 }
          - { labels: '{alertname="QuorateWorkSuspended"}', value: 1 }
  - name: clocks differ, and then log time jumps
    interval: 1m
    input_series:
      - { series: 'quorate_peer_clock_offset_seconds{job="quorate", instance="a", peer="b"}', values: "0.2x9 -3x20" }
      - { series: 'quorate_log_time_seconds{job="quorate", instance="a"}', values: "0+60x19 5000+57x10" }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing, exp_samples: [] }
      - eval_time: 18m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateClocksDiffer"}', value: 1 }
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateClocksDiffer"}', value: 1 }
          - { labels: '{alertname="QuorateLogTimeAhead"}', value: 1 }
  - name: a certificate has 31, 29 and 6 days left, and is renewed
    interval: 1m
    input_series:
      - { series: 'quorate_certificate_expiry_time_seconds{job="quorate", instance="a", server="redis"}', values: "2678400 2505600 518400 70848000" }
    promql_expr_test:
      - { eval_time: 0m, expr: *firing, exp_samples: [] }
      - eval_time: 1m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateCertificateExpiresSoon"}', value: 1 }
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateCertificateExpires"}', value: 1 }
          - { labels: '{alertname="QuorateCertificateExpiresSoon"}', value: 1 }
      - { eval_time: 3m, expr: *firing, exp_samples: [] }
  - name: the data reach maxmemory
    interval: 1m
    input_series:
      - { series: 'quorate_data_bytes{job="quorate", instance="a"}', values: "5000x4 9500x20 9990x10" }
      - { series: 'quorate_data_limit_bytes{job="quorate", instance="a"}', values: "10000x36" }
      - { series: 'quorate_keys_evicted_total{job="quorate", instance="a"}', values: "0x36" }
      - { series: 'quorate_data_bytes{job="quorate-other", instance="a"}', values: "5000x36" }
      - { series: 'quorate_data_limit_bytes{job="quorate-other", instance="a"}', values: "0x36" }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing, exp_samples: [] }
      - eval_time: 24m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateMemoryLimitNear"}', value: 1 }
      - eval_time: 34m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateMemoryLimitNear"}', value: 1 }
          - { labels: '{alertname="QuorateMemoryLimitReached"}', value: 1 }
      - { eval_time: 34m, expr: 'count(ALERTS{job="quorate-other"})', exp_samples: [] }
  - name: a cache evicts keys
    interval: 1m
    input_series:
      - { series: 'quorate_data_bytes{job="quorate", instance="a"}', values: "9900x30" }
      - { series: 'quorate_data_limit_bytes{job="quorate", instance="a"}', values: "10000x30" }
      - { series: 'quorate_keys_evicted_total{job="quorate", instance="a"}', values: "0+10x30" }
    promql_expr_test:
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateEvictsKeys"}', value: 1 }
  - name: a replica becomes slow
    interval: 1m
    input_series:
      - { series: 'quorate_wal_fsync_seconds_bucket{job="quorate", instance="a", le="0.05"}', values: "0+60x9 540x20" }
      - { series: 'quorate_wal_fsync_seconds_bucket{job="quorate", instance="a", le="0.1"}', values: "0+60x30" }
      - { series: 'quorate_wal_fsync_seconds_bucket{job="quorate", instance="a", le="+Inf"}', values: "0+60x30" }
      - { series: 'quorate_propose_to_commit_seconds_bucket{job="quorate", instance="a", le="0.5"}', values: "0+60x9 540x20" }
      - { series: 'quorate_propose_to_commit_seconds_bucket{job="quorate", instance="a", le="1"}', values: "0+60x30" }
      - { series: 'quorate_propose_to_commit_seconds_bucket{job="quorate", instance="a", le="+Inf"}', values: "0+60x30" }
      - { series: 'quorate_event_loop_lag_seconds{job="quorate", instance="a", of="p99"}', values: "0.01x9 0.3x20" }
      - { series: 'quorate_proposals_total{job="quorate", instance="a", outcome="indeterminate"}', values: "0x9 1+1x20" }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing, exp_samples: [] }
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateEventLoopBusy"}', value: 1 }
          - { labels: '{alertname="QuorateSlowDisk"}', value: 1 }
          - { labels: '{alertname="QuorateSlowWrites"}', value: 1 }
          - { labels: '{alertname="QuorateUnknownOutcomes"}', value: 1 }
  - name: an etcd history grows quickly
    interval: 5m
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
              repair: docs/etcd.md#limit-the-history
  - name: an upgrade is not finished
    interval: 5m
    input_series:
      - { series: 'quorate_upgrade_open{job="quorate", instance="a"}', values: "0 1x30" }
    promql_expr_test:
      - { eval_time: 1h, expr: *firing, exp_samples: [] }
      - eval_time: 140m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="QuorateUpgradeOpen"}', value: 1 }
  - name: a proxy loses its replicas one by one, and then ends
    interval: 1m
    input_series:
      - { series: 'up{job="proxy-quorate", instance="p"}', values: "1x29 0x5" }
      - { series: 'quorate_proxy_replica_ready{job="proxy-quorate", instance="p", replica="a"}', values: "1x2 0x26 stale" }
      - { series: 'quorate_proxy_replica_ready{job="proxy-quorate", instance="p", replica="b"}', values: "1x4 0x24 stale" }
      - { series: 'quorate_proxy_replica_ready{job="proxy-quorate", instance="p", replica="c"}', values: "1x19 0x9 stale" }
      - { series: 'quorate_proxy_given_up_total{job="proxy-quorate", instance="p"}', values: "0x20 5x8 stale" }
      - { series: 'quorate_proxy_closed_subscribers_total{job="proxy-quorate", instance="p"}', values: "0x29 stale" }
    promql_expr_test:
      - { eval_time: 10m, expr: &proxy 'count by (alertname) (ALERTS{alertstate="firing", job="proxy-quorate"})', exp_samples: [] }
      - eval_time: 17m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyHasOneReplica"}', value: 1 }
      - eval_time: 23m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyHasNoReplica"}', value: 1 }
          - { labels: '{alertname="QuorateProxyFailsClients"}', value: 1 }
      - eval_time: 33m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyDown"}', value: 1 }
  - name: a proxy has too many clients, and failed handshakes alone raise no alert
    interval: 1m
    input_series:
      - { series: 'quorate_proxy_clients{job="proxy-quorate", instance="p"}', values: "100x4 9500x15" }
      - { series: 'quorate_proxy_clients_max{job="proxy-quorate", instance="p"}', values: "10000x20" }
      - { series: 'quorate_proxy_disconnects_total{job="proxy-quorate", instance="p", reason="handshake"}', values: "0+5x20" }
      - { series: 'quorate_proxy_disconnects_total{job="proxy-quorate", instance="p", reason="too-many"}', values: "0x12 3x7" }
    promql_expr_test:
      - { eval_time: 8m, expr: *proxy, exp_samples: [] }
      - eval_time: 11m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyClientLimitNear"}', value: 1 }
      - eval_time: 15m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyClientLimitNear"}', value: 1 }
          - { labels: '{alertname="QuorateProxyOverloaded"}', value: 1 }
  - name: the certificate of a proxy expires
    interval: 1m
    input_series:
      - { series: 'quorate_proxy_certificate_expiry_time_seconds{job="proxy-quorate", instance="p"}', values: "2678400 2505600 518400" }
    promql_expr_test:
      - { eval_time: 0m, expr: *proxy, exp_samples: [] }
      - eval_time: 1m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyCertificateExpiresSoon"}', value: 1 }
      - eval_time: 2m
        expr: *proxy
        exp_samples:
          - { labels: '{alertname="QuorateProxyCertificateExpiresSoon"}', value: 1 }
          - { labels: '{alertname="QuorateProxyCertificateExpires"}', value: 1 }
