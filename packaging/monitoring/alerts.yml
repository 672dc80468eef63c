# Prometheus alert rules; see docs/guides/monitoring.md. Use one scrape job per cluster, with "wellhead" in
# its name. Rules on the cluster ignore nodes without a controller, whose metadata may be stale.
groups:
  - name: wellhead
    rules:
      - alert: WellheadNodeUnreachable
        expr: up{job=~".*wellhead.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: "Check the process and its admin listener."
      - alert: WellheadNoController
        expr: max by (job) (wellhead_controller_reachable) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no controller, so no failover is possible."
          description: "Start a majority of the voters, or see `wellhead cluster recover`."
      - alert: WellheadSeveralControllers
        expr: sum by (job) (wellhead_controller_active) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes act as controller."
          description: "They may be separate clusters. Run `wellhead doctor -b` with all addresses."
      - alert: WellheadNodeIsolated
        expr: wellhead_controller_reachable == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no contact with a controller."
          description: "Check its log and the network."
      - alert: WellheadPartitionsOffline
        expr: >-
          max by (job) (wellhead_cluster_partitions_offline
          and wellhead_controller_reachable == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader."
          description: "Run `wellhead cluster status`."
      - alert: WellheadPartitionsUnderMinIsr
        expr: >-
          max by (job) (wellhead_cluster_partitions_under_min_isr
          and wellhead_controller_reachable == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions refuse writes with acks=all."
          description: "Start the nodes that are down."
      - alert: WellheadPartitionsUnderReplicated
        expr: >-
          max by (job) (wellhead_cluster_partitions_under_replicated
          and wellhead_controller_reachable == 1) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have a replica out of sync."
          description: "The column BEHIND of `wellhead cluster status` shows the node."
      - alert: WellheadPartitionsMissingReplicas
        expr: >-
          max by (job) (wellhead_cluster_partitions_missing_replicas
          and wellhead_controller_reachable == 1) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions are below their replication factor."
          description: "Add a node, or lower the factor with `wellhead topic alter --replicas`."
      - alert: WellheadBrokersDown
        expr: >-
          max by (job) (wellhead_cluster_brokers_down
          and wellhead_controller_reachable == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} brokers are down."
          description: "Start them, or remove them with `wellhead cluster leave`."
      - alert: WellheadQuorumAtRisk
        expr: >-
          max by (job) (wellhead_cluster_voters_down > 0
          and 2 * (wellhead_cluster_voters_down + 1) >= wellhead_cluster_voters
          and wellhead_controller_reachable == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The loss of one more voter would cost the quorum."
          description: "Start the voters that are down, and restart nothing else."
      - alert: WellheadReassignmentSlow
        expr: >-
          max by (job) (wellhead_cluster_partitions_reassigning
          and wellhead_controller_reachable == 1) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Partitions have been moving for six hours."
          description: "Check for a target node that is down, and for replication throttles."
      - alert: WellheadReplicaDamaged
        expr: wellhead_node_replicas_damaged > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged replicas that are not being repaired."
          description: "Its log names the partitions."
      - alert: WellheadClockNotTrusted
        expr: wellhead_node_clock_trusted == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The quorum does not confirm the clock of {{ $labels.instance }}."
          description: "Nothing expires there. Synchronize the nodes' clocks."
      - alert: WellheadReplicaRepaired
        expr: increase(wellhead_node_replicas_repaired_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} repaired a damaged replica."
          description: "Check its disk."
      - alert: WellheadDataDirectoryOffline
        expr: wellhead_data_directory_online == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory."
          description: "Check its disk, then restart it."
      - alert: WellheadDiskAlmostFull
        expr: wellhead_disk_free_bytes / wellhead_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 10% of its disk free."
          description: "Lower the retention, or add space."
      - alert: WellheadConsumerLag
        expr: max by (job, group, topic) (wellhead_group_lag_seconds) > 600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is over ten minutes behind on {{ $labels.topic }}."
          description: "Run `wellhead group describe`."
      - alert: WellheadConsumerLagUnknown
        expr: max by (job, group) (wellhead_group_lag_unknown_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The lag of group {{ $labels.group }} is incomplete."
          description: "A partition is offline, or the coordinator cannot reach its leader."
      - alert: WellheadTransactionBlocksConsumers
        expr: max by (job, topic) (wellhead_topic_oldest_transaction_age_seconds) > 600
        labels: {severity: warning}
        annotations:
          summary: "A transaction has held back the LSO of {{ $labels.topic }} for ten minutes."
          description: "Run `wellhead txn list --topic {{ $labels.topic }}`."
      - alert: WellheadHangingTransactionAborted
        expr: increase(wellhead_hanging_transactions_aborted_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} aborted a transaction that no coordinator knew."
          description: "Its log names the partition and offset. Look for an unclean election."
      - alert: WellheadTierUploadsLate
        expr: wellhead_tier_upload_age_seconds - wellhead_tier_upload_interval_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} are ten minutes late for the bucket."
          description: "The disk keeps them. Read the node's log, and look for open transactions."
      - alert: WellheadRestorePointOld
        expr: wellhead_tier_restore_point_age_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: "The newest restore point is over an hour old."
          description: "A restore would repeat that much work. `cluster status` names the cause."
      - alert: WellheadTierFailing
        expr: wellhead_tier_partitions_failing > 0 or wellhead_tier_setup_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the bucket of tiered storage."
          description: "Its log names the cause. Uploads or reads of older records wait."
      - alert: WellheadBackupStopped
        expr: max by (job) (wellhead_tier_read_only) > 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "The cluster uploads nothing, because its bucket is read-only."
          description: "Unless this is a copy, run `wellhead cluster claim`."
      - alert: WellheadQueryFailed
        # A failed query is started again and again, so one sample may miss the failure.
        expr: max by (job, query) (max_over_time(wellhead_query_failed[3m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The view or sink {{ $labels.query }} has failed."
          description: "Its results are out of date. `wellhead doctor` shows the error."
      - alert: WellheadQueryStalled
        expr: max by (job, query) (wellhead_query_stalled) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The view or sink {{ $labels.query }} waits, or is behind its input."
          description: "Its results are out of date. `wellhead doctor` shows the cause."
      - alert: WellheadQueryDropsRecords
        expr: sum by (job, query) (increase(wellhead_query_dropped_records_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The view or sink {{ $labels.query }} has left out records."
          description: "`SHOW QUERIES` shows the cause."
      - alert: WellheadQueueStalled
        expr: >-
          sum by (job, group) (wellhead_share_lag_records - wellhead_share_waiting_records) > 0
          and sum by (job, group) (wellhead_share_in_flight_records) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The queue {{ $labels.group }} has jobs that are due, and none is running."
          description: "Start its workers. `wellhead group describe` shows its state."
      - alert: WellheadJobsFail
        expr: sum by (job, group) (increase(wellhead_share_dead_letters_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Jobs of the queue {{ $labels.group }} have become dead letters."
          description: "Remove the cause, and then run `wellhead group redrive`."
      - alert: WellheadJobsLost
        expr: >-
          sum by (job, group) (increase(wellhead_share_lost_records_total[1h])
          + increase(wellhead_share_discarded_records_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "The queue {{ $labels.group }} has lost jobs."
          description: "Check its topic's retention, and that it has a dead-letter topic."
