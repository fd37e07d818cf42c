# Alerts on the metrics of kv739d; prometheus.yml loads them.
groups:
  - name: kv739
    rules:
      - alert: Kv739ServerDown
        expr: up{job="kv739"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"

      - alert: Kv739ServerUnhealthy
        expr: raft_node_health == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer, or its disk makes no progress; kv739 status says what it is"

      - alert: Kv739GroupWithoutLeader
        expr: max by (job, group) (raft_state) < 2
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "group {{ $labels.group }} has no leader and serves nothing"

      # A group whose servers are all down has no series left, so the rule above
      # cannot see it. Its slots are missing from the sum of all 4096.
      - alert: Kv739SlotsUnserved
        expr: >
          4096 - (sum by (job) (max by (job, group) (kv739_slots))
            or 0 * count by (job) (up{job="kv739"})) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no running server serves {{ $value }} of the 4096 slots; kv739 status names the groups"

      - alert: Kv739DiskFull
        expr: kv739_writes_refused == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full; it takes only deletes"

      - alert: Kv739DiskAlmostFull
        expr: kv739_disk_free_bytes < 4 * kv739_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize1024 }}B are free on the disk of {{ $labels.instance }}"

      # Such a replica is rebuilt by itself, from a snapshot.
      - alert: Kv739ReplicaFault
        expr: kv739_replica_fault == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the replica of group {{ $labels.group }} on {{ $labels.instance }} is in doubt and has not been rebuilt"

      - alert: Kv739ClientsRefused
        expr: increase(kv739_clients_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no file descriptors left for clients and refuses them; raise ulimit -Hn, or LimitNOFILE= of its service"

      - alert: Kv739CertificateEnds
        expr: kv739_certificate_expires_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}; others refuse it then"

      - alert: Kv739TokenExpires
        expr: min by (job) (kv739_token_expires_timestamp_seconds) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "an access token expires within 14 days or has expired; see kv739 token list"

      - alert: Kv739LogNotRead
        expr: increase(kv739_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops lines of its log, because nobody reads them in time"

      - alert: Kv739AuditMismatch
        expr: increase(kv739_audit_mismatches_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "an audit has found replicas of group {{ $labels.group }} that differ"

      - alert: Kv739ApplyStandsStill
        expr: raft_committed_index > kv739_applied_index and changes(kv739_applied_index[1m]) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} applies nothing of what group {{ $labels.group }} has committed"

      # What a peer has of the log is its end less the lag: it does not move.
      - alert: Kv739FollowerStandsStill
        expr: >
          raft_replication_lag > 0
          and changes((raft_replication_lag
            - on (job, instance, group) group_left () kv739_last_log_index)[2m:15s]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} does not follow group {{ $labels.group }}: {{ $value }} entries behind"
