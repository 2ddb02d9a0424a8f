# Each alert is checked before it is due, when it fires, and after recovery. Samples are one minute apart.
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - name: quorum is lost on every peer of cluster a, but only on an isolated peer of cluster b
    interval: 1m
    input_series:
      - series: shoal_cluster_has_quorum{job="shoal", cluster="a", instance="a0"}
        values: 1 1 0x4 1x3
      - series: shoal_cluster_has_quorum{job="shoal", cluster="a", instance="a1"}
        values: 1 1 0x4 1x3
      - series: shoal_cluster_has_quorum{job="shoal", cluster="b", instance="b0"}
        values: 0x10
      - series: shoal_cluster_has_quorum{job="shoal", cluster="b", instance="b1"}
        values: 1x10
    alert_rule_test:
      - { eval_time: 2m, alertname: ShoalQuorumLost, exp_alerts: [] }
      - eval_time: 3m
        alertname: ShoalQuorumLost
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a }
            exp_annotations:
              summary: Cluster a has no quorum
              description: Reads and writes fail. Start the stopped voters or restore their network.
      - { eval_time: 8m, alertname: ShoalQuorumLost, exp_alerts: [] }

  - name: a webhook is down until its backlog overflows, and an administrator then resets the count
    interval: 1m
    input_series:
      - series: shoal_webhook_backlog_age_seconds{job="shoal", cluster="a", instance="a0"}
        values: 0+60x25 0x5
      - series: shoal_webhook_dropped_events{job="shoal", cluster="a", instance="a0"}
        values: 0x23 7x3 0x3
    alert_rule_test:
      - { eval_time: 20m, alertname: ShoalWebhookBacklog, exp_alerts: [] }
      - eval_time: 22m
        alertname: ShoalWebhookBacklog
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a }
            exp_annotations:
              summary: Cluster a has events that have waited over 15 minutes for a webhook
              description: Run `shoal doctor` as an administrator to see which webhook fails, and why.
      - { eval_time: 27m, alertname: ShoalWebhookBacklog, exp_alerts: [] }
      - { eval_time: 22m, alertname: ShoalWebhookEventsDropped, exp_alerts: [] }
      - eval_time: 27m
        alertname: ShoalWebhookEventsDropped
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a }
            exp_annotations:
              summary: Cluster a dropped events because a webhook's backlog was full
              description: Have the receiver list its buckets again, then run `shoal webhook set NAME --reset-dropped`.
      - { eval_time: 30m, alertname: ShoalWebhookEventsDropped, exp_alerts: [] }

  - name: cluster a has no spare fragment, while b codes nothing and only an isolated peer of c sees a risk
    interval: 1m
    input_series:
      - series: shoal_cluster_losses_tolerated{job="shoal", cluster="a", instance="a0"}
        values: 1 1 0x17 1x3
      - series: shoal_cluster_has_quorum{job="shoal", cluster="a", instance="a0"}
        values: 1x25
      - series: shoal_coding_classes{job="shoal", cluster="a", instance="a0", state="met"}
        values: 1x25
      - series: shoal_cluster_losses_tolerated{job="shoal", cluster="b", instance="b0"}
        values: 0x25
      - series: shoal_cluster_has_quorum{job="shoal", cluster="b", instance="b0"}
        values: 1x25
      - series: shoal_coding_classes{job="shoal", cluster="b", instance="b0", state="met"}
        values: 0x25
      - series: shoal_cluster_losses_tolerated{job="shoal", cluster="c", instance="c0"}
        values: 0x25
      - series: shoal_cluster_has_quorum{job="shoal", cluster="c", instance="c0"}
        values: 0x25
      - series: shoal_coding_classes{job="shoal", cluster="c", instance="c0", state="met"}
        values: 1x25
    alert_rule_test:
      - { eval_time: 16m, alertname: ShoalCodedDataAtRisk, exp_alerts: [] }
      - eval_time: 17m
        alertname: ShoalCodedDataAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a }
            exp_annotations:
              summary: Erasure-coded data of cluster a may not survive another loss
              description: Start or replace the offline peers, and follow `shoal repair status`.
      - { eval_time: 21m, alertname: ShoalCodedDataAtRisk, exp_alerts: [] }

  - name: a class of cluster a is unmet until a peer joins
    interval: 1m
    input_series:
      - series: shoal_coding_classes{job="shoal", cluster="a", instance="a0", state="unmet"}
        values: 0 0 1x7 0x3
      - series: shoal_coding_classes{job="shoal", cluster="b", instance="b0", state="met"}
        values: 1x15
    alert_rule_test:
      - { eval_time: 6m, alertname: ShoalClassUnmet, exp_alerts: [] }
      - eval_time: 7m
        alertname: ShoalClassUnmet
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a }
            exp_annotations:
              summary: Cluster a has too few peers or zones for a storage class in use
              description: Run `shoal doctor` for the requirement, then add a peer or choose another class, which may tolerate fewer losses.
      - { eval_time: 11m, alertname: ShoalClassUnmet, exp_alerts: [] }

  - name: a conversion waits in cluster a and keeps failing in b, while c has a long one that failed once
    interval: 1m
    input_series:
      - series: shoal_conversion_pending_versions{job="shoal", cluster="a", instance="a0"}
        values: 5x130 0x10
      - series: shoal_conversion_waiting{job="shoal", cluster="a", instance="a0"}
        values: 0 1x129 0x10
      - series: shoal_conversion_pending_versions{job="shoal", cluster="b", instance="b0"}
        values: 1x130 0x10
      - series: shoal_conversion_failures_total{job="shoal", cluster="b", instance="b0"}
        values: 0+1x140
      - series: shoal_conversion_pending_versions{job="shoal", cluster="c", instance="c0"}
        values: 900-1x140
      - series: shoal_conversion_waiting{job="shoal", cluster="c", instance="c0"}
        values: 0x140
      - series: shoal_conversion_failures_total{job="shoal", cluster="c", instance="c0"}
        values: 0 1x140
    alert_rule_test:
      - { eval_time: 120m, alertname: ShoalConversionStuck, exp_alerts: [] }
      - eval_time: 121m
        alertname: ShoalConversionStuck
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a }
            exp_annotations:
              summary: Cluster a cannot finish converting a bucket to its storage class
              description: Run `shoal doctor`, and read the leader's log if it names no cause.
          - exp_labels: { severity: warning, cluster: b }
            exp_annotations:
              summary: Cluster b cannot finish converting a bucket to its storage class
              description: Run `shoal doctor`, and read the leader's log if it names no cause.
      - { eval_time: 135m, alertname: ShoalConversionStuck, exp_alerts: [] }

  - name: a0 stays down, while a1 only restarts
    interval: 1m
    input_series:
      - series: up{job="shoal", cluster="a", instance="a0"}
        values: 1 1 0x4 1x3
      - series: up{job="shoal", cluster="a", instance="a1"}
        values: 1 1 0 0 1x6
    alert_rule_test:
      - { eval_time: 3m, alertname: ShoalPeerDown, exp_alerts: [] }
      - eval_time: 4m
        alertname: ShoalPeerDown
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0 }
            exp_annotations:
              summary: Prometheus cannot reach peer a0 of cluster a
              description: Check that shoald is running and that its HTTP address is reachable.
      - { eval_time: 8m, alertname: ShoalPeerDown, exp_alerts: [] }

  - name: a peer turns from suspect to dead without resetting the alert, and neither draining nor a part-time peer counts
    interval: 1m
    input_series:
      - series: shoal_cluster_peers{job="shoal", cluster="a", instance="a0", state="suspect"}
        values: 0 0 1 0x7
      - series: shoal_cluster_peers{job="shoal", cluster="a", instance="a0", state="dead"}
        values: 0 0 0 1x3 0x3
      - series: shoal_cluster_peers{job="shoal", cluster="b", instance="b0", state="draining"}
        values: 1x10
      - series: shoal_cluster_peers{job="shoal", cluster="c", instance="c0", state="dead"}
        values: 2x10
      - series: shoal_cluster_part_time_peers_off{job="shoal", cluster="c", instance="c0"}
        values: 2x10
    alert_rule_test:
      - { eval_time: 3m, alertname: ShoalPeerDead, exp_alerts: [] }
      - eval_time: 4m
        alertname: ShoalPeerDead
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a }
            exp_annotations:
              summary: Members of cluster a cannot reach a peer
              description: Find it with `shoal cluster status`, then restart it. Removing it gives up its copies.
      - { eval_time: 8m, alertname: ShoalPeerDead, exp_alerts: [] }

  - name: a0 has 9% of its file system free and a1 has 11%
    interval: 1m
    input_series:
      - series: shoal_disk_free_bytes{job="shoal", cluster="a", instance="a0"}
        values: 9x6 50x3
      - series: shoal_disk_total_bytes{job="shoal", cluster="a", instance="a0"}
        values: 100x10
      - series: shoal_disk_free_bytes{job="shoal", cluster="a", instance="a1"}
        values: 11x10
      - series: shoal_disk_total_bytes{job="shoal", cluster="a", instance="a1"}
        values: 100x10
    alert_rule_test:
      - { eval_time: 4m, alertname: ShoalDiskSpaceLow, exp_alerts: [] }
      - eval_time: 5m
        alertname: ShoalDiskSpaceLow
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0 }
            exp_annotations:
              summary: The file system of peer a0 is over 90% full
              description: Free space on it, delete objects or add a peer.
      - { eval_time: 8m, alertname: ShoalDiskSpaceLow, exp_alerts: [] }

  - name: a0 has room for blocks, but its separate metadata disk has 9% free
    interval: 1m
    input_series:
      - series: shoal_disk_free_bytes{job="shoal", cluster="a", instance="a0"}
        values: 50x10
      - series: shoal_disk_total_bytes{job="shoal", cluster="a", instance="a0"}
        values: 100x10
      - series: shoal_data_dir_free_bytes{job="shoal", cluster="a", instance="a0"}
        values: 9x10
      - series: shoal_data_dir_total_bytes{job="shoal", cluster="a", instance="a0"}
        values: 100x10
    alert_rule_test:
      - eval_time: 5m
        alertname: ShoalDiskSpaceLow
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0 }
            exp_annotations:
              summary: The file system of peer a0 is over 90% full
              description: Free space on it, delete objects or add a peer.

  - name: one of the two disks of a0 fails and returns
    interval: 1m
    input_series:
      - series: shoal_blocks_dir_up{job="shoal", cluster="a", instance="a0", path="/one"}
        values: 1x10
      - series: shoal_blocks_dir_up{job="shoal", cluster="a", instance="a0", path="/two"}
        values: 1x1 0x2 1x5
    alert_rule_test:
      - { eval_time: 1m, alertname: ShoalDiskFailed, exp_alerts: [] }
      - eval_time: 2m
        alertname: ShoalDiskFailed
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0, path: /two }
            exp_annotations:
              summary: The disk at /two on peer a0 is failed, missing or read-only
              description: The peer refills unreadable blocks on its other disks. Mount, repair or remove the disk.
      - { eval_time: 6m, alertname: ShoalDiskFailed, exp_alerts: [] }

  - name: one of the two disks of a0 has 4% free, as has the only disk of a1
    interval: 1m
    input_series:
      - series: shoal_blocks_dir_up{job="shoal", cluster="a", instance="a0", path="/one"}
        values: 1x10
      - series: shoal_blocks_dir_free_bytes{job="shoal", cluster="a", instance="a0", path="/one"}
        values: 6x10
      - series: shoal_blocks_dir_total_bytes{job="shoal", cluster="a", instance="a0", path="/one"}
        values: 100x10
      - series: shoal_blocks_dir_up{job="shoal", cluster="a", instance="a0", path="/two"}
        values: 1x10
      - series: shoal_blocks_dir_free_bytes{job="shoal", cluster="a", instance="a0", path="/two"}
        values: 4x10
      - series: shoal_blocks_dir_total_bytes{job="shoal", cluster="a", instance="a0", path="/two"}
        values: 100x10
      - series: shoal_blocks_dir_up{job="shoal", cluster="a", instance="a1", path="/one"}
        values: 1x10
      - series: shoal_blocks_dir_free_bytes{job="shoal", cluster="a", instance="a1", path="/one"}
        values: 4x10
      - series: shoal_blocks_dir_total_bytes{job="shoal", cluster="a", instance="a1", path="/one"}
        values: 100x10
    alert_rule_test:
      - { eval_time: 4m, alertname: ShoalDiskFull, exp_alerts: [] }
      - eval_time: 5m
        alertname: ShoalDiskFull
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0, path: /two }
            exp_annotations:
              summary: The disk at /two on peer a0 is over 95% full
              description: New blocks go to the peer's other disks. Free space on it or add a disk.

  - name: a0 has used 91% of its capacity and a1 has used 89%
    interval: 1m
    input_series:
      - series: shoal_store_used_bytes{job="shoal", cluster="a", instance="a0"}
        values: 91x6 50x3
      - series: shoal_store_capacity_bytes{job="shoal", cluster="a", instance="a0"}
        values: 100x10
      - series: shoal_store_used_bytes{job="shoal", cluster="a", instance="a1"}
        values: 89x10
      - series: shoal_store_capacity_bytes{job="shoal", cluster="a", instance="a1"}
        values: 100x10
    alert_rule_test:
      - { eval_time: 4m, alertname: ShoalCapacityLow, exp_alerts: [] }
      - eval_time: 5m
        alertname: ShoalCapacityLow
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0 }
            exp_annotations:
              summary: Peer a0 has used over 90% of its capacity
              description: Raise its `capacity` setting, delete objects or add a peer.
      - { eval_time: 8m, alertname: ShoalCapacityLow, exp_alerts: [] }

  - name: repair stalls in cluster a across a change of coordinator, and finishes in cluster b
    interval: 1m
    input_series:
      - series: shoal_repair_under_replicated_blocks{job="shoal", cluster="a", instance="a0"}
        values: 40x7 0x14
      - series: shoal_repair_under_replicated_blocks{job="shoal", cluster="a", instance="a1"}
        values: 0x7 40x9 0x4
      - series: shoal_repair_under_replicated_blocks{job="shoal", cluster="b", instance="b0"}
        values: 100-10x10 0x10
    alert_rule_test:
      - { eval_time: 14m, alertname: ShoalUnderReplicated, exp_alerts: [] }
      - eval_time: 15m
        alertname: ShoalUnderReplicated
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a }
            exp_annotations:
              summary: Cluster a has under-replicated blocks
              description: Run `shoal doctor` to look for offline or full peers.
      - { eval_time: 20m, alertname: ShoalUnderReplicated, exp_alerts: [] }

  - name: a0 finds corruption, while a1 restarts with an old count
    interval: 1m
    input_series:
      - series: shoal_store_corrupt_blocks_total{job="shoal", cluster="a", instance="a0"}
        values: 0x4 2x70
      - series: shoal_store_corrupt_blocks_total{job="shoal", cluster="a", instance="a1"}
        values: 3x2 0x72
    alert_rule_test:
      - { eval_time: 4m, alertname: ShoalCorruptBlocks, exp_alerts: [] }
      - eval_time: 5m
        alertname: ShoalCorruptBlocks
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0 }
            exp_annotations:
              summary: Peer a0 found corrupt blocks in the last hour
              description: Shoal repairs them from intact replicas. Check the peer's disk.
      - { eval_time: 70m, alertname: ShoalCorruptBlocks, exp_alerts: [] }

  - name: two peers know of a loss until the object is uploaded again
    interval: 1m
    input_series:
      - series: shoal_lost_objects{job="shoal", cluster="a", instance="a0"}
        values: 0x2 1x3 0x3
      - series: shoal_lost_objects{job="shoal", cluster="a", instance="a1"}
        values: 0x3 1x2 0x3
    alert_rule_test:
      - { eval_time: 2m, alertname: ShoalDataLoss, exp_alerts: [] }
      - eval_time: 4m
        alertname: ShoalDataLoss
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a }
            exp_annotations:
              summary: Cluster a has objects with lost blocks
              description: Run `shoal fsck` to list them, then repair them from a copy or delete them.
      - { eval_time: 7m, alertname: ShoalDataLoss, exp_alerts: [] }

  - name: a certificate is overdue after 2 minutes and expires after 10, and scrapes fail until its renewal
    interval: 1m
    input_series:
      - series: shoal_tls_overdue_time_seconds{job="shoal", cluster="a", instance="a0", kind="file"}
        values: 120x10 stale _x8 8000x5
      - series: shoal_tls_expiry_time_seconds{job="shoal", cluster="a", instance="a0", kind="file"}
        values: 600x10 stale _x8 9000x5
    alert_rule_test:
      - { eval_time: 6m, alertname: ShoalCertificateOverdue, exp_alerts: [] }
      - eval_time: 7m
        alertname: ShoalCertificateOverdue
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0, kind: file }
            exp_annotations:
              summary: The file certificate of peer a0 is overdue for renewal
              description: Run `shoal doctor` to see when it expires and how to renew it.
      - { eval_time: 10m, alertname: ShoalCertificateOverdue, exp_alerts: [] }
      - { eval_time: 9m, alertname: ShoalCertificateExpired, exp_alerts: [] }
      - eval_time: 18m
        alertname: ShoalCertificateExpired
        exp_alerts:
          - exp_labels: { severity: critical, cluster: a, job: shoal, instance: a0, kind: file }
            exp_annotations:
              summary: The file certificate of peer a0 has expired
              description: Clients refuse to connect. Renew the certificate, and check the peer's log and clock.
      - { eval_time: 21m, alertname: ShoalCertificateExpired, exp_alerts: [] }

  - name: ACME orders keep failing on one peer, but only briefly on another
    interval: 1m
    input_series:
      - series: shoal_tls_problems{job="shoal", cluster="a", instance="a0"}
        values: 0 1x18 0x3
      - series: shoal_tls_problems{job="shoal", cluster="b", instance="b0"}
        values: 0x13 1x3 0x5
    alert_rule_test:
      - { eval_time: 15m, alertname: ShoalCertificateUnavailable, exp_alerts: [] }
      - eval_time: 16m
        alertname: ShoalCertificateUnavailable
        exp_alerts:
          - exp_labels: { severity: warning, cluster: a, job: shoal, instance: a0 }
            exp_annotations:
              summary: Peer a0 cannot get a certificate for a configured name
              description: Run `shoal doctor` to see the name and the reason.
      - { eval_time: 21m, alertname: ShoalCertificateUnavailable, exp_alerts: [] }
