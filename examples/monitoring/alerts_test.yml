# promtool test rules alerts_test.yml
rule_files:
  - alerts.yml

tests:
  - name: the continuous backup falls behind, and then dies
    interval: 1m
    input_series:
      - series: up{job="minidb-backup", instance="z"}
        values: 1x20 0x10
      - series: minidb_backup_lag_seconds{job="minidb-backup", instance="z"}
        values: 1x9 61+60x10 stale
    alert_rule_test:
      - { eval_time: 9m, alertname: MinidbBackupBehind }
      - eval_time: 18m
        alertname: MinidbBackupBehind
        exp_alerts: &behind
          - exp_labels: { severity: page, job: minidb-backup, instance: z }
            exp_annotations:
              summary: The continuous backup is behind, or does not run
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: Recent writes could not be restored. Its log says why.
      - { eval_time: 30m, alertname: MinidbBackupBehind, exp_alerts: *behind }

  - name: the copy off site uploads a base for half an hour, and then hangs
    interval: 1m
    input_series:
      - series: minidb_offsite_copied_timestamp_seconds{instance="z"}
        values: 0+60x10 600x50
      - series: minidb_offsite_uploading_timestamp_seconds{instance="z"}
        values: 0x10 660+60x29 2400x20
    alert_rule_test:
      - { eval_time: 10m, alertname: MinidbOffsiteBehind }
      - { eval_time: 40m, alertname: MinidbOffsiteBehind }
      - eval_time: 51m
        alertname: MinidbOffsiteBehind
        exp_alerts:
          - exp_labels: { severity: ticket, instance: z }
            exp_annotations: &offsite
              summary: "z: the copy off site is behind, or does not run"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: Recent writes would be lost with the backup's volume. Its log says why.

  - name: the pod of the copy off site is gone
    interval: 1m
    input_series:
      - series: up{job="minidb-offsite", instance="z"}
        values: 1x4 0x9
    alert_rule_test:
      - { eval_time: 4m, alertname: MinidbOffsiteBehind }
      - eval_time: 11m
        alertname: MinidbOffsiteBehind
        exp_alerts:
          - exp_labels: { severity: ticket, job: minidb-offsite, instance: z }
            exp_annotations: *offsite

  - name: another source answers the continuous backup
    interval: 1m
    input_series:
      - series: minidb_backup_source_refused{instance="z"}
        values: 0x4 1x4
    alert_rule_test:
      - { eval_time: 4m, alertname: MinidbBackupSourceChanged }
      - eval_time: 7m
        alertname: MinidbBackupSourceChanged
        exp_alerts:
          - exp_labels: { severity: page, instance: z }
            exp_annotations:
              summary: "z: the backup's source has lost its data, or is another cluster"
              runbook_url: docs/operations/BACKUP.md#after-the-loss-of-the-source
              description: The backup may be the last copy, and records nothing. Its log says what to do.

  - name: the backup's certificate is renewed late, and another backup has none
    interval: 1m
    input_series:
      - series: minidb_backup_certificate_expiry_timestamp_seconds{instance="z"}
        values: 1728180x4 31536000x4
      - series: minidb_backup_certificate_expiry_timestamp_seconds{instance="plain"}
        values: 0x9
    alert_rule_test:
      - eval_time: 3m
        alertname: MinidbBackupCertificateExpires
        exp_alerts:
          - exp_labels: { severity: ticket, instance: z }
            exp_annotations:
              summary: "z: the backup's certificate expires in 20 days"
              runbook_url: docs/operations/TLS.md#replace-certificates
              description: After that it takes no base, and stops at a node's next restart. Replace its files.
      - { eval_time: 7m, alertname: MinidbBackupCertificateExpires }

  - name: two of three nodes are lost
    interval: 15s
    input_series:
      - series: up{job="minidb", instance="a"}
        values: 1x20
      - series: up{job="minidb", instance="b"}
        values: 1x4 0x16
      - series: minidb_groups_without_leader{instance="a"}
        values: 0x4 257x16
    alert_rule_test:
      - { eval_time: 1m, alertname: MinidbNoLeader }
      - { eval_time: 1m, alertname: MinidbNodeDown }
      - eval_time: 3m
        alertname: MinidbNoLeader
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a: 257 groups have no leader"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: >
                Their keys can be neither read nor written. Too few of the nodes that hold them are
                alive, or reach each other.
      - eval_time: 3m
        alertname: MinidbNodeDown
        exp_alerts:
          - exp_labels: { severity: page, job: minidb, instance: b }
            exp_annotations:
              summary: "b does not answer"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: >
                The others serve its partitions as long as each has a majority. Bring the node back; in
                a cluster of four or more it is replaced after down-replace-after.

  - name: a bare machine warns well before it pages, and a chosen limit does not
    interval: 1m
    input_series:
      - { series: 'minidb_memory_used_bytes{instance="bare"}', values: 60x9 75x30 }
      - { series: 'minidb_memory_limit_bytes{instance="bare"}', values: 100x40 }
      - { series: 'minidb_machine_limit_bytes{instance="bare"}', values: 100x40 }
      - { series: 'minidb_memory_used_bytes{instance="chosen"}', values: 75x40 }
      - { series: 'minidb_memory_limit_bytes{instance="chosen"}', values: 100x40 }
      - { series: 'minidb_machine_limit_bytes{instance="chosen"}', values: 0x40 }
    alert_rule_test:
      - { eval_time: 20m, alertname: MinidbMachineFillingUp }
      - { eval_time: 30m, alertname: MinidbMemoryNearLimit }
      - eval_time: 30m
        alertname: MinidbMachineFillingUp
        exp_alerts:
          - exp_labels: { severity: ticket, instance: bare }
            exp_annotations:
              summary: "bare uses 75% of what its machine can hold"
              runbook_url: docs/operations/MEMORY.md#without-maxmemory
              description: At that limit writes are refused, and nothing is evicted. Add memory or nodes, or delete keys.

  - name: a clock that stays overruled is reported, and one that NTP sets first is not
    interval: 1m
    input_series:
      - { series: 'minidb_clock_overruled{instance="wrong"}', values: 1x10 }
      - { series: 'minidb_clock_overruled{instance="first"}', values: 0x7 1x2 }
    alert_rule_test:
      - eval_time: 10m
        alertname: MinidbClockWrong
        exp_alerts:
          - exp_labels: { severity: ticket, instance: wrong }
            exp_annotations:
              summary: "wrong: the other members do not confirm its clock"
              runbook_url: docs/operations/MONITORING.md#the-clock
              description: Keys still expire in time, but not if most clocks go wrong. Check NTP on every machine.

  - name: a limit of 0 is none to come near
    interval: 1m
    input_series:
      - series: minidb_memory_used_bytes{instance="a"}
        values: 100x10
      - series: minidb_memory_limit_bytes{instance="a"}
        values: 0x10
      - series: minidb_memory_used_bytes{instance="b"}
        values: 95x10
      - series: minidb_memory_limit_bytes{instance="b"}
        values: 100x10
    alert_rule_test:
      - eval_time: 8m
        alertname: MinidbMemoryNearLimit
        exp_alerts:
          - exp_labels: { severity: page, instance: b }
            exp_annotations:
              summary: "b uses 95% of its limit"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: At max-data, or without it at maxmemory, writes that need more room are refused.

  - name: a cache pages only when it has nothing left to evict
    interval: 1m
    input_series:
      - series: minidb_memory_used_bytes{instance="a"}
        values: 101x20
      - series: minidb_memory_limit_bytes{instance="a"}
        values: 100x20
      - series: minidb_memory_evicts{instance="a"}
        values: 1x20
      - series: minidb_memory_full{instance="a"}
        values: 0x10 1x9
    alert_rule_test:
      - eval_time: 9m
        alertname: MinidbMemoryNearLimit
      - eval_time: 19m
        alertname: MinidbMemoryNearLimit
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a uses 101% of its limit"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: At max-data, or without it at maxmemory, writes that need more room are refused.

  - name: full memory is trouble only without max-data
    interval: 1m
    input_series:
      - { series: 'minidb_memory_used_bytes{instance="roomy"}', values: 100x10 }
      - { series: 'minidb_memory_limit_bytes{instance="roomy"}', values: 100x10 }
      - { series: 'minidb_data_used_bytes{instance="roomy"}', values: 300x10 }
      - { series: 'minidb_data_limit_bytes{instance="roomy"}', values: 500x10 }
      - { series: 'minidb_memory_used_bytes{instance="full"}', values: 50x10 }
      - { series: 'minidb_memory_limit_bytes{instance="full"}', values: 100x10 }
      - { series: 'minidb_data_used_bytes{instance="full"}', values: 460x10 }
      - { series: 'minidb_data_limit_bytes{instance="full"}', values: 500x10 }
      - { series: 'minidb_memory_used_bytes{instance="plain"}', values: 95x10 }
      - { series: 'minidb_memory_limit_bytes{instance="plain"}', values: 100x10 }
      - { series: 'minidb_data_used_bytes{instance="plain"}', values: 0x10 }
      - { series: 'minidb_data_limit_bytes{instance="plain"}', values: 0x10 }
    alert_rule_test:
      - eval_time: 8m
        alertname: MinidbMemoryNearLimit
        exp_alerts:
          - exp_labels: { severity: page, instance: full }
            exp_annotations:
              summary: "full uses 92% of its limit"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: &refused At max-data, or without it at maxmemory, writes that need more room are refused.
          - exp_labels: { severity: page, instance: plain }
            exp_annotations:
              summary: "plain uses 95% of its limit"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: *refused

  - name: the keys in use outgrow one node, while another is scanned and a third seldom misses
    interval: 1m
    input_series:
      - { series: 'minidb_tier_lookups_total{instance="a"}', values: 0+60000x60 }
      - { series: 'minidb_tier_misses_total{instance="a"}', values: 0+15000x60 }
      - { series: 'minidb_cold_reloads_total{instance="a"}', values: 0+3000x60 }
      - { series: 'minidb_tier_lookups_total{instance="scanned"}', values: 0+60000x60 }
      - { series: 'minidb_tier_misses_total{instance="scanned"}', values: 0+50000x60 }
      - { series: 'minidb_cold_reloads_total{instance="scanned"}', values: 0+6x60 }
      - { series: 'minidb_tier_lookups_total{instance="seldom"}', values: 0+600000x60 }
      - { series: 'minidb_tier_misses_total{instance="seldom"}', values: 0+15000x60 }
      - { series: 'minidb_cold_reloads_total{instance="seldom"}', values: 0+3000x60 }
    alert_rule_test:
      - { eval_time: 20m, alertname: MinidbHotKeysDoNotFit }
      - eval_time: 50m
        alertname: MinidbHotKeysDoNotFit
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: "a: the keys in use no longer fit into memory, and 25% come from disk"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: Requests wait for those reads. Raise maxmemory, or add nodes.

  - name: one value cannot be read
    interval: 1m
    input_series:
      - series: minidb_cold_reads_failed_total{instance="a"}
        values: 0x4 1x70
    alert_rule_test:
      - { eval_time: 4m, alertname: MinidbValueUnreadable }
      - eval_time: 6m
        alertname: MinidbValueUnreadable
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: a could not read a value from its disk
              runbook_url: docs/operations/REPAIR.md#values-on-disk
              description: A member fetches the partition again, and a standalone node needs a restart. Check the disk.
      - { eval_time: 70m, alertname: MinidbValueUnreadable }

  - name: writes wait for snapshots every other moment, and on another node once
    interval: 1m
    input_series:
      - series: minidb_writes_wait_for_snapshots{instance="a"}
        values: 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0
      - series: minidb_writes_wait_for_snapshots{instance="once"}
        values: 0x8 1 1 0x9
    alert_rule_test:
      - { eval_time: 8m, alertname: MinidbWritesWaitForSnapshots }
      - eval_time: 20m
        alertname: MinidbWritesWaitForSnapshots
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: "a: writes keep waiting for snapshots"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: New values fill the memory faster than the disk saves them. Raise maxmemory, or use a faster disk.

  - name: data that grows towards a split
    interval: 1m
    input_series:
      - series: minidb_split_data_ratio{job="minidb",instance="a"}
        values: 0.5+0.1x4
      - series: minidb_split_spanning_ratio{job="minidb",instance="a"}
        values: 0.4x4
    alert_rule_test:
      - eval_time: 2m
        alertname: MinidbSplitNear
      - eval_time: 4m
        alertname: MinidbSplitNear
        exp_alerts:
          - exp_labels: { severity: ticket, job: minidb }
            exp_annotations:
              summary: The cluster will split soon, and 40% of its requests would span groups
              runbook_url: docs/operations/CLUSTER.md#split-on-demand
              description: Those requests will cost more. SHARDS says how near the split is.

  - name: a standby whose applier stops
    interval: 1m
    input_series:
      - series: minidb_standby_lag_seconds{instance="a"}
        values: 1x10 61+60x9
    alert_rule_test:
      - eval_time: 12m
        alertname: MinidbStandbyBehind
      - eval_time: 19m
        alertname: MinidbStandbyBehind
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: "a: the standby is over a minute behind its source"
              runbook_url: docs/operations/STANDBY.md#watch-it
              description: A switch would lose the writes since. See whether the applier runs, and what it prints.

  - name: a certificate that expires soon
    interval: 1m
    input_series:
      - series: minidb_tls_certificate_expiry_days{instance="a",certificate="server"}
        values: 20x5
      - series: minidb_tls_certificate_expiry_days{instance="a",certificate="authority"}
        values: 3000x5
    alert_rule_test:
      - eval_time: 3m
        alertname: MinidbCertificateExpires
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, certificate: server }
            exp_annotations:
              summary: "a: the server certificate expires in 20 days"
              runbook_url: docs/operations/TLS.md#replace-certificates
              description: After that no new connection is made. Replace the file and send SIGHUP.

  - name: a recovery from a power loss is reported for an hour
    interval: 1m
    input_series:
      - series: minidb_power_loss_recovery_timestamp_seconds{instance="a"}
        values: 0 0 120+0x70
    alert_rule_test:
      - { eval_time: 1m, alertname: MinidbPowerLossRecovered }
      - eval_time: 3m
        alertname: MinidbPowerLossRecovered
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: "a: the cluster has recovered from a power loss"
              runbook_url: docs/operations/RECOVERY.md#a-majority-has-lost-power
              description: The writes of the last second may be lost, and more with appendfsync no.
      - { eval_time: 65m, alertname: MinidbPowerLossRecovered }

  - name: a node is contradicted, sets its files aside, and they are removed
    interval: 1m
    input_series:
      - series: minidb_groups_contradicted{instance="a"}
        values: 0 0 1 1 0 0 0 0
      - series: minidb_forks_aside{instance="a"}
        values: 0 0 0 0 1 1 0 0
    alert_rule_test:
      - { eval_time: 1m, alertname: MinidbHistoryForked }
      - eval_time: 3m
        alertname: MinidbHistoryForked
        exp_alerts: &forked
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: a has acknowledged writes that the cluster has lost
              runbook_url: docs/operations/RECOVERY.md#a-history-has-forked
              description: Its files may be their only copy. Read them before you remove them.
      - { eval_time: 5m, alertname: MinidbHistoryForked, exp_alerts: *forked }
      - { eval_time: 7m, alertname: MinidbHistoryForked }

  - name: a node has founded a second cluster, and then joins the first
    interval: 1m
    input_series:
      - series: minidb_second_cluster{instance="a"}
        values: 0 0 1 1 0 0
    alert_rule_test:
      - { eval_time: 1m, alertname: MinidbSecondCluster }
      - eval_time: 2m
        alertname: MinidbSecondCluster
        exp_alerts:
          - exp_labels: { severity: page, instance: a }
            exp_annotations:
              summary: a is alone, and another cluster expects a member at its address
              runbook_url: docs/operations/CLUSTER.md#a-first-node-without-its-disk
              description: Its clients do not see that cluster's data. The event second_cluster names both clusters.
      - { eval_time: 5m, alertname: MinidbSecondCluster }

  - name: replicas lack memory, then disk space, then only a drain waits, and a node is too small
    interval: 1m
    input_series:
      - series: minidb_memory_lacking_bytes{job="db", instance="a"}
        values: 0 3221225472x2 0x2 1048576x14 0
      - series: minidb_disk_lacking_bytes{job="db", instance="a"}
        values: 0x3 2147483648x2 0x15
      - series: minidb_replicas_without_room{job="db", instance="a"}
        values: 0 64x5 0x15
      - series: minidb_nodes_too_small{job="db", instance="a"}
        values: 0x9 1x9 0x2
    alert_rule_test:
      - { eval_time: 1m, alertname: MinidbNoRoomForReplicas }
      - eval_time: 3m
        alertname: MinidbNoRoomForReplicas
        exp_alerts:
          - exp_labels: { severity: page, job: db }
            exp_annotations:
              summary: Partitions lack a replica, and the nodes need 3GiB more memory for it
              runbook_url: docs/operations/CLUSTER.md#room-for-moves
              description: One more failure can cost the majority. Add a node or raise the limits. MIGRATE STATUS says where.
      - { eval_time: 3m, alertname: MinidbNoDiskForReplicas }
      - eval_time: 6m
        alertname: MinidbNoDiskForReplicas
        exp_alerts:
          - exp_labels: { severity: page, job: db }
            exp_annotations:
              summary: Partitions lack a replica, and the nodes need 2GiB more disk space for it
              runbook_url: docs/operations/CLUSTER.md#room-for-moves
              description: One more failure can cost the majority. Add a node or enlarge the disks. MIGRATE STATUS says where.
      - { eval_time: 12m, alertname: MinidbNoRoomForReplicas }
      - { eval_time: 12m, alertname: MinidbMovesWaitForRoom }
      - eval_time: 18m
        alertname: MinidbMovesWaitForRoom
        exp_alerts:
          - exp_labels: { severity: ticket, job: db }
            exp_annotations:
              summary: Partitions cannot move, because the nodes lack 1MiB
              runbook_url: docs/operations/CLUSTER.md#room-for-moves
              description: No replica is missing. MIGRATE STATUS says which node lacks room.
      - eval_time: 18m
        alertname: MinidbNodeTooSmall
        exp_alerts:
          - exp_labels: { severity: ticket, job: db }
            exp_annotations:
              summary: "Nodes that are too small to get any data: 1"
              runbook_url: docs/operations/CLUSTER.md#a-node-that-is-too-small
              description: Their logs say what they lack. Raise their limits, or the weights of the larger nodes.
      - { eval_time: 22m, alertname: MinidbMovesWaitForRoom }
      - { eval_time: 22m, alertname: MinidbNodeTooSmall }

  - name: a node stops gaining for a minute, later for long, and then catches up
    interval: 1m
    input_series:
      - series: minidb_not_gaining{instance="a"}
        values: 0 1 0 1 1 1 1 0
    alert_rule_test:
      - { eval_time: 1m, alertname: MinidbNodeNotGaining }
      - { eval_time: 4m, alertname: MinidbNodeNotGaining }
      - eval_time: 6m
        alertname: MinidbNodeNotGaining
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a }
            exp_annotations:
              summary: a is behind, and gets no nearer
              runbook_url: docs/operations/CLUSTER.md#a-node-that-does-not-gain
              description: Until it has caught up, one more failure can cost the majority.
      - { eval_time: 7m, alertname: MinidbNodeNotGaining }

  - name: a member's pod is pending; in another release a node is down, and only that pages
    interval: 1m
    input_series:
      - { series: 'up{job="minidb", service="one", instance="a"}', values: 1x20 }
      - { series: 'up{job="minidb", service="one", instance="b"}', values: 1x4 stale _x9 1x5 }
      - { series: 'minidb_members{job="minidb", service="one", instance="a", state="dead"}', values: 0x4 1x9 0x5 }
      - { series: 'up{job="minidb", service="two", instance="a"}', values: 1x20 }
      - { series: 'up{job="minidb", service="two", instance="b"}', values: 0x20 }
      - { series: 'minidb_members{job="minidb", service="two", instance="a", state="dead"}', values: 1x20 }
    alert_rule_test:
      - { eval_time: 6m, alertname: MinidbNodeMissing }
      - eval_time: 8m
        alertname: MinidbNodeMissing
        exp_alerts: &missing
          - exp_labels: { severity: page, job: minidb, service: one }
            exp_annotations:
              summary: "one: a node is missing"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: Its pod is pending, Prometheus does not know it, or it is cut off. NODES names it.
      - { eval_time: 16m, alertname: MinidbNodeMissing }

  - name: all pods of a release are pending, and no rule says how many to expect
    interval: 1m
    input_series:
      - { series: 'up{job="minidb", service="one", instance="a"}', values: 1x4 stale }
      - { series: 'up{job="minidb-backup", service="one", instance="z"}', values: 1x4 stale }
      - { series: 'up{job="minidb-offsite", service="one", instance="z"}', values: 1x4 stale }
      - { series: 'up{job="minidb-backup", service="two", instance="z"}', values: 1x60 }
    alert_rule_test:
      - { eval_time: 4m, alertname: MinidbBackupBehind }
      - { eval_time: 1h, alertname: MinidbNodeMissing, exp_alerts: *missing }
      - eval_time: 1h
        alertname: MinidbBackupBehind
        exp_alerts:
          - exp_labels: { severity: page, job: minidb-backup, service: one }
            exp_annotations:
              summary: The continuous backup is behind, or does not run
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: Recent writes could not be restored. Its log says why.
      - eval_time: 1h
        alertname: MinidbOffsiteBehind
        exp_alerts:
          - exp_labels: { severity: ticket, job: minidb-offsite, service: one }
            exp_annotations:
              summary: "one: the copy off site is behind, or does not run"
              runbook_url: docs/operations/TROUBLESHOOTING.md#alerts
              description: Recent writes would be lost with the backup's volume. Its log says why.

  - name: a release is uninstalled, and another turns its backup off
    interval: 1m
    input_series:
      - { series: 'up{job="minidb", service="one", instance="a"}', values: 1x4 stale }
      - { series: 'minidb:targets:expected{job="minidb", service="one"}', values: 1x4 stale }
      - { series: 'up{job="minidb-backup", service="two", instance="z"}', values: 1x4 stale }
      - { series: 'minidb:targets:expected{job="minidb-backup", service="two"}', values: 1x4 0x20 }
    alert_rule_test:
      - { eval_time: 20m, alertname: MinidbNodeMissing }
      - { eval_time: 20m, alertname: MinidbBackupBehind }
