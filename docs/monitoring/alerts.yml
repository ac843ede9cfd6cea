# Alert rules for Prometheus. Those that begin with "etcd" have the names and conditions of etcd's own rules, so that
# existing routes and silences apply. `ci/alerts` tests all of them.
#
# The name of the scrape job must contain "etcd", and identifies the cluster.
groups:
  - name: etcd
    rules:
      - alert: etcdMembersDown
        expr: |
          max without (endpoint) (
            sum without (instance, pod) (up{job=~".*etcd.*"} == bool 0)
          or
            count without (To) (
              sum without (instance, pod) (rate(etcd_network_peer_sent_failures_total{job=~".*etcd.*"}[120s])) > 0.01
            )
          ) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }}: {{ $value }} members are down or not reachable."
      - alert: etcdInsufficientMembers
        expr: |
          sum without (instance, pod) (up{job=~".*etcd.*"} == bool 1)
            < (count without (instance, pod) (up{job=~".*etcd.*"}) + 1) / 2
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }}: only {{ $value }} members are up, which is not a majority."
      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*etcd.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }}: member {{ $labels.instance }} has no leader."
      - alert: etcdHighNumberOfLeaderChanges
        expr: |
          increase((max without (instance, pod) (etcd_server_leader_changes_seen_total{job=~".*etcd.*"})
            or 0 * absent(etcd_server_leader_changes_seen_total{job=~".*etcd.*"}))[15m:1m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }}: the leader changed {{ $value }} times within 15 minutes."
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*",
            grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} % of the calls of {{ $labels.grpc_method }} fail."
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*",
            grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])) > 5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} % of the calls of {{ $labels.grpc_method }} fail."
      # Needs --metrics=extensive.
      - alert: etcdGRPCRequestsSlow
        expr: |
          histogram_quantile(0.99, sum without (grpc_type) (rate(grpc_server_handling_seconds_bucket{job=~".*etcd.*",
            grpc_method!="Defragment", grpc_type="unary"}[5m]))) > 0.15
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: 1 % of the calls of {{ $labels.grpc_method }} take {{ $value }} s."
      - alert: etcdMemberCommunicationSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: messages to {{ $labels.To }} and back take {{ $value }} s."
      - alert: etcdHighNumberOfFailedProposals
        expr: rate(etcd_server_proposals_failed_total{job=~".*etcd.*"}[15m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} proposals fail per second."
      - alert: etcdHighFsyncDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk needs {{ $value }} s to sync the log."
      - alert: etcdHighFsyncDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk needs {{ $value }} s to sync the log."
      - alert: etcdHighCommitDurations
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk needs {{ $value }} s for a part of a checkpoint."
      - alert: etcdDatabaseQuotaLowSpace
        expr: |
          100 * last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[5m])
            / last_over_time(etcd_server_quota_backend_bytes{job=~".*etcd.*"}[5m]) > 95
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the data uses {{ $value }} % of the quota. Compact, delete keys, or raise it."
      - alert: etcdExcessiveDatabaseGrowth
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[4h], 4 * 60 * 60)
            > etcd_server_quota_backend_bytes{job=~".*etcd.*"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: at this rate, the data reaches the quota within four hours."
  - name: quorate
    rules:
      - alert: QuorateAlarm
        expr: max without (instance, pod) (etcd_debugging_server_alarms{job=~".*etcd.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }}: the alarm {{ $labels.alarm_type }} is raised; writes may be refused."
      - alert: QuoratePrefixNearQuota
        expr: |
          max without (instance, pod) (
            100 * quorate_prefix_size_bytes{job=~".*etcd.*"} / quorate_prefix_quota_bytes{job=~".*etcd.*"}
          ) >= 80
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }}: {{ $labels.prefix }} uses {{ $value }} % of its quota. Delete keys and compact, or raise it."
      - alert: QuorateMembersDiffer
        expr: increase(quorate_hash_mismatches_total{job=~".*etcd.*"}[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: another member has diverged. The log of the one that has stopped says what to do."
      - alert: QuorateValueReadsFail
        expr: increase(quorate_values_failed_reads_total{job=~".*etcd.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: values on the disk are damaged or cannot be read. Check the disk."
      - alert: QuorateDiscoveryIsStale
        expr: quorate_dns_staleness_seconds{job=~".*etcd.*"} > 15 or quorate_consul_staleness_seconds{job=~".*etcd.*"} > 15
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its list of services may be {{ $value }} s old. Repair its network, or stop it."
      - alert: QuorateBackupsFail
        expr: increase(quorate_backup_failures_total{job=~".*etcd.*"}[30m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a backup has failed, or old ones cannot be removed. The log has the cause."
      - alert: QuorateBackupsAreInDoubt
        expr: max without (instance, pod) (quorate_backup_doubts{job=~".*etcd.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }}: the newest backup may not be the right one. `quorate doctor` has the cause and the remedy."
      - alert: QuorateBackupIsOld
        expr: |
          time() - max without (instance, pod) (quorate_backup_last_success_timestamp_seconds{job=~".*etcd.*"})
            > 600 + 2 * max without (instance, pod) (quorate_backup_interval_seconds{job=~".*etcd.*"} > 0)
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }}: the newest backup is much older than --backup-interval."
      - alert: QuorateCertificateExpires
        expr: (quorate_certificate_expiry_time_seconds{job=~".*etcd.*"} - time()) / 86400 < 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a certificate in {{ $labels.file }} expires within 30 days. Renew it."
      - alert: QuorateCertificateExpires
        expr: (quorate_certificate_expiry_time_seconds{job=~".*etcd.*"} - time()) / 86400 < 7
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: a certificate in {{ $labels.file }} expires within 7 days. Renew it."
