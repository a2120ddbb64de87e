# Alert rules for Prometheus: list this file under `rule_files`. The job that scrapes the members must have
# "quorlet" or "etcd" in its name; only QuorletMemberDown depends on it.
groups:
  - name: quorlet
    rules:
      - alert: QuorletMemberDown
        expr: up{job=~".*(quorlet|etcd).*"} == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: "The cluster stays available while a majority of members is up. Restart or replace the member."

      - alert: QuorletNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: "Writes and linearizable reads fail on this member. Check for quorum loss or a network partition."

      - alert: QuorletManyLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | humanize }} leader changes in 15 minutes"
          description: "Each election delays writes. Check for slow disks, CPU saturation and packet loss."

      - alert: QuorletPeerDisconnected
        expr: etcd_network_active_peers == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not connected to member {{ $labels.Remote }}"
          description: "If both members are up, check the network between their peer ports and their certificates."

      - alert: QuorletClientCertificateExpiresSoon
        expr: quorlet_client_certificate_expiry_seconds - time() < 30 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The client {{ $labels.user }} loses access in {{ $value | humanizeDuration }}"
          description: "Its certificate expires, or a CA rotation ends its overlap. Run quorlet credentials renew DIR on the client's host, or revoke the certificate if it is no longer used."

      # A write is acknowledged after a majority has synced its log.
      - alert: QuorletSlowLogSync
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "99th percentile WAL fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Every write waits for an fsync. Move the WAL to a faster or dedicated disk with --wal-dir."

      # The store commits after writes are acknowledged, so its threshold is higher.
      - alert: QuorletSlowStore
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "99th percentile store commit latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "The disk cannot sustain the write throughput, so writes will be delayed."

      - alert: QuorletHistoryConflict
        expr: quorlet_history_conflict == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} and another history of its cluster both accept writes"
          description: "The two sides do not share their writes. Run quorlet doctor, save each side with quorlet snapshot save --allow-stale, and stop the members that doctor shows as running on the side that you do not want."

      - alert: QuorletHistoryDiffers
        expr: quorlet_peer_history_difference_index >= 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The histories of {{ $labels.instance }} and member {{ $labels.peer }} differ from log index {{ $value | printf \"%.0f\" }}"
          description: "A member without a quorum serves no data. Run quorlet doctor, and save a member's data with quorlet snapshot save --allow-stale before you replace it."

      - alert: QuorletStateDiffers
        expr: quorlet_peer_state_differs == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} and member {{ $labels.peer }} differ in their {{ $labels.part }}"
          description: "Both keep serving clients. Run quorlet doctor to find the member that differs from the others."

      - alert: QuorletDiskFull
        expr: quorlet_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: "The member rejects writes, and commits cannot count on it. Free space on its file system."

      # Every member reports this state, which raises no alarm.
      - alert: QuorletDiskShort
        expr: max by (job) (quorlet_disk_short) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster {{ $labels.job }} rejects writes for lack of disk space"
          description: "Reads, deletions and compactions still work. Enlarge the disks, or run quorlet doctor for the commands that free space."

      - alert: QuorletDiskReserveReached
        expr: quorlet_disk_reserve_reached == 1 unless quorlet_disk_short == 1 unless quorlet_disk_full == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has reached the reserve of its disk"
          description: "The cluster keeps accepting writes, so this disk may fill completely. Enlarge it, or run quorlet doctor for the commands that free space."

      # Less than 10% and less than 5 GiB are free. The log and the store usually share a file system.
      - alert: QuorletDiskNearlyFull
        expr: >-
          min without (directory) (quorlet_disk_available_bytes < 0.1 * quorlet_disk_size_bytes
          and quorlet_disk_available_bytes < 5 * 2 ^ 30)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          description: "A member with a full disk rejects writes. Free space on its file system, or enlarge it."

      # One failover can fail many proposals at once; the ten-minute delay filters out such bursts.
      - alert: QuorletFailedProposals
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} proposals per second are failing on {{ $labels.instance }}"
          description: "Proposals time out, or there is no leader. Check the leader, the network and the disks."

      # With retention-min, growth matters only once early compaction cannot stop it.
      - alert: QuorletQuotaReachedSoon
        expr: quorlet_quota_reached_seconds < 3600 unless quorlet_early_compaction_expected == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} will reach its quota or the limit of its memory or disk in {{ $value | humanizeDuration }}"
          description: "Writes may be rejected there. quorlet_space_reached_seconds names the limit. Raise it, or delete keys and compact the history."

      - alert: QuorletQuotaNearlyUsed
        expr: quorlet_quota_used_bytes / etcd_server_quota_backend_bytes > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota"
          description: "Writes are rejected at the quota. Delete keys and compact the history, or raise storage-quota or --quota-backend-bytes."

      # Every member reports the quotas of all prefixes.
      - alert: QuorletPrefixQuotaNearlyUsed
        expr: >-
          max by (job, prefix) (quorlet_prefix_quota_used_bytes / quorlet_prefix_quota_limit_bytes) >= 0.8
          or max by (job, prefix) (quorlet_prefix_quota_used_keys / quorlet_prefix_quota_limit_keys) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The prefix {{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its quota"
          description: "Its puts are rejected at the quota. Delete keys and compact the history, or raise the limit with quorlet quota set."

      - alert: QuorletIndexNearlyFull
        expr: quorlet_memory_used_bytes{share="index"} / quorlet_memory_limit_bytes{share="index"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The keys of {{ $labels.instance }} use {{ $value | humanizePercentage }} of their share of its memory"
          description: "Give the member more memory, or delete keys and leases and compact the history."

      # Every member reports the alarms of the whole cluster.
      - alert: QuorletAlarm
        expr: max by (job, server_id, alarm_type) (etcd_debugging_server_alarms) == 1
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.server_id }} raised the alarm {{ $labels.alarm_type }}"
          description: "NOSPACE rejects writes that need space, and by default clears once space is freed. CORRUPT rejects all writes."

      # The remaining rules need a scrape of `quorlet backup run --listen-metrics-urls`.
      - alert: QuorletBackupStale
        # The ranges bridge the restarts of a process. Revision 0 means that nothing is recoverable.
        expr: last_over_time(quorlet_backup_age_seconds[5m]) > 120 or (last_over_time(quorlet_backup_age_seconds[5m]) and last_over_time(quorlet_backup_revision[5m]) == 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The backup on {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "Newer writes cannot be recovered. Its log shows whether the cluster or the destination fails, or another cluster uses the destination."

      - alert: QuorletBackupStopped
        expr: max by (job) (last_over_time(quorlet_backup_active[7d])) unless on (job) quorlet_backup_active
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "No backup process of the job {{ $labels.job }} is running"
          description: "New writes are not backed up. Check the service's log and start it again."

      - alert: QuorletBackupGap
        expr: increase(quorlet_backup_gaps_total[1h]) > 0 or (quorlet_backup_gaps_total > 0 unless quorlet_backup_gaps_total offset 1h)
        labels:
          severity: warning
        annotations:
          summary: "The backup on {{ $labels.instance }} has a new gap"
          description: "The history was compacted before it was backed up, or the cluster was restored. quorlet backup list shows the gap."

      - alert: QuorletBackupHoldsState
        expr: quorlet_backup_held_periods > 0
        labels:
          severity: warning
        annotations:
          summary: "The backup on {{ $labels.instance }} holds a state from before a reset"
          description: "The cluster may have been emptied or restored. Recover that state, or run quorlet backup release if it is no longer needed."

      - alert: QuorletBackupClockStepped
        expr: increase(quorlet_backup_clock_steps_total[1h]) > 0 or (quorlet_backup_clock_steps_total > 0 unless quorlet_backup_clock_steps_total offset 1h)
        labels:
          severity: warning
        annotations:
          summary: "The clock of the backup on {{ $labels.instance }} stepped"
          description: "A restore by time may be inexact. Check the time synchronization of all hosts that run the backup."
