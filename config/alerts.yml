# Prometheus alert rules for kv739d, loaded by prometheus.yml. The runbook
# annotation of each alert names the section of the manual that says what to do.
groups:
  - name: kv739
    rules:
      # With service discovery, a server that is gone has no target. The other servers
      # miss it as a peer, as they do a server that is cut off from them. Such an alert
      # keeps the label peer.
      - alert: Kv739ServerDown
        expr: >
          up{job="kv739"} == 0
          or absent(up{job="kv739"})
          or label_replace(
            max by (job, peer) (kv739_peer_connected), "instance", "$1", "peer", "(.*)") == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if $labels.peer }}no server is connected to {{ $labels.peer }}, which is down or cut off
            {{- else }}Prometheus cannot scrape {{ or $labels.instance `any server` }}{{ end }}
          runbook: docs/operating/runbooks.md#kv739serverdown

      - alert: Kv739ServerUnhealthy
        expr: raft_node_health == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unresponsive or its disk is stalled; run kv739 status for the reason"
          runbook: docs/operating/runbooks.md#kv739serverunhealthy

      # A group without slots is no outage, except group 0 with the metadata.
      - alert: Kv739GroupWithoutLeader
        expr: >
          max by (job, group) (raft_state) < 2
          unless max by (job, group) (kv739_slots{group!="0"} + kv739_move_fenced_seconds) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "group {{ $labels.group }} has no leader, so its keys are unavailable"
          runbook: docs/operating/runbooks.md#kv739groupwithoutleader

      # A group of one or two voters tolerates no failure even when it is healthy.
      - alert: Kv739GroupAtRisk
        expr: max by (job, group) (kv739_group_failures_tolerated and kv739_group_voters >= 3) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "group {{ $labels.group }} is one failure from stopping; run kv739 status to see its missing voters"
          runbook: docs/operating/runbooks.md#kv739groupatrisk

      - alert: Kv739MemberImpaired
        expr: max by (job, member, reason) (kv739_member_impaired) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} runs but does not do its work ({{ $labels.reason }}); run kv739 status"
          runbook: docs/operating/runbooks.md#kv739memberimpaired

      # Clients back off and return, so the gauge can be 0 between their attempts.
      - alert: Kv739GroupOverloaded
        expr: max by (job, group, limit) (max_over_time(kv739_group_overloaded[1m])) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} is overloaded and rejects writes; its leader's {{ $labels.limit }} is the limit"
          runbook: docs/operating/runbooks.md#kv739groupoverloaded

      - alert: Kv739Stranger
        expr: max by (job, host) (kv739_stranger) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "host {{ $labels.host }} runs a server of another cluster, or a copy of a member; run kv739 status"
          runbook: docs/operating/runbooks.md#kv739stranger

      # A group whose servers are all down has no series left, so the rule above
      # cannot see it. Its slots are missing from the sum of all 4096. The range
      # covers slots that move between the scrapes of their two groups.
      - alert: Kv739SlotsUnserved
        expr: >
          4096 - (sum by (job) (max by (job, group) (max_over_time(kv739_slots[30s]) or kv739_slots))
            or 0 * count by (job) (up{job="kv739"} or absent(up{job="kv739"}))) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} of the 4096 slots have no running server; run kv739 status to see the groups"
          runbook: docs/operating/runbooks.md#kv739slotsunserved

      # A healthy fence lasts milliseconds. A long one is harmless only if the
      # destination serves the slots already, and then the leaders have all 4096.
      - alert: Kv739SlotsFenced
        expr: >
          max by (job, group) (kv739_move_fenced_seconds and raft_state == 2) >= 1
          and on (job) sum by (job) (max by (job, group) (kv739_slots and raft_state == 2)) < 4096
        labels: {severity: critical}
        annotations:
          summary: "a move from group {{ $labels.group }} is stuck at its cutover, so its slots are unavailable; run kv739 status"
          runbook: docs/operating/runbooks.md#kv739slotsfenced

      - alert: Kv739DiskFull
        expr: kv739_writes_refused == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full; the server rejects all writes except deletes"
          runbook: docs/operating/runbooks.md#kv739diskfull

      - alert: Kv739DiskAlmostFull
        expr: kv739_disk_free_bytes < 4 * kv739_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          runbook: docs/operating/runbooks.md#kv739diskalmostfull

      # A faulty replica is normally rebuilt automatically from a snapshot.
      - alert: Kv739ReplicaFault
        expr: kv739_replica_fault == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the replica of group {{ $labels.group }} on {{ $labels.instance }} is faulty and has not been rebuilt"
          runbook: docs/operating/runbooks.md#kv739replicafault

      - alert: Kv739ClientsRefused
        expr: increase(kv739_clients_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is short of file descriptors and rejects new clients; raise LimitNOFILE= or ulimit -Hn"
          runbook: docs/operating/runbooks.md#kv739clientsrefused

      - alert: Kv739CertificateEnds
        expr: kv739_certificate_expires_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}; renew it"
          runbook: docs/operating/runbooks.md#kv739certificateends

      - alert: Kv739TokenExpires
        expr: min by (job) (kv739_token_expires_timestamp_seconds) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "an access token expires within 14 days or has expired; see kv739 token list"
          runbook: docs/operating/runbooks.md#kv739tokenexpires

      # The delay allows for the rolling restart that turns encryption on or off.
      - alert: Kv739ServerNotEncrypted
        expr: kv739_encryption_enabled == 0 and on (job) kv739_encryption_enabled == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stores plaintext, although other servers have a master key"
          runbook: docs/operating/runbooks.md#kv739servernotencrypted

      - alert: Kv739ConversionStalled
        expr: kv739_encryption_pending_bytes > 0 and delta(kv739_encryption_pending_bytes[30m]) >= 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} makes no progress in encrypting or decrypting its files"
          runbook: docs/operating/runbooks.md#kv739conversionstalled

      - alert: Kv739ZoneRisk
        expr: max by (job) (kv739_groups_at_zone_risk) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a group does not survive the loss of one zone; kv739 status names it"
          runbook: docs/operating/runbooks.md#kv739zonerisk

      - alert: Kv739HostRisk
        expr: max by (job, host) (kv739_groups_at_host_risk) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a group does not survive the loss of host {{ $labels.host }}; kv739 status names it"
          runbook: docs/operating/runbooks.md#kv739hostrisk

      - alert: Kv739LogNotRead
        expr: increase(kv739_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops server log lines because its standard error is read too slowly"
          runbook: docs/operating/runbooks.md#kv739lognotread

      - alert: Kv739AuditMismatch
        expr: increase(kv739_audit_mismatches_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "a consistency check found differing replicas in group {{ $labels.group }}"
          runbook: docs/operating/runbooks.md#kv739auditmismatch

      - alert: Kv739ApplyStandsStill
        expr: raft_committed_index > kv739_applied_index and changes(kv739_applied_index[1m]) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped applying the committed entries of group {{ $labels.group }}"
          runbook: docs/operating/runbooks.md#kv739applystandsstill

      # The follower's position is the leader's last index minus the lag. The
      # alert fires when that position stops changing.
      - alert: Kv739FollowerStandsStill
        expr: >
          raft_replication_lag > 0
          and changes((raft_replication_lag
            - on (job, instance, group) group_left () kv739_last_log_index)[2m:15s]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "follower {{ $labels.peer }} of group {{ $labels.group }} is stalled, {{ $value }} entries behind"
          runbook: docs/operating/runbooks.md#kv739followerstandsstill

      # Normally a transaction across groups holds its keys for milliseconds.
      - alert: Kv739TransactionStuck
        expr: max by (job, group) (kv739_transaction_oldest_intent_seconds) >= 10
        labels: {severity: critical}
        annotations:
          summary: "a transaction has blocked keys of group {{ $labels.group }} for {{ $value | humanizeDuration }}; run kv739 status"
          runbook: docs/operating/runbooks.md#kv739transactionstuck

      # At 10 s the leader limits writes with a time to live.
      - alert: Kv739ExpiryBacklog
        expr: max by (job, group) (kv739_expiry_backlog_seconds) >= 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in removing expired keys"
          runbook: docs/operating/runbooks.md#kv739expirybacklog

      - alert: Kv739ScriptAtLimit
        expr: sum by (job, limit) (increase(kv739_redis_limit_errors_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Redis commands or scripts end at their {{ $labels.limit }} limit, which can stop a job queue"
          runbook: docs/operating/runbooks.md#kv739scriptatlimit

      # The leader of group 0 exports these. A new leader counts again within seconds.
      - alert: Kv739NamespaceAlmostFull
        expr: >
          max by (job, name) (kv739_namespace_bytes / kv739_namespace_max_bytes >= 0.9
          or kv739_namespace_keys / kv739_namespace_max_keys >= 0.9)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "namespace {{ $labels.name }} uses {{ $value | humanizePercentage }} of a quota; at 100% it rejects writes"
          runbook: docs/operating/runbooks.md#kv739namespacealmostfull

      # A server that lags reports an older restore point, so the lowest age counts.
      - alert: Kv739BackupBehind
        expr: min by (job, name) (kv739_backup_age_seconds and kv739_backup_continuous == 1) >= 15 * 60
        labels: {severity: warning}
        annotations:
          summary: >-
            the continuous backup {{ $labels.name }} has had no restore point for {{ $value | humanizeDuration }}
            {{- with printf `kv739_backup_delayed{job=%q, name=%q}` $labels.job $labels.name | query }}: {{ first . | label "reason" }}{{ end }}
          runbook: docs/operating/runbooks.md#kv739backupbehind

      # An incremental backup writes a new base at its next run, and needs nobody.
      - alert: Kv739BackupChainLost
        expr: max by (job, name) (kv739_backup_chain_lost and kv739_backup_continuous == 1) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the continuous backup {{ $labels.name }} has lost its chain, and has no new restore point until it has a new base"
          runbook: docs/operating/runbooks.md#kv739backupchainlost

      # For daily backups; adjust it to your schedule. It is silent until the first backup.
      - alert: Kv739BackupOld
        expr: min by (job) (kv739_backup_age_seconds) >= 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the newest restore point of any backup is {{ $value | humanizeDuration }} old"
          runbook: docs/operating/runbooks.md#kv739backupold

      # The date is 0 while the standby is rebuilt.
      - alert: Kv739StandbyBehind
        expr: time() - max by (job) (kv739_standby_point_timestamp_seconds) >= 15 * 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            the standby is being rebuilt, or is at least 15 minutes behind
            {{- with printf `kv739_standby_delayed{job=%q}` $labels.job | query }}: {{ first . | label "reason" }}{{ end }}
          runbook: docs/operating/runbooks.md#kv739standbybehind

      - alert: Kv739StandbyMismatch
        expr: max by (job) (max_over_time(kv739_standby_delayed{reason="checksum mismatch"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "the standby's keys did not match the backup's checksum, so it copies all keys again"
          runbook: docs/operating/runbooks.md#kv739standbymismatch

      - alert: Kv739SwitchUnfinished
        expr: max by (job) (kv739_standby_switching) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the cluster serves no keys, because it is demoted or its promotion is unfinished"
          runbook: docs/operating/runbooks.md#kv739switchunfinished

      - alert: Kv739RestoreStalled
        expr: >
          max by (job) (kv739_restore_in_progress + kv739_restore_awaited) > 0
          unless max by (job) (changes(kv739_restore_written_slots[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "keys are closed for a restore that makes no progress; run kv739 status"
          runbook: docs/operating/runbooks.md#kv739restorestalled

      - alert: Kv739SlotsLost
        expr: max by (job) (kv739_lost_slots) > 0
        labels: {severity: critical}
        annotations:
          summary: "the keys of {{ $value }} slots were lost with their group, and are closed until they are restored"
          runbook: docs/operating/runbooks.md#kv739slotslost
