# Alert rules for ClaudeFS. Scrape the nodes and the gateway of a cluster in one job. See docs/monitoring.md.
groups:
  - name: claudefs
    rules:
      - alert: ClaudeFSUnavailable
        expr: max by (job) (claudefs_cluster_state{state=~"unavailable|unreachable"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no quorum, or the gateway cannot reach it"
          description: Run `claudefs why`, and bring back a majority of the nodes.
      - alert: ClaudeFSDegraded
        expr: max by (job) (claudefs_cluster_state{state="degraded"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is degraded"
          description: Run `claudefs status`.
      - alert: ClaudeFSDataUnreadable
        expr: max by (job) (claudefs_cluster_unreadable_segments) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some data cannot be read"
          description: Bring back the missing disks, then run `claudefs fsck`.
      - alert: ClaudeFSDataAtRisk
        expr: max by (job) (claudefs_cluster_at_risk_bytes) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "One more failure would lose data"
          description: Bring back or replace what has failed, and stop no other node.
      - alert: ClaudeFSProblem
        expr: max by (job, kind) (claudefs_cluster_problems{kind!~"node_maintenance|rebuild|drain|degraded|throttled"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has the problem {{ $labels.kind }}"
          description: Run `claudefs why` for the evidence and the fix.
      - alert: ClaudeFSGatewayMissing
        expr: count by (job) (claudefs_raw_total_bytes) unless count by (job) (claudefs_cluster_state)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster health is not monitored"
          description: Start `claudefs web`, and scrape it in the same job as the nodes.
      - alert: ClaudeFSTargetDown
        expr: up == 0 and on (job, instance) last_over_time(claudefs_build_info{role!="client"}[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: Start the process, or check its log.
      - alert: ClaudeFSDeviceFailed
        expr: claudefs_device_healthy == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Device {{ $labels.device }} of {{ $labels.instance }} has failed"
          description: Run `claudefs status`, and replace the disk.
      - alert: ClaudeFSNodeFillingUp
        expr: claudefs_raw_used_bytes / claudefs_raw_total_bytes > 0.85
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is over 85% full"
          description: Delete data, or add a disk or a node.
      - alert: ClaudeFSVolumeNearQuota
        expr: max by (job, volume) (claudefs_volume_used_bytes / (claudefs_volume_quota_bytes > 0)) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} has used over 90% of its quota"
          description: Delete data, or raise the limit with `claudefs quota set`.
      - alert: ClaudeFSBackupStale
        expr: max by (job) (claudefs_backup_age_seconds) > 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The newest backup is over an hour old"
          description: Run `claudefs tier status`.
      - alert: ClaudeFSSiteLagging
        expr: claudefs_site_lag_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replication of {{ $labels.volume }} is over 15 minutes behind"
          description: Run `claudefs site status`.
      - alert: ClaudeFSSiteConflicts
        expr: claudefs_site_conflicts > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Sites made conflicting changes in {{ $labels.volume }}"
          description: Run `claudefs conflict list`.
      - alert: ClaudeFSReplicaLagging
        expr: claudefs_raft_lagging_members > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Replicas do not keep up with {{ $labels.instance }}"
          description: Run `claudefs status` to find the node, and check its disk and its link.
      - alert: ClaudeFSCorruptionFound
        expr: increase(claudefs_scrub_found_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Scrubbing found damaged data on {{ $labels.instance }}"
          description: Run `claudefs scrub` to confirm the repair, and check the disk.
      - alert: ClaudeFSSessionLost
        expr: increase(claudefs_sessions_lost_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The mount at {{ $labels.instance }} lost its session"
          description: Check its log for lost writes and locks.
