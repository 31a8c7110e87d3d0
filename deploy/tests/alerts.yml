# For `promtool test rules`: when each alert fires, and when it is silent. Series have a value a minute.
rule_files: [../prometheus/bravo.alerts.yml]
evaluation_interval: 1m
tests:
  - name: a node is down, but not for one scrape, and not another program
    interval: 1m
    input_series:
      - { series: 'up{job="bravo",instance="a"}', values: 1 0 1 0x5 }
      - { series: 'up{job="other",instance="b"}', values: 0x8 }
    alert_rule_test:
      - { alertname: BravoNodeDown, eval_time: 2m, exp_alerts: [] }
      - alertname: BravoNodeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, instance: a }
            exp_annotations:
              summary: Node a does not answer
              runbook_url: docs/monitoring.md#bravonodedown

  - name: no node leads a partition, whatever another cluster does
    interval: 1m
    input_series:
      - { series: 'bravo_raft_is_leader{job="bravo",instance="a",partition="0"}', values: 1 1 0x6 }
      - { series: 'bravo_raft_is_leader{job="bravo",instance="b",partition="0"}', values: 0 0 0 1 1 0x3 }
      - { series: 'bravo_raft_is_leader{job="other",instance="c",partition="0"}', values: 1x8 }
    alert_rule_test:
      - { alertname: BravoNoLeader, eval_time: 2m, exp_alerts: [] }
      - { alertname: BravoNoLeader, eval_time: 4m, exp_alerts: [] }
      - alertname: BravoNoLeader
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: bravo, partition: "0" }
            exp_annotations:
              summary: Partition 0 has no leader
              runbook_url: docs/monitoring.md#bravonoleader

  - name: a leader that no majority answers is none
    interval: 1m
    input_series:
      - { series: 'bravo_raft_is_leader{job="bravo",instance="a",partition="meta"}', values: 1x5 }
      - { series: 'bravo_raft_has_quorum{job="bravo",instance="a",partition="meta"}', values: 1 1 1 0 0 0 }
    alert_rule_test:
      - { alertname: BravoNoLeader, eval_time: 2m, exp_alerts: [] }
      - alertname: BravoNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: bravo, partition: meta }
            exp_annotations:
              summary: Partition meta has no leader
              runbook_url: docs/monitoring.md#bravonoleader

  - name: a replica stands still while the others go on
    interval: 1m
    input_series:
      - { series: 'bravo_raft_commit{job="bravo",instance="a",partition="0"}', values: 0+1000x15 }
      - { series: 'bravo_raft_last_applied{job="bravo",instance="a",partition="0"}', values: 0+990x15 }
      - { series: 'bravo_raft_commit{job="bravo",instance="b",partition="0"}', values: 0x15 }
      - { series: 'bravo_raft_last_applied{job="bravo",instance="b",partition="0"}', values: 0x15 }
    alert_rule_test:
      - { alertname: BravoReplicaBehind, eval_time: 9m, exp_alerts: [] }
      - alertname: BravoReplicaBehind
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, instance: b, partition: "0" }
            exp_annotations:
              summary: Node b lags in partition 0
              runbook_url: docs/monitoring.md#bravoreplicabehind

  - name: leaders change all the time, not once
    interval: 1m
    input_series:
      - { series: 'bravo_raft_leader_changes_total{job="bravo",instance="a",partition="0"}', values: 0 8x19 8+10x10 }
    alert_rule_test:
      - { alertname: BravoLeadersChange, eval_time: 10m, exp_alerts: [] }
      - alertname: BravoLeadersChange
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, instance: a }
            exp_annotations:
              summary: Node a sees leaders change again and again
              runbook_url: docs/monitoring.md#bravoleaderschange

  - name: more than one fsync in a hundred is slow
    interval: 1m
    input_series:
      - { series: 'bravo_log_fsync_seconds_bucket{job="bravo",instance="a",le="0.1"}', values: 0+995x10 10850+900x15 }
      - { series: 'bravo_log_fsync_seconds_bucket{job="bravo",instance="a",le="0.25"}', values: 0+1000x26 }
      - { series: 'bravo_log_fsync_seconds_bucket{job="bravo",instance="a",le="+Inf"}', values: 0+1000x26 }
    alert_rule_test:
      - { alertname: BravoSlowDisk, eval_time: 10m, exp_alerts: [] }
      - alertname: BravoSlowDisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, instance: a }
            exp_annotations:
              summary: The disk of a is slow to fsync
              runbook_url: docs/monitoring.md#bravoslowdisk

  - name: less than twice the reserve is free
    interval: 1m
    input_series:
      - { series: 'bravo_disk_free_bytes{job="bravo",instance="a"}', values: 3072x9 1536x10 }
      - { series: 'bravo_disk_reserve_bytes{job="bravo",instance="a"}', values: 1024x20 }
    alert_rule_test:
      - { alertname: BravoDiskNearlyFull, eval_time: 9m, exp_alerts: [] }
      - alertname: BravoDiskNearlyFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: critical, job: bravo, instance: a }
            exp_annotations:
              summary: The disk of a has 1.5kiB left
              runbook_url: docs/monitoring.md#bravodisknearlyfull

  - name: a job waits at one of the nodes
    interval: 1m
    input_series:
      - { series: 'bravo_queue_oldest_ready_seconds{job="bravo",instance="a",queue="mail"}', values: 0+60x15 }
      - { series: 'bravo_queue_oldest_ready_seconds{job="bravo",instance="b",queue="mail"}', values: 0x15 }
    alert_rule_test:
      - { alertname: BravoJobsWait, eval_time: 10m, exp_alerts: [] }
      - alertname: BravoJobsWait
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, queue: mail }
            exp_annotations:
              summary: A job of mail has waited for 12m 0s
              runbook_url: docs/monitoring.md#bravojobswait

  - name: more than one job in twenty starts late, and no job does in an idle queue
    interval: 1m
    input_series:
      - { series: 'bravo_job_start_delay_seconds_bucket{job="bravo",queue="mail",le="30"}', values: 0+97x15 1535+80x20 }
      - { series: 'bravo_job_start_delay_seconds_bucket{job="bravo",queue="mail",le="60"}', values: 0+100x36 }
      - { series: 'bravo_job_start_delay_seconds_bucket{job="bravo",queue="mail",le="+Inf"}', values: 0+100x36 }
      - { series: 'bravo_job_start_delay_seconds_bucket{job="bravo",queue="idle",le="30"}', values: 0x36 }
      - { series: 'bravo_job_start_delay_seconds_bucket{job="bravo",queue="idle",le="60"}', values: 9x36 }
      - { series: 'bravo_job_start_delay_seconds_bucket{job="bravo",queue="idle",le="+Inf"}', values: 9x36 }
    alert_rule_test:
      - { alertname: BravoJobsStartLate, eval_time: 15m, exp_alerts: [] }
      - alertname: BravoJobsStartLate
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, queue: mail }
            exp_annotations:
              summary: Jobs of mail start late
              runbook_url: docs/monitoring.md#bravojobsstartlate

  - name: there are new dead jobs, not old ones whose leader changed
    interval: 1m
    input_series:
      - { series: 'bravo_queue_jobs{job="bravo",instance="a",queue="mail",state="dead"}', values: 5x14 0x30 }
      - { series: 'bravo_queue_jobs{job="bravo",instance="b",queue="mail",state="dead"}', values: 0x15 5x13 7x15 }
    alert_rule_test:
      - { alertname: BravoJobsDie, eval_time: 14m, exp_alerts: [] }
      - { alertname: BravoJobsDie, eval_time: 16m, exp_alerts: [] }
      - { alertname: BravoJobsDie, eval_time: 25m, exp_alerts: [] }
      - { alertname: BravoJobsDie, eval_time: 42m, exp_alerts: [] }
      - alertname: BravoJobsDie
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, queue: mail }
            exp_annotations:
              summary: Jobs of mail died, and it has 7 dead ones
              runbook_url: docs/monitoring.md#bravojobsdie

  - name: the first jobs of a new queue die
    interval: 1m
    input_series:
      - { series: 'bravo_queue_jobs{job="bravo",instance="a",queue="new",state="dead"}', values: _x15 2x5 }
    alert_rule_test:
      - alertname: BravoJobsDie
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, queue: new }
            exp_annotations:
              summary: Jobs of new died, and it has 2 dead ones
              runbook_url: docs/monitoring.md#bravojobsdie

  - name: a breaker stays open
    interval: 1m
    input_series:
      - { series: 'bravo_breaker_open{job="bravo",instance="a",agent_type="codegen"}', values: 0 1 1 0 1x5 }
      - { series: 'bravo_breaker_open{job="bravo",instance="b",agent_type="codegen"}', values: 0x9 }
    alert_rule_test:
      - { alertname: BravoBreakerOpen, eval_time: 2m, exp_alerts: [] }
      - { alertname: BravoBreakerOpen, eval_time: 3m, exp_alerts: [] }
      - alertname: BravoBreakerOpen
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, job: bravo, agent_type: codegen }
            exp_annotations:
              summary: The breaker of codegen holds its jobs back
              runbook_url: docs/monitoring.md#bravobreakeropen

  - name: damage is found, and repaired soon at one node and late at another
    interval: 1m
    input_series:
      - { series: 'bravo_damage_found_total{job="bravo",instance="a",kind="log"}', values: 0x9 1x80 }
      - { series: 'bravo_damage_unrepaired{job="bravo",instance="a",kind="log"}', values: 0x9 1x2 0x70 }
      - { series: 'bravo_damage_unrepaired{job="bravo",instance="b",kind="no_majority"}', values: 0x9 1x30 0x40 }
    alert_rule_test:
      - { alertname: BravoDamageFound, eval_time: 9m, exp_alerts: [] }
      - { alertname: BravoDamageFound, eval_time: 75m, exp_alerts: [] }
      - alertname: BravoDamageFound
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, instance: a, kind: log }
            exp_annotations:
              summary: Node a found damage (log)
              runbook_url: docs/monitoring.md#bravodamagefound
      - { alertname: BravoDamageStays, eval_time: 20m, exp_alerts: [] }
      - { alertname: BravoDamageStays, eval_time: 45m, exp_alerts: [] }
      - alertname: BravoDamageStays
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: critical, job: bravo, instance: b, kind: no_majority }
            exp_annotations:
              summary: Damage at b is not repaired (no_majority)
              runbook_url: docs/monitoring.md#bravodamagestays

  - name: requests are shed for minutes
    interval: 1m
    input_series:
      - { series: 'bravo_requests_shed_total{job="bravo",instance="a",reason="bodies"}', values: 0x10 1+1x10 }
    alert_rule_test:
      - { alertname: BravoRequestsShed, eval_time: 10m, exp_alerts: [] }
      - alertname: BravoRequestsShed
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, reason: bodies }
            exp_annotations:
              summary: Requests are refused because of bodies
              runbook_url: docs/monitoring.md#bravorequestsshed

  - name: a certificate ends within 14 days, until it is renewed
    interval: 1m
    input_series:
      - { series: 'bravo_certificate_expires_seconds{job="bravo",instance="a",what="peer"}', values: 1209900x10 63000000x5 }
    alert_rule_test:
      - { alertname: BravoCertificateExpires, eval_time: 4m, exp_alerts: [] }
      - { alertname: BravoCertificateExpires, eval_time: 12m, exp_alerts: [] }
      - alertname: BravoCertificateExpires
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo, instance: a, what: peer }
            exp_annotations:
              summary: The peer certificate of a needs renewing
              runbook_url: docs/monitoring.md#bravocertificateexpires

  - name: the last backup is 26 hours old, also if its node is gone, until there is a new one
    interval: 1m
    input_series:
      - { series: 'bravo_backup_completed_seconds{job="bravo",instance="a"}', values: 0x119 7200x60 stale }
      - { series: 'bravo_backup_completed_seconds{job="bravo",instance="b"}', values: 0x1709 102600x10 }
    alert_rule_test:
      - { alertname: BravoBackupTooOld, eval_time: 27h, exp_alerts: [] }
      - { alertname: BravoBackupTooOld, eval_time: 28h35m, exp_alerts: [] }
      - alertname: BravoBackupTooOld
        eval_time: 28h20m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo }
            exp_annotations:
              summary: There was no complete backup for 26 hours
              runbook_url: docs/monitoring.md#bravobackuptooold

  - name: a continuous backup stands still for half an hour, and a cluster without one is left alone
    interval: 1m
    input_series:
      - { series: 'bravo_backup_continuous{job="bravo",instance="a"}', values: 1x100 }
      - { series: 'bravo_backup_restorable_seconds{job="bravo",instance="a"}', values: 0+60x30 1800x69 }
      - { series: 'bravo_backup_restorable_seconds{job="bravo",instance="b"}', values: 0x59 3600+60x40 }
      - { series: 'bravo_backup_continuous{job="other",instance="c"}', values: 0x100 }
      - { series: 'bravo_backup_restorable_seconds{job="other",instance="c"}', values: 0x100 }
    alert_rule_test:
      - { alertname: BravoContinuousBackupBehind, eval_time: 45m, exp_alerts: [] }
      - { alertname: BravoContinuousBackupBehind, eval_time: 62m, exp_alerts: [] }
      - alertname: BravoContinuousBackupBehind
        eval_time: 55m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo }
            exp_annotations:
              summary: The continuous backup cannot restore the last 10 minutes
              runbook_url: docs/monitoring.md#bravocontinuousbackupbehind

  - name: a cluster with a continuous backup needs no other
    interval: 1m
    input_series:
      - { series: 'bravo_backup_continuous{job="bravo",instance="a"}', values: 1x1700 }
      - { series: 'bravo_backup_completed_seconds{job="bravo",instance="a"}', values: 0x1700 }
    alert_rule_test:
      - { alertname: BravoBackupTooOld, eval_time: 28h, exp_alerts: [] }

  - name: a gap in the continuous backup is told for an hour, and so are chunks that it lacks
    interval: 1m
    input_series:
      - { series: 'bravo_backup_gaps_total{job="bravo",instance="a"}', values: 0x10 1x150 }
      - { series: 'bravo_backup_chunks_missed_total{job="bravo",instance="a"}', values: 0x100 3x60 }
    alert_rule_test:
      - { alertname: BravoContinuousBackupIncomplete, eval_time: 9m, exp_alerts: [] }
      - { alertname: BravoContinuousBackupIncomplete, eval_time: 80m, exp_alerts: [] }
      - alertname: BravoContinuousBackupIncomplete
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo }
            exp_annotations:
              summary: The continuous backup has a gap, or lacks artifacts
              runbook_url: docs/monitoring.md#bravocontinuousbackupincomplete
      - alertname: BravoContinuousBackupIncomplete
        eval_time: 110m
        exp_alerts:
          - exp_labels: { severity: warning, job: bravo }
            exp_annotations:
              summary: The continuous backup has a gap, or lacks artifacts
              runbook_url: docs/monitoring.md#bravocontinuousbackupincomplete
