# Alert rules for Prometheus: name this file under `rule_files`. The job that scrapes the members is taken to have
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
          summary: "{{ $labels.instance }} does not answer"
          description: "The cluster serves as long as a majority runs. Start the member again, or replace it."

      - alert: QuorletNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          description: "It takes no writes and no linearizable reads. Look whether a majority runs and is connected."

      - alert: QuorletManyLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value | humanize }} changes of leader in 15 minutes"
          description: "Each one holds up writes. Slow disks, busy processors and lossy networks cause them."

      - alert: QuorletPeerDisconnected
        expr: etcd_network_active_peers == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not connected to member {{ $labels.Remote }}"
          description: "If both run, look at the network between their peer ports and at their certificates."

      # A write is answered after a majority has synced its log.
      - alert: QuorletSlowLogSync
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One sync of the log in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Writes wait for it. Give the log a quicker disk, or one of its own with --wal-dir."

      # The store is written behind the answers, so it may take longer than the log.
      - alert: QuorletSlowStore
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One write to the store in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "The disk does not keep up with what is written, and writes will have to wait for it."

      # A single change of leader may fail many commands at once; it is over before ten minutes have passed.
      - alert: QuorletFailedProposals
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} commands a second fail on {{ $labels.instance }}"
          description: "They time out or find no leader. Look at the leader, the network and the disks."

      - alert: QuorletQuotaReachedSoon
        expr: quorlet_quota_reached_seconds < 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} reaches its quota in {{ $value | humanizeDuration }}"
          description: "Then writes are refused. Compact or delete, or raise --quota-backend-bytes."

      - alert: QuorletQuotaNearlyUsed
        expr: quorlet_quota_used_bytes / etcd_server_quota_backend_bytes > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota"
          description: "At 100 % writes are refused. Compact or delete, or raise --quota-backend-bytes."

      # Every member reports the alarms of all.
      - alert: QuorletAlarm
        expr: max by (job, server_id, alarm_type) (etcd_debugging_server_alarms) == 1
        labels:
          severity: critical
        annotations:
          summary: "Member {{ $labels.server_id }} raised the alarm {{ $labels.alarm_type }}"
          description: "NOSPACE refuses what takes space and ends by itself when there is room; CORRUPT refuses all writes."
