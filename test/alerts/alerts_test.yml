# Tests of docs/alerts.yml for "promtool test rules": each compares the alerts that fire with
# the whole list of those that should.
rule_files: [../../docs/alerts.yml]
evaluation_interval: 30s

tests:
  - name: a healthy cluster
    interval: 30s
    input_series:
      - {series: 'up{job="waypoint", instance="n1"}', values: 1x240}
      - {series: 'waypoint_raft_has_leader{job="waypoint", instance="n1"}', values: 1x240}
      - {series: 'waypoint_raft_has_leader{job="waypoint", instance="n2"}', values: 0x240} # restarts
      - {series: 'waypoint_raft_peer_last_contact_seconds{job="waypoint", instance="n1", peer="n2"}', values: 0.1x240}
      - {series: 'waypoint_raft_peer_lag_entries{job="waypoint", instance="n1", peer="n2"}', values: 300x240}
      - {series: 'waypoint_raft_failure_tolerance{job="waypoint", instance="n1"}', values: 1x240}
      - {series: 'waypoint_raft_voters{job="waypoint", instance="n1"}', values: 3x240}
      - {series: 'waypoint_certificate_expiry_timestamp_seconds{job="waypoint", instance="n1", certificate="node"}', values: 315360000x240}
      - {series: 'waypoint_clock_held_step_seconds{job="waypoint", instance="n1"}', values: 0x240}
      # 1,000 log entries in 30 s, and a snapshot at the start and after an hour.
      - {series: 'waypoint_raft_last_log_index{job="waypoint", instance="n1"}', values: 0+1000x240}
      - {series: 'waypoint_raft_snapshot_index{job="waypoint", instance="n1"}', values: 0x119 120000x120}
      - {series: 'waypoint_raft_snapshot_timestamp_seconds{job="waypoint", instance="n1"}', values: 0x119 3600x120}
      - {series: 'waypoint_archive_interval_seconds{job="waypoint", instance="n1"}', values: 3600x240}
      - {series: 'waypoint_archive_timestamp_seconds{job="waypoint", instance="n1"}', values: 0x119 3600x120}
      - {series: 'waypoint_log_lines_dropped_total{job="waypoint", instance="n1"}', values: 7x240}
      - {series: 'waypoint_url_failures_total{job="waypoint", instance="n1", project="shop", app="web", workspace="default", reason="no_answer"}', values: 7x240}
      - {series: 'waypoint_jobs_oldest_queued_seconds{job="waypoint", instance="n1"}', values: 0+30x10 0x230}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 50m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 110m, exp_samples: []}

  - name: a cluster of one node tolerates no failure, as its operator knows
    interval: 30s
    input_series:
      - {series: 'waypoint_raft_failure_tolerance{job="waypoint", instance="n1"}', values: 0x40}
      - {series: 'waypoint_raft_voters{job="waypoint", instance="n1"}', values: 1x40}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 15m, exp_samples: []}

  - name: backups stop, and the leader changes
    interval: 30s
    input_series:
      - {series: 'waypoint_backup_late{instance="n1", project="shop", workspace="default", kind="volume", name="uploads"}', values: 0x10 1x6 stale}
      - {series: 'waypoint_backup_late{instance="n2", project="shop", workspace="default", kind="volume", name="uploads"}', values: _x17 1x80}
      - {series: 'waypoint_backup_late{instance="n2", project="shop", workspace="default", kind="volume", name="cache"}', values: 0x100}
      - {series: 'waypoint_backup_test_late{instance="n2", project="shop", workspace="default", kind="volume", name="cache"}', values: 1x100}
    promql_expr_test:
      - {expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{alertname="WaypointBackupLate", name="uploads"}', value: 1}]}
      - {expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [
          {labels: '{alertname="WaypointBackupLate", name="uploads"}', value: 1}, {labels: '{alertname="WaypointRestoreTestLate", name="cache"}', value: 1}]}

  - name: one volume is taken over, another has no primary machine, and a store fills
    interval: 30s
    input_series:
      - {series: 'waypoint_volume_stopped{instance="n1", project="shop", workspace="default", name="uploads"}', values: 0x3 1 0x60}
      - {series: 'waypoint_volume_takeover_timestamp_seconds{instance="n1", project="shop", workspace="default", name="uploads"}', values: 0x4 135x60}
      - {series: 'waypoint_volume_behind{instance="n1", project="shop", workspace="default", name="uploads"}', values: 0x4 1x60}
      - {series: 'waypoint_volume_stopped{instance="n1", project="shop", workspace="default", name="db"}', values: 0x3 1x60}
      - {series: 'waypoint_volume_damaged{instance="n1", project="shop", workspace="default", name="cache"}', values: 0x20 1x44}
      - {series: 'waypoint_volume_alone{instance="n1", project="shop", workspace="default", name="cache"}', values: 0x20 1x44}
      - {series: 'waypoint_volume_store_used_bytes{instance="n1", machine="b"}', values: 10x20 90x44}
      - {series: 'waypoint_volume_store_limit_bytes{instance="n1", machine="b"}', values: 100x64}
    promql_expr_test:
      - {expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [
          {labels: '{alertname="WaypointVolumeTakenOver", name="uploads"}', value: 1}, {labels: '{alertname="WaypointVolumeStopped", name="db"}', value: 1}]}
      - {expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: [
          {labels: '{alertname="WaypointVolumeCopyBehind", name="uploads"}', value: 1}, {labels: '{alertname="WaypointVolumeStopped", name="db"}', value: 1},
          {labels: '{alertname="WaypointVolumeDamaged", name="cache"}', value: 1},
          {labels: '{alertname="WaypointVolumeAlone", name="cache"}', value: 1}, {labels: '{alertname="WaypointVolumeStoreFilling"}', value: 1}]}

  - name: one database fails over, and another does not
    interval: 30s
    input_series:
      - {series: 'waypoint_database_up{instance="n1", project="shop", workspace="default", name="db"}', values: 1x4 0 1x40}
      - {series: 'waypoint_database_healthy{instance="n1", project="shop", workspace="default", name="db"}', values: 1x4 0x40}
      - {series: 'waypoint_database_up{instance="n1", project="shop", workspace="default", name="stats"}', values: 1x4 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{alertname="WaypointDatabaseDown", name="stats"}', value: 1}]}
      - {expr: 'count by (alertname, name) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [
          {labels: '{alertname="WaypointDatabaseDown", name="stats"}', value: 1}, {labels: '{alertname="WaypointDatabaseDegraded", name="db"}', value: 1}]}

  - name: one app stays near its memory limit while its instance moves, and another has a spike
    interval: 30s
    input_series:
      - {series: 'waypoint_app_memory_limit_ratio{instance="n1", project="shop", app="web", workspace="default"}', values: 0.95x5 stale}
      - {series: 'waypoint_app_memory_limit_ratio{instance="n2", project="shop", app="web", workspace="default"}', values: 0.2x5 0.95x20}
      - {series: 'waypoint_app_memory_limit_ratio{instance="n1", project="shop", app="api", workspace="default"}', values: 0.85x9 0.99x4 0.85x10}
    promql_expr_test:
      - {expr: 'count by (alertname, app) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{alertname="WaypointMemoryNearLimit", app="web"}', value: 1}]}

  - name: no quorum
    interval: 30s
    input_series:
      - {series: 'up{job="waypoint", instance="n1"}', values: 1x40}
      - {series: 'up{job="waypoint", instance="n2"}', values: 0x40}
      - {series: 'waypoint_raft_has_leader{job="waypoint", instance="n1"}', values: 1x10 0x30}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [
          {labels: '{alertname="WaypointNoLeader"}', value: 1}, {labels: '{alertname="WaypointNotMonitored"}', value: 1}]}

  - name: the clocks of most nodes have jumped
    interval: 30s
    input_series:
      - {series: 'waypoint_clock_held_step_seconds{job="waypoint", instance="n1"}', values: 0x10 31536000x10 0x20}
      - {series: 'waypoint_clock_held_step_seconds{job="waypoint", instance="n2"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{labels: '{alertname="WaypointClocksWrong"}', value: 1}]}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 15m, exp_samples: []}

  - name: one of three nodes is down
    interval: 30s
    input_series:
      - {series: 'waypoint_raft_peer_last_contact_seconds{job="waypoint", instance="n1", peer="n2"}', values: 0+30x40}
      - {series: 'waypoint_raft_peer_lag_entries{job="waypoint", instance="n1", peer="n2"}', values: 0+500x40}
      - {series: 'waypoint_raft_failure_tolerance{job="waypoint", instance="n1"}', values: 0x40}
      - {series: 'waypoint_raft_voters{job="waypoint", instance="n1"}', values: 3x40}
    promql_expr_test:
      - {expr: 'count by (alertname, peer) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [
          {labels: '{alertname="WaypointNodeDown", peer="n2"}', value: 1}, {labels: '{alertname="WaypointNodeLagging", peer="n2"}', value: 1},
          {labels: '{alertname="WaypointNoFaultTolerance"}', value: 1}]}

  - name: what gets worse slowly
    interval: 30s
    input_series:
      - {series: 'waypoint_certificate_expiry_timestamp_seconds{job="waypoint", instance="n1", certificate="https"}', values: 1500000x200}
      - {series: 'waypoint_certificate_expiry_timestamp_seconds{job="waypoint", instance="n1", certificate="node"}', values: 9000000x200}
      - {series: 'waypoint_raft_last_log_index{job="waypoint", instance="n1"}', values: 0+1000x200}
      - {series: 'waypoint_raft_snapshot_index{job="waypoint", instance="n1"}', values: 0x200}
      - {series: 'waypoint_archive_interval_seconds{job="waypoint", instance="n1"}', values: 1800x200}
      - {series: 'waypoint_archive_timestamp_seconds{job="waypoint", instance="n1"}', values: 0x200}
      - {series: 'waypoint_log_lines_dropped_total{job="waypoint", instance="n1"}', values: 0+5x200}
      - {series: 'waypoint_log_drain_lost_lines_total{job="waypoint", instance="n1", drain="loki"}', values: 0+5x200}
      - {series: 'waypoint_log_drain_lost_lines_total{job="waypoint", instance="n1", drain="otlp"}', values: 7x200}
      - {series: 'waypoint_log_history_lost_lines_total{job="waypoint", instance="n1"}', values: 0+5x200}
      - {series: 'waypoint_jobs_oldest_queued_seconds{job="waypoint", instance="n1"}', values: 0+30x200}
      - {series: 'waypoint_schedule_failing{job="waypoint", instance="n1", project="shop", app="web", workspace="default", name="report"}', values: 1x200}
      - {series: 'waypoint_schedule_failing{job="waypoint", instance="n1", project="shop", app="web", workspace="default", name="mail"}', values: 0x200}
      - {series: 'waypoint_url_failures_total{job="waypoint", instance="n1", project="shop", app="web", workspace="default", reason="no_answer"}', values: 0+1x200}
      - {series: 'waypoint_url_failures_total{job="waypoint", instance="n1", project="shop", app="api", workspace="default", reason="refused"}', values: 0+1x200}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 90m, exp_samples: [
          {labels: '{alertname="WaypointRequestsFailed"}', value: 1}, {labels: '{alertname="WaypointScheduleFailing"}', value: 1},
          {labels: '{alertname="WaypointCertificateExpires"}', value: 1}, {labels: '{alertname="WaypointSnapshotOld"}', value: 1},
          {labels: '{alertname="WaypointArchiveOld"}', value: 1},
          {labels: '{alertname="WaypointLogsLost"}', value: 2},
          {labels: '{alertname="WaypointLogsDropped"}', value: 1}, {labels: '{alertname="WaypointJobsStuck"}', value: 1}]}
