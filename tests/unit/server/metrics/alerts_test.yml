# What config/alerts.yml says of servers in trouble, and that it is silent about
# others: run by `promtool test rules`.
rule_files:
  - ../../../../config/alerts.yml
evaluation_interval: 15s

tests:
  # Two servers report the same, which gives one alert each. C lags only briefly.
  - interval: 15s
    input_series:
      - series: kv739_stranger{job="kv739", instance="A", host="H"}
        values: 1x20
      - series: kv739_stranger{job="kv739", instance="C", host="H"}
        values: 1x20
      - series: kv739_member_impaired{job="kv739", instance="A", member="B", reason="unreachable"}
        values: 1x20
      - series: kv739_member_impaired{job="kv739", instance="C", member="B", reason="unreachable"}
        values: 1x20
      - series: kv739_member_impaired{job="kv739", instance="A", member="C", reason="behind"}
        values: _x10 1 1 1
    alert_rule_test:
      - eval_time: 3m
        alertname: Kv739Stranger
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, host: H}
            exp_annotations:
              summary: host H runs a server of another cluster, or a copy of a member; run kv739 status
              runbook: docs/operating/runbooks.md#kv739stranger
      - eval_time: 3m
        alertname: Kv739MemberImpaired
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, member: B, reason: unreachable}
            exp_annotations:
              summary: B runs but does not do its work (unreachable); run kv739 status
              runbook: docs/operating/runbooks.md#kv739memberimpaired

  # Group 0 is overloaded again and again, and group 1 only once.
  - interval: 15s
    input_series:
      - series: kv739_group_overloaded{job="kv739", instance="A", group="0", limit="disk"}
        values: 1 1 0 1 0 0 1 1 0 1 1 0x10
      - series: kv739_group_overloaded{job="kv739", instance="A", group="0", limit="cpu"}
        values: 0x20
      - series: kv739_group_overloaded{job="kv739", instance="A", group="1", limit="cpu"}
        values: 0 1 1 0x17
    alert_rule_test:
      - eval_time: 2m30s
        alertname: Kv739GroupOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, group: "0", limit: disk}
            exp_annotations:
              summary: group 0 is overloaded and rejects writes; its leader's disk is the limit
              runbook: docs/operating/runbooks.md#kv739groupoverloaded
      - eval_time: 4m
        alertname: Kv739GroupOverloaded

  # A leader, A, with two followers: B keeps up, C has stopped at entry 1000.
  # A's disk fills up. B applies nothing from the fifth minute on.
  - interval: 15s
    input_series:
      - series: up{job="kv739", instance="A"}
        values: 1x80
      - series: raft_node_health{job="kv739", instance="A"}
        values: 1x40 0x40
      - series: kv739_disk_reserve_bytes{job="kv739", instance="A"}
        values: 268435456x80
      - series: kv739_disk_free_bytes{job="kv739", instance="A"}
        values: 10737418240x20 536870912x20 1048576x40
      - series: kv739_writes_refused{job="kv739", instance="A"}
        values: 0x40 1x40
      - series: raft_state{job="kv739", instance="A", group="0"}
        values: 2x80
      - series: raft_state{job="kv739", instance="B", group="0"}
        values: 0x80
      - series: kv739_last_log_index{job="kv739", instance="A", group="0"}
        values: 1000+100x80
      - series: raft_replication_lag{job="kv739", instance="A", group="0", peer="B"}
        values: 3x80
      - series: raft_replication_lag{job="kv739", instance="A", group="0", peer="C"}
        values: 0+100x80
      - series: raft_committed_index{job="kv739", instance="A", group="0"}
        values: 1000+100x80
      - series: kv739_applied_index{job="kv739", instance="A", group="0"}
        values: 990+100x80
      - series: raft_committed_index{job="kv739", instance="B", group="0"}
        values: 1000+100x80
      - series: kv739_applied_index{job="kv739", instance="B", group="0"}
        values: 1000+100x20 3000x60
      - series: kv739_replica_fault{job="kv739", instance="B", group="0"}
        values: 0x40 1x40
    alert_rule_test:
      - eval_time: 5m
        alertname: Kv739DiskFull
      - eval_time: 15m
        alertname: Kv739DiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739, instance: A}
            exp_annotations:
              summary: the disk of A is full; the server rejects all writes except deletes
              runbook: docs/operating/runbooks.md#kv739diskfull
      - eval_time: 10m15s
        alertname: Kv739DiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A}
            exp_annotations:
              summary: the disk of A has only 512MiB free
              runbook: docs/operating/runbooks.md#kv739diskalmostfull
      - eval_time: 15m
        alertname: Kv739ServerUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A}
            exp_annotations:
              summary: A is unresponsive or its disk is stalled; run kv739 status for the reason
              runbook: docs/operating/runbooks.md#kv739serverunhealthy
      - eval_time: 18m
        alertname: Kv739ReplicaFault
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: B, group: "0"}
            exp_annotations:
              summary: the replica of group 0 on B is faulty and has not been rebuilt
              runbook: docs/operating/runbooks.md#kv739replicafault
      - eval_time: 4m
        alertname: Kv739ApplyStandsStill
      - eval_time: 10m
        alertname: Kv739ApplyStandsStill
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739, instance: B, group: "0"}
            exp_annotations:
              summary: B has stopped applying the committed entries of group 0
              runbook: docs/operating/runbooks.md#kv739applystandsstill
      - eval_time: 10m
        alertname: Kv739FollowerStandsStill
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A, group: "0", peer: C}
            exp_annotations:
              summary: follower C of group 0 is stalled, 4000 entries behind
              runbook: docs/operating/runbooks.md#kv739followerstandsstill
      - eval_time: 15m
        alertname: Kv739GroupWithoutLeader
      - eval_time: 15m
        alertname: Kv739ServerDown

  # Group 2 gives its slots to group 0 and is closed. All servers of group 1 are
  # down from the fifth minute on, and the whole cluster from the tenth.
  - interval: 15s
    input_series:
      - series: up{job="kv739", instance="A"}
        values: 1x39 0x20
      - series: up{job="kv739", instance="B"}
        values: 1x39 0x20
      - series: up{job="kv739", instance="C"}
        values: 1x19 0x40
      - series: kv739_slots{job="kv739", instance="A", group="0"}
        values: 2048x3 3072x35 stale
      - series: kv739_slots{job="kv739", instance="B", group="0"}
        values: 2048x3 3072x35 stale
      - series: kv739_slots{job="kv739", instance="C", group="1"}
        values: 1024x19 stale
      - series: kv739_slots{job="kv739", instance="C", group="2"}
        values: 1024x2 0x3 stale
    alert_rule_test:
      - eval_time: 4m
        alertname: Kv739SlotsUnserved
      - eval_time: 7m
        alertname: Kv739SlotsUnserved
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739}
            exp_annotations:
              summary: 1024 of the 4096 slots have no running server; run kv739 status to see the groups
              runbook: docs/operating/runbooks.md#kv739slotsunserved
      - eval_time: 12m
        alertname: Kv739SlotsUnserved
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739}
            exp_annotations:
              summary: 4096 of the 4096 slots have no running server; run kv739 status to see the groups
              runbook: docs/operating/runbooks.md#kv739slotsunserved

  # Nobody leads group 1, and nobody answers at C. A refuses clients from the
  # third minute on and has lost lines of its log long ago.
  - interval: 15s
    input_series:
      - series: up{job="kv739", instance="C"}
        values: 0x20
      - series: raft_state{job="kv739", instance="A", group="1"}
        values: 1x20
      - series: raft_state{job="kv739", instance="B", group="1"}
        values: 0x20
      - series: kv739_audit_mismatches_total{job="kv739", instance="A", group="1"}
        values: 0x10 1x10
      - series: kv739_clients_refused_total{job="kv739", instance="A"}
        values: 0x12 0+5x8
      - series: kv739_certificate_expires_timestamp_seconds{job="kv739", instance="A"}
        values: 1209600x20
      - series: kv739_certificate_expires_timestamp_seconds{job="kv739", instance="B"}
        values: 1300000x20
      - series: kv739_token_expires_timestamp_seconds{job="kv739", instance="A"}
        values: 1209780x20
      - series: kv739_token_expires_timestamp_seconds{job="kv739", instance="B"}
        values: 1209780x20
      - series: kv739_log_lines_dropped_total{job="kv739", instance="A"}
        values: 700x20
      - series: kv739_log_lines_dropped_total{job="kv739", instance="B"}
        values: 0x10 700x10
    alert_rule_test:
      - eval_time: 2m
        alertname: Kv739ClientsRefused
      - eval_time: 4m
        alertname: Kv739ClientsRefused
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A}
            exp_annotations:
              summary: A is short of file descriptors and rejects new clients; raise LimitNOFILE= or ulimit -Hn
              runbook: docs/operating/runbooks.md#kv739clientsrefused
      - eval_time: 4m
        alertname: Kv739CertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A}
            exp_annotations:
              summary: the certificate of A expires in 13d 23h 56m 0s; renew it
              runbook: docs/operating/runbooks.md#kv739certificateends
      - eval_time: 2m
        alertname: Kv739TokenExpires
      - eval_time: 4m
        alertname: Kv739TokenExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739}
            exp_annotations:
              summary: an access token expires within 14 days or has expired; see kv739 token list
              runbook: docs/operating/runbooks.md#kv739tokenexpires
      - eval_time: 4m
        alertname: Kv739LogNotRead
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: B}
            exp_annotations:
              summary: B drops server log lines because its standard error is read too slowly
              runbook: docs/operating/runbooks.md#kv739lognotread
      - eval_time: 4m
        alertname: Kv739GroupWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739, group: "1"}
            exp_annotations:
              summary: group 1 has no leader, so its keys are unavailable
              runbook: docs/operating/runbooks.md#kv739groupwithoutleader
      - eval_time: 4m
        alertname: Kv739ServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: C}
            exp_annotations:
              summary: Prometheus cannot scrape C
              runbook: docs/operating/runbooks.md#kv739serverdown
      - eval_time: 4m
        alertname: Kv739AuditMismatch
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A, group: "1"}
            exp_annotations:
              summary: a consistency check found differing replicas in group 1
              runbook: docs/operating/runbooks.md#kv739auditmismatch

  # Group 0 moves 128 slots to group 1. One scrape hits a healthy fence. The next
  # move is stuck after its fence from 2m on, until group 1 takes over at 4m while
  # the fence remains. Group 2 has neither slots nor a leader.
  - interval: 15s
    input_series:
      - series: raft_state{job="kv739", instance="A", group="0"}
        values: 2x24
      - series: raft_state{job="kv739", instance="B", group="1"}
        values: 2x24
      - series: raft_state{job="kv739", instance="C", group="2"}
        values: 1x24
      - series: kv739_slots{job="kv739", instance="A", group="0"}
        values: 4096x3 3968x3 3840x16
      - series: kv739_slots{job="kv739", instance="B", group="1"}
        values: 0x4 128x10 256x8
      - series: kv739_slots{job="kv739", instance="C", group="2"}
        values: 0x24
      - series: kv739_move_fenced_seconds{job="kv739", instance="A", group="0"}
        values: 0x3 0.02 0x2 2+15x16
      - series: kv739_move_fenced_seconds{job="kv739", instance="C", group="2"}
        values: 0x24
    alert_rule_test:
      - eval_time: 1m
        alertname: Kv739SlotsFenced
      - eval_time: 2m
        alertname: Kv739SlotsFenced
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739, group: "0"}
            exp_annotations:
              summary: a move from group 0 is stuck at its cutover, so its slots are unavailable; run kv739 status
              runbook: docs/operating/runbooks.md#kv739slotsfenced
      - eval_time: 4m
        alertname: Kv739SlotsFenced
      - eval_time: 5m
        alertname: Kv739GroupWithoutLeader

  # In group 1, a transaction holds its keys from the second minute on. Group 0
  # has a short burst of expiries, and later a lasting backlog.
  - interval: 15s
    input_series:
      - series: kv739_transaction_oldest_intent_seconds{job="kv739", instance="A", group="1"}
        values: 0.2x7 15+15x12
      - series: kv739_transaction_oldest_intent_seconds{job="kv739", instance="B", group="1"}
        values: 0x20
      - series: kv739_expiry_backlog_seconds{job="kv739", instance="A", group="0"}
        values: 0 8 8 0x5 12x11
    alert_rule_test:
      - eval_time: 1m
        alertname: Kv739TransactionStuck
      - eval_time: 2m
        alertname: Kv739TransactionStuck
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739, group: "1"}
            exp_annotations:
              summary: a transaction has blocked keys of group 1 for 15s; run kv739 status
              runbook: docs/operating/runbooks.md#kv739transactionstuck
      - eval_time: 30s
        alertname: Kv739ExpiryBacklog
      - eval_time: 4m
        alertname: Kv739ExpiryBacklog
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, group: "0"}
            exp_annotations:
              summary: group 0 is 12s behind in removing expired keys
              runbook: docs/operating/runbooks.md#kv739expirybacklog

  - interval: 1m
    input_series:
      - series: kv739_redis_limit_errors_total{job="kv739", instance="A", limit="size"}
        values: 0x3 1x20
    alert_rule_test:
      - eval_time: 5m
        alertname: Kv739ScriptAtLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, limit: size}
            exp_annotations:
              summary: Redis commands or scripts end at their size limit, which can stop a job queue
              runbook: docs/operating/runbooks.md#kv739scriptatlimit
      - eval_time: 20m
        alertname: Kv739ScriptAtLimit

  # The continuous backup "main" stops after five minutes, and loses its chain
  # after 25. Server B lags from the start. "weekly" is incremental. In the job
  # "other", the only backup is old.
  - interval: 1m
    input_series:
      - series: kv739_backup_age_seconds{job="kv739", instance="A", name="main"}
        values: 0x5 60+60x30
      - series: kv739_backup_age_seconds{job="kv739", instance="B", name="main"}
        values: 3600+60x36
      - series: kv739_backup_continuous{job="kv739", instance="A", name="main"}
        values: 1x36
      - series: kv739_backup_continuous{job="kv739", instance="B", name="main"}
        values: 1x36
      - series: kv739_backup_chain_lost{job="kv739", instance="A", name="main"}
        values: 0x24 1x11
      - series: kv739_backup_age_seconds{job="kv739", instance="A", name="weekly"}
        values: 500000x36
      - series: kv739_backup_continuous{job="kv739", instance="A", name="weekly"}
        values: 0x36
      - series: kv739_backup_chain_lost{job="kv739", instance="A", name="weekly"}
        values: 1x36
      - series: kv739_backup_age_seconds{job="other", instance="C", name="nightly"}
        values: 259200x36
    alert_rule_test:
      - eval_time: 19m
        alertname: Kv739BackupBehind
      - eval_time: 20m
        alertname: Kv739BackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, name: main}
            exp_annotations:
              summary: the continuous backup main has had no restore point for 15m 0s
              runbook: docs/operating/runbooks.md#kv739backupbehind
      - eval_time: 20m
        alertname: Kv739BackupChainLost
      - eval_time: 27m
        alertname: Kv739BackupChainLost
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, name: main}
            exp_annotations:
              summary: the continuous backup main has lost its chain, and has no new restore point until it has a new base
              runbook: docs/operating/runbooks.md#kv739backupchainlost
      - eval_time: 20m
        alertname: Kv739BackupOld
        exp_alerts:
          - exp_labels: {severity: warning, job: other}
            exp_annotations:
              summary: the newest restore point of any backup is 3d 0h 0m 0s old
              runbook: docs/operating/runbooks.md#kv739backupold

  # A backup says why it is late. Its standby stops at minute 5; another one had a mismatch.
  - interval: 1m
    input_series:
      - series: kv739_backup_age_seconds{job="east", instance="A", name="main"}
        values: 0+60x30
      - series: kv739_backup_continuous{job="east", instance="A", name="main"}
        values: 1x30
      - series: kv739_backup_delayed{job="east", instance="A", name="main", reason="pause budget exhausted"}
        values: 1x30
      - series: kv739_standby_point_timestamp_seconds{job="west", instance="B"}
        values: 0+60x5 300x25
      - series: kv739_standby_delayed{job="west", instance="B", reason="no new restore point"}
        values: 1x30
      - series: kv739_standby_delayed{job="north", instance="C", reason="checksum mismatch"}
        values: 1
    alert_rule_test:
      - eval_time: 15m
        alertname: Kv739BackupBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: east, name: main}
            exp_annotations:
              summary: "the continuous backup main has had no restore point for 15m 0s: pause budget exhausted"
              runbook: docs/operating/runbooks.md#kv739backupbehind
      - eval_time: 19m
        alertname: Kv739StandbyBehind
      - eval_time: 22m
        alertname: Kv739StandbyBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: west}
            exp_annotations:
              summary: "the standby is being rebuilt, or is at least 15 minutes behind: no new restore point"
              runbook: docs/operating/runbooks.md#kv739standbybehind
      - eval_time: 22m
        alertname: Kv739StandbyMismatch
        exp_alerts:
          - exp_labels: {severity: warning, job: north}
            exp_annotations:
              summary: the standby's keys did not match the backup's checksum, so it copies all keys again
              runbook: docs/operating/runbooks.md#kv739standbymismatch

  - interval: 1m
    input_series:
      - series: kv739_standby_switching{job="kv739", instance="A"}
        values: 0 1x20
    alert_rule_test:
      - eval_time: 9m
        alertname: Kv739SwitchUnfinished
      - eval_time: 12m
        alertname: Kv739SwitchUnfinished
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739}
            exp_annotations:
              summary: the cluster serves no keys, because it is demoted or its promotion is unfinished
              runbook: docs/operating/runbooks.md#kv739switchunfinished

  # A restore of lost slots makes progress for 20 minutes, and then stops.
  - interval: 1m
    input_series:
      - series: kv739_restore_in_progress{job="kv739", instance="A"}
        values: 1x40
      - series: kv739_restore_awaited{job="kv739", instance="A"}
        values: 0x40
      - series: kv739_restore_written_slots{job="kv739", instance="A"}
        values: 0+100x20 2000x19
      - series: kv739_lost_slots{job="kv739", instance="A"}
        values: 2048x40
    alert_rule_test:
      - eval_time: 25m
        alertname: Kv739RestoreStalled
      - eval_time: 36m
        alertname: Kv739RestoreStalled
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739}
            exp_annotations:
              summary: keys are closed for a restore that makes no progress; run kv739 status
              runbook: docs/operating/runbooks.md#kv739restorestalled
      - eval_time: 1m
        alertname: Kv739SlotsLost
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739}
            exp_annotations:
              summary: the keys of 2048 slots were lost with their group, and are closed until they are restored
              runbook: docs/operating/runbooks.md#kv739slotslost

  - name: a server has no key, and another's conversion stops
    interval: 1m
    input_series:
      - series: kv739_encryption_enabled{job="kv739", instance="A"}
        values: 1x200
      - series: kv739_encryption_enabled{job="kv739", instance="B"}
        values: 0x200
      - series: kv739_encryption_enabled{job="plaintext", instance="C"}
        values: 0x200
      - series: kv739_encryption_pending_bytes{job="kv739", instance="A"}
        values: 0 9000-10x100 8000x99
      - series: kv739_encryption_pending_bytes{job="kv739", instance="B"}
        values: 0x200
    alert_rule_test:
      - eval_time: 55m
        alertname: Kv739ServerNotEncrypted
      - eval_time: 65m
        alertname: Kv739ServerNotEncrypted
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: B}
            exp_annotations:
              summary: B stores plaintext, although other servers have a master key
              runbook: docs/operating/runbooks.md#kv739servernotencrypted
      - eval_time: 100m
        alertname: Kv739ConversionStalled
      - eval_time: 195m
        alertname: Kv739ConversionStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: A}
            exp_annotations:
              summary: A makes no progress in encrypting or decrypting its files
              runbook: docs/operating/runbooks.md#kv739conversionstalled

  - name: a poor spread over zones lasts for an hour
    interval: 1m
    input_series:
      - series: 'kv739_groups_at_zone_risk{job="kv739", instance="A"}'
        values: '1x70'
    alert_rule_test:
      - eval_time: 30m
        alertname: Kv739ZoneRisk
      - eval_time: 65m
        alertname: Kv739ZoneRisk
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739}
            exp_annotations:
              summary: a group does not survive the loss of one zone; kv739 status names it
              runbook: docs/operating/runbooks.md#kv739zonerisk

  - name: a host keeps the majority of a group for an hour
    interval: 1m
    input_series:
      - series: 'kv739_groups_at_host_risk{job="kv739", instance="A", host="db1"}'
        values: '1x70'
      - series: 'kv739_groups_at_host_risk{job="kv739", instance="B", host="db2"}'
        values: '0x70'
    alert_rule_test:
      - eval_time: 65m
        alertname: Kv739HostRisk
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, host: db1}
            exp_annotations:
              summary: a group does not survive the loss of host db1; kv739 status names it
              runbook: docs/operating/runbooks.md#kv739hostrisk

  - name: a namespace comes near one of its two quotas
    interval: 1m
    input_series:
      - series: 'kv739_namespace_bytes{job="kv739", instance="A", name="orders"}'
        values: '10x20'
      - series: 'kv739_namespace_max_bytes{job="kv739", instance="A", name="orders"}'
        values: '100x20'
      - series: 'kv739_namespace_keys{job="kv739", instance="A", name="orders"}'
        values: '89x9 95x10'
      - series: 'kv739_namespace_max_keys{job="kv739", instance="A", name="orders"}'
        values: '100x20'
      - series: 'kv739_namespace_keys{job="kv739", instance="A", name="unlimited"}'
        values: '1000x20'
    alert_rule_test:
      - eval_time: 12m
        alertname: Kv739NamespaceAlmostFull
      - eval_time: 16m
        alertname: Kv739NamespaceAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, name: orders}
            exp_annotations:
              summary: namespace orders uses 95% of a quota; at 100% it rejects writes
              runbook: docs/operating/runbooks.md#kv739namespacealmostfull

  # Group 0 loses two of five voters and then changes its leader. Group 1 is one failure
  # from stopping only during a restart. Group 2 has one voter.
  - interval: 1m
    input_series:
      - series: kv739_group_failures_tolerated{job="kv739", instance="A", group="0"}
        values: 2 1 1 1 0 stale
      - series: kv739_group_voters{job="kv739", instance="A", group="0"}
        values: 5x4 stale
      - series: kv739_group_failures_tolerated{job="kv739", instance="B", group="0"}
        values: _x5 0x2 1
      - series: kv739_group_voters{job="kv739", instance="B", group="0"}
        values: _x5 5x3
      - series: kv739_group_failures_tolerated{job="kv739", instance="A", group="1"}
        values: 1x4 0 0 1 1
      - series: kv739_group_voters{job="kv739", instance="A", group="1"}
        values: 3x8
      - series: kv739_group_failures_tolerated{job="kv739", instance="A", group="2"}
        values: 0x8
      - series: kv739_group_voters{job="kv739", instance="A", group="2"}
        values: 1x8
    alert_rule_test:
      - eval_time: 5m
        alertname: Kv739GroupAtRisk
      - eval_time: 6m
        alertname: Kv739GroupAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739, group: "0"}
            exp_annotations:
              summary: group 0 is one failure from stopping; run kv739 status to see its missing voters
              runbook: docs/operating/runbooks.md#kv739groupatrisk
      - eval_time: 8m
        alertname: Kv739GroupAtRisk

  # Discovered targets. Only A has lost its connection to D. Scrapes of C fail from the
  # second minute on, its target is gone from the fifth, and all targets from the eighth.
  - interval: 1m
    input_series:
      - series: up{job="kv739", instance="A"}
        values: 1x7 stale
      - series: up{job="kv739", instance="C"}
        values: 1 1 0 0 0 stale
      - series: kv739_peer_connected{job="kv739", instance="A", peer="C:50051"}
        values: 1 1 0x5 stale
      - series: kv739_peer_connected{job="kv739", instance="A", peer="D:50051"}
        values: 0x7 stale
      - series: kv739_peer_connected{job="kv739", instance="B", peer="D:50051"}
        values: 1x7 stale
      - series: kv739_slots{job="kv739", instance="A", group="0"}
        values: 4096x7 stale
    alert_rule_test:
      - eval_time: 4m
        alertname: Kv739ServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: C}
            exp_annotations:
              summary: Prometheus cannot scrape C
              runbook: docs/operating/runbooks.md#kv739serverdown
          - exp_labels: {severity: warning, job: kv739, instance: "C:50051", peer: "C:50051"}
            exp_annotations:
              summary: no server is connected to C:50051, which is down or cut off
              runbook: docs/operating/runbooks.md#kv739serverdown
      - eval_time: 7m
        alertname: Kv739ServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: "C:50051", peer: "C:50051"}
            exp_annotations:
              summary: no server is connected to C:50051, which is down or cut off
              runbook: docs/operating/runbooks.md#kv739serverdown
      - eval_time: 10m
        alertname: Kv739ServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739}
            exp_annotations:
              summary: Prometheus cannot scrape any server
              runbook: docs/operating/runbooks.md#kv739serverdown
      - eval_time: 10m
        alertname: Kv739SlotsUnserved
        exp_alerts:
          - exp_labels: {severity: critical, job: kv739}
            exp_annotations:
              summary: 4096 of the 4096 slots have no running server; run kv739 status to see the groups
              runbook: docs/operating/runbooks.md#kv739slotsunserved

  # B is scraped, but cut off from its peers. The death of C does not end its alert.
  - interval: 1m
    input_series:
      - series: up{job="kv739", instance="B"}
        values: 1x6
      - series: up{job="kv739", instance="C"}
        values: 1 1 1 0x3
      - series: kv739_peer_connected{job="kv739", instance="A", peer="B:50051"}
        values: 0x6
    alert_rule_test:
      - eval_time: 5m
        alertname: Kv739ServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv739, instance: C}
            exp_annotations:
              summary: Prometheus cannot scrape C
              runbook: docs/operating/runbooks.md#kv739serverdown
          - exp_labels: {severity: warning, job: kv739, instance: "B:50051", peer: "B:50051"}
            exp_annotations:
              summary: no server is connected to B:50051, which is down or cut off
              runbook: docs/operating/runbooks.md#kv739serverdown
