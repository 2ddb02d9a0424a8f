# Alert rules for Shoal. Test changes with: promtool test rules alerts_test.yml
groups:
  - name: shoal
    rules:
      - alert: ShoalQuorumLost
        expr: max by (cluster) (shoal_cluster_has_quorum{job="shoal"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum
          description: Reads and writes fail. Start the stopped voters or restore their network.

      - alert: ShoalPeerDown
        expr: up{job="shoal", part_time!="true"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot reach peer {{ $labels.instance }} of cluster {{ $labels.cluster }}
          description: Check that shoald is running and that its HTTP address is reachable.

      - alert: ShoalPeerDead
        expr: >-
          max by (cluster) (sum by (cluster, instance) (shoal_cluster_peers{job="shoal", state=~"suspect|dead"}
          or -shoal_cluster_part_time_peers_off{job="shoal"})) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Members of cluster {{ $labels.cluster }} cannot reach a peer
          description: Find it with `shoal cluster status`, then restart it. Removing it gives up its copies.

      - alert: ShoalDiskFailed
        expr: shoal_blocks_dir_up{job="shoal"} == 0
        labels:
          severity: warning
        annotations:
          summary: The disk at {{ $labels.path }} on peer {{ $labels.instance }} is failed, missing or read-only
          description: The peer refills unreadable blocks on its other disks. Mount, repair or remove the disk.

      - alert: ShoalDiskFull
        expr: >-
          shoal_blocks_dir_free_bytes{job="shoal"} / shoal_blocks_dir_total_bytes{job="shoal"} < 0.05
          and on (cluster, instance) count by (cluster, instance) (shoal_blocks_dir_up{job="shoal"}) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk at {{ $labels.path }} on peer {{ $labels.instance }} is over 95% full
          description: New blocks go to the peer's other disks. Free space on it or add a disk.

      - alert: ShoalDiskSpaceLow
        expr: >-
          shoal_disk_free_bytes{job="shoal"} / shoal_disk_total_bytes{job="shoal"} < 0.1
          or shoal_data_dir_free_bytes{job="shoal"} / shoal_data_dir_total_bytes{job="shoal"} < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The file system of peer {{ $labels.instance }} is over 90% full
          description: Free space on it, delete objects or add a peer.

      - alert: ShoalCapacityLow
        expr: shoal_store_used_bytes{job="shoal"} / shoal_store_capacity_bytes{job="shoal"} > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Peer {{ $labels.instance }} has used over 90% of its capacity
          description: Raise its `capacity` setting, delete objects or add a peer.

      - alert: ShoalUnderReplicated
        expr: sum by (cluster) (shoal_repair_under_replicated_blocks{job="shoal"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} has under-replicated blocks
          description: Run `shoal doctor` to look for offline or full peers.

      - alert: ShoalCodedDataAtRisk
        expr: >-
          min by (cluster) (shoal_cluster_losses_tolerated{job="shoal"} and shoal_cluster_has_quorum{job="shoal"} == 1) == 0
          and max by (cluster) (shoal_coding_classes{job="shoal"}) > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: Erasure-coded data of cluster {{ $labels.cluster }} may not survive another loss
          description: Start or replace the offline peers, and follow `shoal repair status`.

      - alert: ShoalClassUnmet
        expr: max by (cluster) (shoal_coding_classes{job="shoal", state="unmet"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} has too few peers or zones for a storage class in use
          description: Run `shoal doctor` for the requirement, then add a peer or choose another class, which may tolerate fewer losses.

      - alert: ShoalConversionStuck
        expr: >-
          max by (cluster) (shoal_conversion_pending_versions{job="shoal"}) > 0
          and (max by (cluster) (shoal_conversion_waiting{job="shoal"}) > 0
          or sum by (cluster) (increase(shoal_conversion_failures_total{job="shoal"}[1h])) > 0)
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} cannot finish converting a bucket to its storage class
          description: Run `shoal doctor`, and read the leader's log if it names no cause.

      - alert: ShoalWebhookBacklog
        expr: max by (cluster) (shoal_webhook_backlog_age_seconds{job="shoal"}) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} has events that have waited over 15 minutes for a webhook
          description: Run `shoal doctor` as an administrator to see which webhook fails, and why.

      - alert: ShoalWebhookEventsDropped
        expr: max by (cluster) (shoal_webhook_dropped_events{job="shoal"}) > 0
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} dropped events because a webhook's backlog was full
          description: Have the receiver list its buckets again, then run `shoal webhook set NAME --reset-dropped`.

      - alert: ShoalCorruptBlocks
        expr: increase(shoal_store_corrupt_blocks_total{job="shoal"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: Peer {{ $labels.instance }} found corrupt blocks in the last hour
          description: Shoal repairs them from intact replicas. Check the peer's disk.

      - alert: ShoalDataLoss
        expr: max by (cluster) (shoal_lost_objects{job="shoal"}) > 0
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has objects with lost blocks
          description: Run `shoal fsck` to list them, then repair them from a copy or delete them.

      - alert: ShoalCertificateOverdue
        expr: shoal_tls_overdue_time_seconds{job="shoal"} <= time() unless shoal_tls_expiry_time_seconds{job="shoal"} <= time()
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The {{ $labels.kind }} certificate of peer {{ $labels.instance }} is overdue for renewal
          description: Run `shoal doctor` to see when it expires and how to renew it.

      # An expired certificate also fails the scrape, so this rule uses the last sample.
      - alert: ShoalCertificateExpired
        expr: last_over_time(shoal_tls_expiry_time_seconds{job="shoal"}[1h]) <= time()
        labels:
          severity: critical
        annotations:
          summary: The {{ $labels.kind }} certificate of peer {{ $labels.instance }} has expired
          description: Clients refuse to connect. Renew the certificate, and check the peer's log and clock.

      - alert: ShoalCertificateUnavailable
        expr: shoal_tls_problems{job="shoal"} > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Peer {{ $labels.instance }} cannot get a certificate for a configured name
          description: Run `shoal doctor` to see the name and the reason.
