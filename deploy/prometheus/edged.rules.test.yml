# promtool test rules edged.rules.test.yml
rule_files: [edged.rules.yml]
evaluation_interval: 1m
tests:
  - name: short faults in a healthy cluster fire no alert
    interval: 1m
    input_series:
      - {series: 'up{job="edged", instance="pi1"}', values: 1x1500}
      - {series: 'edged_ready{instance="pi1"}', values: 1x1500}
      - {series: 'edged_leaderless{instance="pi1"}', values: 0x700 3 0x799}
      - {series: 'edged_peers_up{instance="pi1"}', values: 2x700 1x5 2x794}
      - {series: 'edged_pausing_links{instance="pi1"}', values: 0x700 1x10 0x789}
      - {series: 'edged_leader_changes_total{instance="pi1"}', values: 0x700 30x799}
      - {series: 'edged_replicas{instance="pi1"}', values: 20x1500}
      - {series: 'edged_damaged_replicas_total{instance="pi1"}', values: 0x1500}
      - {series: 'edged_disk_full{instance="pi1"}', values: 0x1500}
      - {series: 'edged_slow_syncs_total{instance="pi1"}', values: 0+0.05x1500}
      - {series: 'edged_disk_wear_days{instance="pi1"}', values: 3000x1500}
      - {series: 'edged_clock_trusted{instance="pi1"}', values: 0x20 1x1479}
      - {series: 'edged_certificate_expiry_timestamp_seconds{instance="pi1"}', values: 300000000x1500}
      - {series: 'edged_certificate_warning_seconds{instance="pi1"}', values: 2592000x1500}
      - {series: 'edged_backup_in_trouble{instance="pi1"}', values: 0x700 1x10 0x789}
      - {series: 'edged_shared_address_in_trouble{instance="pi1"}', values: 0x1500}
      - {series: 'edged_outdated{instance="pi1"}', values: 0x1500}
      - {series: 'edged_under_replicated{instance="pi1"}', values: 0x700 2x5 0x794}
      - {series: 'edged_one_disk_partitions{instance="pi1"}', values: 0x700 2x3 0x796}
      - {series: 'edged_upstream_faults{instance="pi1"}', values: 0x600 1x120 0x779}
      - {series: 'edged_upstream_missing_records_total{instance="pi1"}', values: 0x1500}
      - {series: 'edged_bridge_fault{instance="pi1",bridge="cloud"}', values: 0x600 1x120 0x779}
      - {series: 'edged_bridge_missing_total{instance="pi1",bridge="cloud"}', values: 0x1500}
      - {series: 'edged_kafka_refused_total{instance="pi1"}', values: 7x1500}
    promql_expr_test:
      - {expr: 'sum(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 706m, exp_samples: [{value: 0}]}
      - {expr: 'sum(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 1490m, exp_samples: [{value: 0}]}
  - name: each fault fires its alert
    interval: 1m
    input_series:
      - {series: 'up{job="edged", instance="pi1"}', values: 0x1500}
      - {series: 'edged_ready{instance="pi2"}', values: 0x1500}
      - {series: 'edged_leaderless{instance="pi2"}', values: 1x1500}
      - {series: 'edged_peers_up{instance="pi2"}', values: 2x1470 1x29}
      - {series: 'edged_pausing_links{instance="pi2"}', values: 2x1500}
      - {series: 'edged_leader_changes_total{instance="pi2"}', values: 0+10x1500}
      - {series: 'edged_replicas{instance="pi2"}', values: 20x1500}
      - {series: 'edged_damaged_replicas_total{instance="pi2"}', values: 1x1500}
      - {series: 'edged_repairs_total{instance="pi2"}', values: 1x1500}
      - {series: 'edged_reader_losses{instance="pi2"}', values: 1x1500}
      - {series: 'edged_devices_dead{instance="pi2"}', values: 1x1500}
      - {series: 'edged_lost_offsets_total{instance="pi2"}', values: 1x1500}
      - {series: 'edged_disk_full{instance="pi2"}', values: 1x1500}
      - {series: 'edged_stalled_tasks{instance="pi2",kind="retention"}', values: 1x1500}
      - {series: 'edged_slow_syncs_total{instance="pi2"}', values: 0+1x1500}
      - {series: 'edged_disk_wear_days{instance="pi2"}', values: 200x1500}
      - {series: 'edged_clock_trusted{instance="pi2"}', values: 0x1500}
      - {series: 'edged_certificate_expiry_timestamp_seconds{instance="pi2"}', values: 1000000x1500}
      - {series: 'edged_certificate_warning_seconds{instance="pi2"}', values: 1296000x1500}
      - {series: 'edged_backup_in_trouble{instance="pi2"}', values: 1x1500}
      - {series: 'edged_shared_address_in_trouble{instance="pi2"}', values: 1x1500}
      - {series: 'edged_outdated{instance="pi2"}', values: 1x1500}
      - {series: 'edged_under_replicated{instance="pi2"}', values: 1x1500}
      - {series: 'edged_one_disk_partitions{instance="pi2"}', values: 1x1500}
      - {series: 'edged_upstream_faults{instance="pi2"}', values: 1x1500}
      - {series: 'edged_upstream_missing_records_total{instance="pi2"}', values: 1x1500}
      - {series: 'edged_bridge_fault{instance="pi2",bridge="cloud"}', values: 1x1500}
      - {series: 'edged_bridge_missing_total{instance="pi2",bridge="cloud"}', values: 1x1500}
      - {series: 'edged_kafka_refused_total{instance="pi2"}', values: 0+1x1500}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1490m
        exp_samples:
          - {labels: '{alertname="EdgedDown"}', value: 1}
          - {labels: '{alertname="EdgedNotReady"}', value: 1}
          - {labels: '{alertname="EdgedPartitionWithoutLeader"}', value: 1}
          - {labels: '{alertname="EdgedPeerAway"}', value: 1}
          - {labels: '{alertname="EdgedLinkPauses"}', value: 1}
          - {labels: '{alertname="EdgedLeadersMove"}', value: 1}
          - {labels: '{alertname="EdgedReplicaDamaged"}', value: 1}
          - {labels: '{alertname="EdgedRecordsRepaired"}', value: 1}
          - {labels: '{alertname="EdgedReaderLostRecords"}', value: 1}
          - {labels: '{alertname="EdgedDeviceDead"}', value: 1}
          - {labels: '{alertname="EdgedBackupInTrouble"}', value: 1}
          - {labels: '{alertname="EdgedSharedAddressInTrouble"}', value: 1}
          - {labels: '{alertname="EdgedRecordsLost"}', value: 1}
          - {labels: '{alertname="EdgedDiskFull"}', value: 1}
          - {labels: '{alertname="EdgedTaskStalled"}', value: 1}
          - {labels: '{alertname="EdgedDiskStalls"}', value: 1}
          - {labels: '{alertname="EdgedCardWearsOut"}', value: 1}
          - {labels: '{alertname="EdgedClockNotTrusted"}', value: 1}
          - {labels: '{alertname="EdgedCertificateEnds"}', value: 1}
          - {labels: '{alertname="EdgedKafkaClientsRefused"}', value: 1}
          - {labels: '{alertname="EdgedOutdated"}', value: 1}
          - {labels: '{alertname="EdgedBridgeFault"}', value: 1}
          - {labels: '{alertname="EdgedBridgeMessagesMissing"}', value: 1}
          - {labels: '{alertname="EdgedUnderReplicated"}', value: 1}
          - {labels: '{alertname="EdgedRecordsOnOneDisk"}', value: 1}
          - {labels: '{alertname="EdgedUpstreamFault"}', value: 1}
          - {labels: '{alertname="EdgedUpstreamRecordsMissing"}', value: 1}
