# Alerts for Prometheus; docs/monitoring.md says what to do about each. The job that scrapes the nodes is named bravo.
# The Helm chart has a copy of this file.
groups:
  - name: bravo-alerts
    rules:
      - alert: BravoNodeDown
        expr: up{job="bravo"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} does not answer
          runbook_url: docs/monitoring.md#bravonodedown
      # Nodes before 0.5.0 tell only whether they lead.
      - alert: BravoNoLeader
        expr: sum by (job, partition) (bravo_raft_has_quorum or bravo_raft_is_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Partition {{ $labels.partition }} has no leader
          runbook_url: docs/monitoring.md#bravonoleader
      - alert: BravoReplicaBehind
        expr: |
          max by (job, partition) (bravo_raft_commit)
          - on (job, partition) group_right () bravo_raft_last_applied > 4096
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} lags in partition {{ $labels.partition }}
          runbook_url: docs/monitoring.md#bravoreplicabehind
      - alert: BravoLeadersChange
        expr: sum by (job, instance) (increase(bravo_raft_leader_changes_total[15m])) > 50
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} sees leaders change again and again
          runbook_url: docs/monitoring.md#bravoleaderschange
      - alert: BravoSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(bravo_log_fsync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is slow to fsync
          runbook_url: docs/monitoring.md#bravoslowdisk
      - alert: BravoDiskNearlyFull
        expr: bravo_disk_free_bytes < 2 * bravo_disk_reserve_bytes
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left
          runbook_url: docs/monitoring.md#bravodisknearlyfull
      - alert: BravoDamageFound
        expr: increase(bravo_damage_found_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} found damage ({{ $labels.kind }})
          runbook_url: docs/monitoring.md#bravodamagefound
      - alert: BravoDamageStays
        expr: bravo_damage_unrepaired > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: Damage at {{ $labels.instance }} is not repaired ({{ $labels.kind }})
          runbook_url: docs/monitoring.md#bravodamagestays
      - alert: BravoJobsWait
        expr: max by (job, queue) (bravo_queue_oldest_ready_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A job of {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}
          runbook_url: docs/monitoring.md#bravojobswait
      - alert: BravoJobsStartLate
        expr: histogram_quantile(0.95, sum by (job, queue, le) (rate(bravo_job_start_delay_seconds_bucket[5m]))) > 30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Jobs of {{ $labels.queue }} start late
          runbook_url: docs/monitoring.md#bravojobsstartlate
      # While a leader changes, one scrape may count its jobs twice or not at all.
      - alert: BravoJobsDie
        expr: |
          sum by (job, queue) (bravo_queue_jobs{state="dead"}) > (
            sum by (job, queue) (bravo_queue_jobs{state="dead"} offset 10m)
            or 0 * sum by (job, queue) (bravo_queue_jobs{state="dead"})
          )
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Jobs of {{ $labels.queue }} died, and it has {{ $value }} dead ones
          runbook_url: docs/monitoring.md#bravojobsdie
      - alert: BravoBreakerOpen
        expr: max by (job, agent_type) (bravo_breaker_open) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The breaker of {{ $labels.agent_type }} holds its jobs back
          runbook_url: docs/monitoring.md#bravobreakeropen
      - alert: BravoRequestsShed
        expr: sum by (job, reason) (rate(bravo_requests_shed_total[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Requests are refused because of {{ $labels.reason }}
          runbook_url: docs/monitoring.md#bravorequestsshed
      - alert: BravoCertificateExpires
        expr: bravo_certificate_expires_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.what }} certificate of {{ $labels.instance }} needs renewing
          runbook_url: docs/monitoring.md#bravocertificateexpires
      # The node that gave the last backup may be down or replaced, so what it said before counts too.
      - alert: BravoBackupTooOld
        expr: >-
          time() - max by (job) (max_over_time(bravo_backup_completed_seconds[26h])) > 26 * 3600
          unless max by (job) (bravo_backup_continuous) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: There was no complete backup for 26 hours
          runbook_url: docs/monitoring.md#bravobackuptooold
      - alert: BravoContinuousBackupBehind
        expr: >-
          time() - max by (job) (bravo_backup_restorable_seconds) > 600
          and max by (job) (bravo_backup_continuous) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The continuous backup cannot restore the last 10 minutes
          runbook_url: docs/monitoring.md#bravocontinuousbackupbehind
      - alert: BravoContinuousBackupIncomplete
        expr: >-
          sum by (job) (increase(bravo_backup_gaps_total[1h])) > 0
          or sum by (job) (increase(bravo_backup_chunks_missed_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: The continuous backup has a gap, or lacks artifacts
          runbook_url: docs/monitoring.md#bravocontinuousbackupincomplete
