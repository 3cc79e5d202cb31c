# For `promtool test rules`. Each fault begins in minute 20. Its alert must fire on time, once, and no earlier.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'claudefs_cluster_state{job="c",instance="a",state="unavailable"}', values: 0+0x19 1+0x19}
      - {series: 'claudefs_cluster_state{job="c",instance="b",state="unreachable"}', values: 0+0x19 1+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSUnavailable, eval_time: 20m}
      - alertname: ClaudeFSUnavailable
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: c, severity: critical}
            exp_annotations:
              summary: The cluster has no quorum, or the gateway cannot reach it
              description: Run `claudefs why`, and bring back a majority of the nodes.
  - interval: 1m
    input_series:
      - {series: 'claudefs_cluster_state{job="c",instance="a",state="degraded"}', values: 0+0x19 1+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSDegraded, eval_time: 34m}
      - alertname: ClaudeFSDegraded
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: c, severity: warning}
            exp_annotations:
              summary: The cluster is degraded
              description: Run `claudefs status`.
  - interval: 1m
    input_series:
      - {series: 'claudefs_cluster_unreadable_segments{job="c",instance="a"}', values: 0+0x19 2+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSDataUnreadable, eval_time: 20m}
      - alertname: ClaudeFSDataUnreadable
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: c, severity: critical}
            exp_annotations:
              summary: Some data cannot be read
              description: Bring back the missing disks, then run `claudefs fsck`.
  - interval: 1m
    input_series:
      - {series: 'claudefs_cluster_at_risk_bytes{job="c",instance="a"}', values: 0+0x19 4096+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSDataAtRisk, eval_time: 24m}
      - alertname: ClaudeFSDataAtRisk
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: c, severity: critical}
            exp_annotations:
              summary: One more failure would lose data
              description: Bring back or replace what has failed, and stop no other node.
  - interval: 1m
    input_series:
      - {series: 'claudefs_cluster_problems{job="c",instance="a",kind="node_down"}', values: 0+0x19 1+0x19}
      - {series: 'claudefs_cluster_problems{job="c",instance="a",kind="drain"}', values: 1+0x19 1+0x19}
      - {series: 'claudefs_cluster_problems{job="c",instance="a",kind="throttled"}', values: 1+0x19 1+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSProblem, eval_time: 24m}
      - alertname: ClaudeFSProblem
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, kind: node_down}
            exp_annotations:
              summary: The cluster has the problem node_down
              description: Run `claudefs why` for the evidence and the fix.
  - interval: 1m
    input_series:
      - {series: 'claudefs_raw_total_bytes{job="c",instance="a"}', values: 1+0x19 1+0x19}
      - {series: 'claudefs_cluster_state{job="c",instance="a"}', values: 1+0x19 stale}
    alert_rule_test:
      - {alertname: ClaudeFSGatewayMissing, eval_time: 24m}
      - alertname: ClaudeFSGatewayMissing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: c, severity: warning}
            exp_annotations:
              summary: Cluster health is not monitored
              description: Start `claudefs web`, and scrape it in the same job as the nodes.
  - interval: 1m
    input_series:
      - {series: 'up{job="c",instance="a"}', values: 1+0x19 0+0x19}
      - {series: 'claudefs_build_info{job="c",instance="a",role="server"}', values: 1+0x19 stale}
      - {series: 'up{job="other",instance="a"}', values: 0+0x19 0+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSTargetDown, eval_time: 21m}
      - alertname: ClaudeFSTargetDown
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, instance: a}
            exp_annotations:
              summary: a cannot be scraped
              description: Start the process, or check its log.
  - interval: 1m
    input_series:
      - {series: 'claudefs_device_healthy{job="c",instance="a",device="data"}', values: 1+0x19 0+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSDeviceFailed, eval_time: 20m}
      - alertname: ClaudeFSDeviceFailed
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: c, severity: critical, instance: a, device: data}
            exp_annotations:
              summary: Device data of a has failed
              description: Run `claudefs status`, and replace the disk.
  - interval: 1m
    input_series:
      - {series: 'claudefs_raw_used_bytes{job="c",instance="a"}', values: 85+0x19 86+0x19}
      - {series: 'claudefs_raw_total_bytes{job="c",instance="a"}', values: 100+0x19 100+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSNodeFillingUp, eval_time: 34m}
      - alertname: ClaudeFSNodeFillingUp
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, instance: a}
            exp_annotations:
              summary: a is over 85% full
              description: Delete data, or add a disk or a node.
  - interval: 1m
    input_series:
      - {series: 'claudefs_volume_used_bytes{job="c",volume="home"}', values: 90+0x19 91+0x19}
      - {series: 'claudefs_volume_quota_bytes{job="c",volume="home"}', values: 100+0x19 100+0x19}
      - {series: 'claudefs_volume_used_bytes{job="c",volume="free"}', values: 9+0x19 9+0x19}
      - {series: 'claudefs_volume_quota_bytes{job="c",volume="free"}', values: 0+0x19 0+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSVolumeNearQuota, eval_time: 34m}
      - alertname: ClaudeFSVolumeNearQuota
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, volume: home}
            exp_annotations:
              summary: Volume home has used over 90% of its quota
              description: Delete data, or raise the limit with `claudefs quota set`.
  - interval: 1m
    input_series:
      - {series: 'claudefs_backup_age_seconds{job="c",instance="a"}', values: 3600+0x19 3601+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSBackupStale, eval_time: 24m}
      - alertname: ClaudeFSBackupStale
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: c, severity: critical}
            exp_annotations:
              summary: The newest backup is over an hour old
              description: Run `claudefs tier status`.
  - interval: 1m
    input_series:
      - {series: 'claudefs_raft_lagging_members{job="c",instance="a"}', values: 0+0x19 1+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSReplicaLagging, eval_time: 34m}
      - alertname: ClaudeFSReplicaLagging
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, instance: a}
            exp_annotations:
              summary: Replicas do not keep up with a
              description: Run `claudefs status` to find the node, and check its disk and its link.
  - interval: 1m
    input_series:
      - {series: 'claudefs_site_lag_seconds{job="c",volume="v"}', values: 0+0x9 1000+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSSiteLagging, eval_time: 10m}
      - alertname: ClaudeFSSiteLagging
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, volume: v}
            exp_annotations:
              summary: Replication of v is over 15 minutes behind
              description: Run `claudefs site status`.
  - interval: 1m
    input_series:
      - {series: 'claudefs_site_conflicts{job="c",volume="v"}', values: 0+0x9 1+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSSiteConflicts, eval_time: 10m}
      - alertname: ClaudeFSSiteConflicts
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, volume: v}
            exp_annotations:
              summary: Sites made conflicting changes in v
              description: Run `claudefs conflict list`.
  - interval: 1m
    input_series:
      - {series: 'claudefs_scrub_found_total{job="c",instance="a"}', values: 3+0x19 4+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSCorruptionFound, eval_time: 19m}
      - alertname: ClaudeFSCorruptionFound
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, instance: a}
            exp_annotations:
              summary: Scrubbing found damaged data on a
              description: Run `claudefs scrub` to confirm the repair, and check the disk.
  - interval: 1m
    input_series:
      - {series: 'claudefs_sessions_lost_total{job="c",instance="a"}', values: 0+0x19 1+0x19}
    alert_rule_test:
      - {alertname: ClaudeFSSessionLost, eval_time: 19m}
      - alertname: ClaudeFSSessionLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: c, severity: warning, instance: a}
            exp_annotations:
              summary: The mount at a lost its session
              description: Check its log for lost writes and locks.
