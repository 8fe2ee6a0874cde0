# What somebody has to look at.  "page": now; "ticket": today.
# Each runbook_url names the page of the manual that says what to do.  To make links of them, see
# docs/operations/MONITORING.md#alerts.
#
#   promtool check rules alerts.yml && promtool test rules alerts_test.yml

groups:
  - name: minidb
    rules:
      # A pending pod has no address, and so no `up`. The Helm chart records how many targets to
      # expect. Without that, a job is missed for a day after its last target has gone.
      - record: minidb:targets:missing
        expr: >
          max by (job, namespace, service) (minidb:targets:expected)
            - count by (job, namespace, service) (up{job=~"minidb(-backup|-offsite)?"})
          or max by (job, namespace, service) (minidb:targets:expected)
          or (group by (job, namespace, service) (last_over_time(up{job=~"minidb(-backup|-offsite)?"}[1d]))
            unless on (job, namespace, service) up{job=~"minidb(-backup|-offsite)?"}
            unless on (job, namespace, service) last_over_time(minidb:targets:expected[1d]))

      - alert: MinidbNodeDown
        expr: up{job="minidb"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: >
            The others serve its partitions as long as each has a majority. Bring the node back; in
            a cluster of four or more it is replaced after down-replace-after.

      # The members know who is dead. MinidbNodeDown pages for those that Prometheus has tried.
      - alert: MinidbNodeMissing
        expr: >
          max by (job, namespace, service) (minidb_members{state="dead"})
            > sum by (job, namespace, service) (1 - up{job="minidb"})
          or minidb:targets:missing{job="minidb"} > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ or $labels.service $labels.job }}: a node is missing"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: Its pod is pending, Prometheus does not know it, or it is cut off. NODES names it.

      - alert: MinidbNoLeader
        expr: minidb_groups_without_leader > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} groups have no leader"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: >
            Their keys can be neither read nor written. Too few of the nodes that hold them are
            alive, or reach each other.

      - alert: MinidbDiskFull
        expr: minidb_disk_full == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the disk is full, and writes are refused"
          runbook_url: docs/runbooks/FULL-DISK.md
          description: Delete keys, or make the disk larger.

      - alert: MinidbDiskStalled
        expr: minidb_disk_stalled == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the disk does not answer, so that other nodes lead"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: See whether the disk fails, or who else uses it.

      - alert: MinidbDamage
        expr: minidb_partitions_damaged > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} partitions are damaged and not served"
          runbook_url: docs/operations/RECOVERY.md#damage
          description: Copy the data directory before anything else.

      - alert: MinidbHistoryForked
        expr: minidb_forks_aside + minidb_groups_contradicted > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has acknowledged writes that the cluster has lost"
          runbook_url: docs/operations/RECOVERY.md#a-history-has-forked
          description: Its files may be their only copy. Read them before you remove them.

      - alert: MinidbSecondCluster
        expr: minidb_second_cluster == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is alone, and another cluster expects a member at its address"
          runbook_url: docs/operations/CLUSTER.md#a-first-node-without-its-disk
          description: Its clients do not see that cluster's data. The event second_cluster names both clusters.

      - alert: MinidbPowerLossRecovered
        expr: time() - (minidb_power_loss_recovery_timestamp_seconds > 0) < 3600
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the cluster has recovered from a power loss"
          runbook_url: docs/operations/RECOVERY.md#a-majority-has-lost-power
          description: The writes of the last second may be lost, and more with appendfsync no.

      - alert: MinidbFilesDamaged
        expr: minidb_files_damaged > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} files are damaged and not mended"
          runbook_url: docs/operations/REPAIR.md#the-scrub
          description: Do not restart it; the event mending_waits says what stands in the way.

      - alert: MinidbReplicasDisputed
        expr: minidb_partitions_disputed > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: replicas of {{ $value }} partitions differ, and no majority agrees"
          runbook_url: docs/operations/REPAIR.md#when-no-majority-agrees
          description: Bring back the nodes that are away; VERIFY says which replicas differ.

      - alert: MinidbValueUnreadable
        expr: increase(minidb_cold_reads_failed_total[1h]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} could not read a value from its disk"
          runbook_url: docs/operations/REPAIR.md#values-on-disk
          description: A member fetches the partition again, and a standalone node needs a restart. Check the disk.

      - alert: MinidbNoRoomForReplicas
        expr: max by (job, namespace, service) (minidb_memory_lacking_bytes and minidb_replicas_without_room > 0) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Partitions lack a replica, and the nodes need {{ $value | humanize1024 }}B more memory for it"
          runbook_url: docs/operations/CLUSTER.md#room-for-moves
          description: One more failure can cost the majority. Add a node or raise the limits. MIGRATE STATUS says where.

      - alert: MinidbNoDiskForReplicas
        expr: max by (job, namespace, service) (minidb_disk_lacking_bytes and minidb_replicas_without_room > 0) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Partitions lack a replica, and the nodes need {{ $value | humanize1024 }}B more disk space for it"
          runbook_url: docs/operations/CLUSTER.md#room-for-moves
          description: One more failure can cost the majority. Add a node or enlarge the disks. MIGRATE STATUS says where.

      - alert: MinidbMovesWaitForRoom
        expr: max by (job, namespace, service) (minidb_memory_lacking_bytes + minidb_disk_lacking_bytes and minidb_replicas_without_room == 0) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Partitions cannot move, because the nodes lack {{ $value | humanize1024 }}B"
          runbook_url: docs/operations/CLUSTER.md#room-for-moves
          description: No replica is missing. MIGRATE STATUS says which node lacks room.

      - alert: MinidbNodeTooSmall
        expr: max by (job, namespace, service) (minidb_nodes_too_small) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Nodes that are too small to get any data: {{ $value }}"
          runbook_url: docs/operations/CLUSTER.md#a-node-that-is-too-small
          description: Their logs say what they lack. Raise their limits, or the weights of the larger nodes.

      # A cache lives at its limit. It is in trouble only when it has nothing left to evict.
      # With max-data the memory is meant to be full, so the data counts.
      - alert: MinidbMemoryNearLimit
        expr: >
          (minidb_data_used_bytes / (minidb_data_limit_bytes > 0)
            or minidb_memory_used_bytes / (minidb_memory_limit_bytes > 0)) > 0.9
          unless (minidb_memory_evicts == 1 and max_over_time(minidb_memory_full[2m]) == 0)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its limit"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: At max-data, or without it at maxmemory, writes that need more room are refused.

      # Nobody has chosen this limit, and only more memory or more nodes raise it, which takes time.
      - alert: MinidbMachineFillingUp
        expr: minidb_memory_used_bytes / (minidb_machine_limit_bytes > 0) > 0.7
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of what its machine can hold"
          runbook_url: docs/operations/MEMORY.md#without-maxmemory
          description: At that limit writes are refused, and nothing is evicted. Add memory or nodes, or delete keys.

      - alert: MinidbMachineMemoryLow
        expr: minidb_memory_resident_bytes / minidb_machine_memory_bytes > 0.9
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has taken {{ $value | humanizePercentage }} of the memory"
          runbook_url: docs/operations/MEMORY.md#set-a-limit
          description: The machine may end the process. Set a lower maxmemory, add nodes, or delete keys.

      # A scan misses too, but its values do not come back soon after they have left.
      - alert: MinidbHotKeysDoNotFit
        expr: >
          rate(minidb_tier_misses_total[5m]) / rate(minidb_tier_lookups_total[5m]) > 0.1
          and rate(minidb_cold_reloads_total[5m]) > 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the keys in use no longer fit into memory, and {{ $value | humanizePercentage }} come from disk"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: Requests wait for those reads. Raise maxmemory, or add nodes.

      - alert: MinidbWritesWaitForSnapshots
        expr: avg_over_time(minidb_writes_wait_for_snapshots[10m]) > 0.25
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: writes keep waiting for snapshots"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: New values fill the memory faster than the disk saves them. Raise maxmemory, or use a faster disk.

      - alert: MinidbReplicasSuspect
        expr: minidb_groups_suspect > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} replicas do not count"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: >
            They lost something and follow until they have everything again. Until then fewer
            nodes may be lost.

      - alert: MinidbFollowerBehind
        expr: minidb_follower_lag_entries > 1000
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A follower of {{ $labels.instance }} lacks {{ $value }} entries"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: Its disk or its network is too slow, or it stands still. SHARDS names it.

      - alert: MinidbNodeNotGaining
        expr: minidb_not_gaining == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is behind, and gets no nearer"
          runbook_url: docs/operations/CLUSTER.md#a-node-that-does-not-gain
          description: Until it has caught up, one more failure can cost the majority.

      - alert: MinidbDiskSlow
        expr: minidb_log_sync_last_seconds > 0.2
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: a sync of the log takes {{ $value | humanizeDuration }}"
          runbook_url: docs/runbooks/SLOW-REQUESTS.md
          description: Writes wait for it.

      - alert: MinidbSnapshotFailed
        expr: minidb_snapshot_ok == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the last snapshot failed"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: The log grows until one succeeds. The node's own log has the reason.

      - alert: MinidbClientsRefused
        expr: increase(minidb_connections_rejected_total[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: There are more clients than maxclients.

      - alert: MinidbStarved
        expr: minidb_gossip_health >= 4
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} gets too little CPU time, or loses packets"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: The others may take it for dead.

      - alert: MinidbBackupBehind
        expr: >
          minidb_backup_lag_seconds > 60 or up{job="minidb-backup"} == 0
          or minidb:targets:missing{job="minidb-backup"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: The continuous backup is behind, or does not run
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: Recent writes could not be restored. Its log says why.

      - alert: MinidbBackupSourceChanged
        expr: minidb_backup_source_refused == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the backup's source has lost its data, or is another cluster"
          runbook_url: docs/operations/BACKUP.md#after-the-loss-of-the-source
          description: The backup may be the last copy, and records nothing. Its log says what to do.

      - alert: MinidbBackupGap
        expr: time() - (minidb_backup_last_gap_timestamp_seconds > 0) < 3600
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the continuous backup has missed changes"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: minidb-cli backup --list shows the times that cannot be restored.

      - alert: MinidbBackupBaseFails
        expr: minidb_backup_base_failing == 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the continuous backup cannot take or drop a base"
          runbook_url: docs/operations/BACKUP.md#when-a-backup-or-restore-fails
          description: Its directory grows, and a restore takes longer. Its log says why.

      - alert: MinidbOffsiteBehind
        expr: >
          (time() - minidb_offsite_copied_timestamp_seconds > 120
            unless time() - minidb_offsite_uploading_timestamp_seconds < 300)
          or up{job="minidb-offsite"} == 0 or minidb:targets:missing{job="minidb-offsite"} > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ or $labels.instance $labels.service $labels.job }}: the copy off site is behind, or does not run"
          runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
          description: Recent writes would be lost with the backup's volume. Its log says why.

      - alert: MinidbBackupCertificateExpires
        expr: ((minidb_backup_certificate_expiry_timestamp_seconds > 0) - time()) / 86400 < 21
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the backup's certificate expires in {{ $value | humanize }} days"
          runbook_url: docs/operations/TLS.md#replace-certificates
          description: After that it takes no base, and stops at a node's next restart. Replace its files.

      - alert: MinidbCertificateExpires
        expr: minidb_tls_certificate_expiry_days < 21
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the {{ $labels.certificate }} certificate expires in {{ $value | humanize }} days"
          runbook_url: docs/operations/TLS.md#replace-certificates
          description: After that no new connection is made. Replace the file and send SIGHUP.

      - alert: MinidbCertificateNotReplaced
        expr: minidb_tls_reload_failed == 1
        for: 5m # files that are replaced may not fit together for a moment
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} could not read its new certificates"
          runbook_url: docs/operations/TLS.md#replace-certificates
          description: It goes on with the old ones, but would not start again. Its log says which file is wrong.

      - alert: MinidbSplitNear
        expr: max by (job, namespace, service) (minidb_split_spanning_ratio and minidb_split_data_ratio >= 0.75)
        labels: { severity: ticket }
        annotations:
          summary: "The cluster will split soon, and {{ $value | humanizePercentage }} of its requests would span groups"
          runbook_url: docs/operations/CLUSTER.md#split-on-demand
          description: Those requests will cost more. SHARDS says how near the split is.

      - alert: MinidbClockWrong
        expr: minidb_clock_overruled == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the other members do not confirm its clock"
          runbook_url: docs/operations/MONITORING.md#the-clock
          description: Keys still expire in time, but not if most clocks go wrong. Check NTP on every machine.

      - alert: MinidbStandbyBehind
        expr: minidb_standby_lag_seconds > 60
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the standby is over a minute behind its source"
          runbook_url: docs/operations/STANDBY.md#watch-it
          description: A switch would lose the writes since. See whether the applier runs, and what it prints.
