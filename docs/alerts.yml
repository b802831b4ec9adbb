# Alert rules for Prometheus, for what needs somebody. "waypoint help metrics" describes the metrics, and
# "waypoint help monitoring" a scrape configuration; the rules expect its job name, "waypoint".
groups:
  - name: waypoint
    rules:
      - alert: WaypointNoLeader
        expr: max by (job) (waypoint_raft_has_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The cluster has no leader, so nothing can be changed or deployed.
          description: Most voters must run and reach each other. Start the missing ones; "waypoint operator members" lists all.

      - alert: WaypointNodeDown
        expr: waypoint_raft_peer_last_contact_seconds > 30
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.peer }} does not answer the leader.
          description: Start it again, or replace it if its data is lost ("waypoint operator raft remove-peer").

      - alert: WaypointNotMonitored
        expr: up{job="waypoint"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus cannot read the metrics of {{ $labels.instance }}.
          description: The node is down, or the address, the certificate or the token in the scrape configuration is wrong.

      - alert: WaypointNodeLagging
        expr: waypoint_raft_peer_lag_entries > 5000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.peer }} is {{ $value }} log entries behind the leader.
          description: It cannot replace a failed node. Check its disk, its CPU and the network between the nodes.

      - alert: WaypointNoFaultTolerance
        expr: waypoint_raft_failure_tolerance < 1 and waypoint_raft_voters > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster will stop if one more node fails.
          description: Start or replace the voters that are down, or add nodes; three voters tolerate one failure.

      - alert: WaypointCertificateExpires
        expr: waypoint_certificate_expiry_timestamp_seconds - time() < 20 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: Renew the file in -http-cert ("https"). A server renews its own certificate ("node") 30 days before; its log says why it could not.

      - alert: WaypointClocksWrong
        expr: max by (job) (waypoint_clock_held_step_seconds) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The clocks of most servers are {{ $value | humanizeDuration }} ahead of cluster time, which does not follow them.
          description: Set the clocks. If they are right, run "waypoint operator clock accept".

      # By default a node takes a snapshot after 16,384 entries and a few minutes.
      - alert: WaypointSnapshotOld
        expr: >
          waypoint_raft_last_log_index - waypoint_raft_snapshot_index > 50000
          unless time() - waypoint_raft_snapshot_timestamp_seconds < 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has taken no snapshot for {{ $value }} log entries."
          description: Its log grows and a restart takes longer. Look for errors about snapshots in its log, and at its disk.

      - alert: WaypointArchiveOld
        expr: time() - waypoint_archive_timestamp_seconds > 2 * waypoint_archive_interval_seconds
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The newest snapshot archive of {{ $labels.instance }} is too old.
          description: '"waypoint operator members" shows why the node could not save it, or why archive_command has failed.'

      - alert: WaypointDatabaseDown
        expr: max by (project, workspace, name) (waypoint_database_up) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The database {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) has no primary.
          description: '"waypoint database status" shows its members.'

      - alert: WaypointDatabaseDegraded
        expr: max by (project, workspace, name) (waypoint_database_healthy) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The database {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) lacks a member.
          description: It may not survive another failure. "waypoint database status" shows its members.

      - alert: WaypointBackupLate
        expr: max by (project, workspace, kind, name) (waypoint_backup_late) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Backups of the {{ $labels.kind }} {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) have stopped.
          description: '"waypoint status" says why.'

      - alert: WaypointRestoreTestLate
        expr: max by (project, workspace, kind, name) (waypoint_backup_test_late) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The restore test of the {{ $labels.kind }} {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) has failed or is overdue.
          description: Its backups may be unusable. "waypoint status" says why.

      - alert: WaypointVolumeStopped
        expr: max by (project, workspace, name) (waypoint_volume_stopped) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The volume {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) has no primary machine.
          description: Its apps are down. "waypoint volume list" says why, and what to do.

      - alert: WaypointVolumeAlone
        expr: max by (project, workspace, name) (waypoint_volume_alone) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: New writes to the volume {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) are on one machine only.
          description: No copy would take over. "waypoint volume list" says why.

      - alert: WaypointVolumeDamaged
        expr: max by (project, workspace, name) (waypoint_volume_damaged) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The volume {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) has damaged files.
          description: '"waypoint volume list" names the machine and the files.'

      - alert: WaypointVolumeCopyBehind
        expr: max by (project, workspace, name) (waypoint_volume_behind) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A copy of the volume {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}) is behind.
          description: '"waypoint volume list" says which one, and why.'

      - alert: WaypointVolumeTakenOver
        expr: time() - max by (project, workspace, name) (waypoint_volume_takeover_timestamp_seconds > 0) < 900
        labels:
          severity: warning
        annotations:
          summary: A copy has taken over the volume {{ $labels.name }} ({{ $labels.project }}, {{ $labels.workspace }}).
          description: Its former primary machine was lost. "waypoint machine list" shows that machine.

      - alert: WaypointVolumeStoreFilling
        expr: max by (machine) (waypoint_volume_store_used_bytes / waypoint_volume_store_limit_bytes) > 0.85
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The store of volumes on {{ $labels.machine }} is nearly full.
          description: Make room on that machine's disk, or remove volumes.

      - alert: WaypointScheduleFailing
        expr: max by (project, app, workspace, name) (waypoint_schedule_failing) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The schedule {{ $labels.name }} of {{ $labels.app }} ({{ $labels.project }}, {{ $labels.workspace }}) has failed.
          description: '"waypoint schedule list" says why, and "waypoint schedule logs" shows the output.'

      - alert: WaypointMemoryNearLimit
        expr: max by (project, app, workspace) (waypoint_app_memory_limit_ratio) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: An instance of {{ $labels.app }} ({{ $labels.project }}, {{ $labels.workspace }}) uses {{ $value | humanizePercentage }} of its memory limit.
          description: The kernel kills an app that needs more. "waypoint top" shows the instance; raise the limit in "resources", or look for a leak.

      - alert: WaypointLogsDropped
        expr: increase(waypoint_log_lines_dropped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Instances that are connected to {{ $labels.instance }} have lost log lines.
          description: They wrote more than they could send, or had no connection for too long.

      - alert: WaypointLogsLost
        expr: increase(waypoint_log_drain_lost_lines_total[10m]) > 0 or increase(waypoint_log_history_lost_lines_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The log history or a drain of {{ $labels.instance }} has lost lines.
          description: '"waypoint operator members" says why.'

      - alert: WaypointJobsStuck
        expr: waypoint_jobs_oldest_queued_seconds > 600
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A job has been waiting for a runner for {{ $value | humanizeDuration }}.
          description: '"waypoint job list" shows what it is waiting for. Start a runner that may take it, or cancel it.'

      - alert: WaypointRequestsFailed
        expr: sum by (project, app, workspace) (increase(waypoint_url_failures_total{reason!="refused"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Requests to {{ $labels.app }} ({{ $labels.project }}, {{ $labels.workspace }}) have been failing for 10 minutes.
          description: '"waypoint logs -source=edge" shows them, and "waypoint instance list" why no instance is ready.'
