# Alerts for Prometheus. The job that scrapes the nodes must be called edged: see docs/reference/recipes.md.
# docs/reference/metrics.md explains each metric, and what to do. Severity info is for what can wait.
# A site is the targets whose labels differ only in instance.
groups:
  - name: edged
    rules:
      - alert: EdgedDown
        expr: up{job="edged"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not answered for 5 minutes"
      - alert: EdgedSiteDown
        expr: max without (instance) (up{job="edged"}) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "no node of the site has answered for 5 minutes; check its power and its network"
      # This rule leaves out the codes that other rules cover, so a new code raises it. The rules about certificates and
      # damage cover only some findings of those two codes. The code devices_behind passes by itself.
      - alert: EdgedFinding
        expr: sum without (severity) (
            edged_findings{code!~"backup_failed|backup_holds_more|backup_stopped|cannot_serve|client_limit|devices_behind|disk_full|disk_stalled|loss|near_limit|outdated|shared|stalled|storage_failed"}
            unless (edged_findings{code="certificate"} and on (job, instance) ALERTS{alertname="EdgedCertificateEnds"})
            unless (edged_findings{code="damage"} and on (job, instance) ALERTS{alertname=~"EdgedReplicaDamaged|EdgedRecordsRepaired|EdgedRecordsLost"})
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the finding {{ $labels.code }}; edgectl doctor says what to do"
      - alert: EdgedNotReady
        expr: edged_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sends clients elsewhere; its /readyz says why"
      - alert: EdgedOutdated
        expr: edged_outdated == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read what newer nodes have written; update it"
      - alert: EdgedSharedAddressInTrouble
        expr: edged_shared_address_in_trouble == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} finds that no node, or several, hold the shared address; edgectl status says what to do"
      - alert: EdgedPartitionWithoutLeader
        expr: edged_leaderless > 0 or edged_cluster_leaderless_partitions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees {{ $value }} partitions that take no records: too many of their nodes are away, or an election does not end"
      - alert: EdgedUnderReplicated
        expr: edged_under_replicated > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "partitions led by {{ $labels.instance }} have fewer replicas in sync than they should: a node is away, or its disk is full or slow"
      - alert: EdgedRecordsOnOneDisk
        expr: edged_one_disk_partitions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "new records of {{ $value }} partitions are on one disk only: edgectl status names the node that is away or behind"
      - alert: EdgedPeerAway
        expr: edged_peers_up < max_over_time(edged_peers_up[1h])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is connected with fewer nodes than it was within the last hour"
      - alert: EdgedLinkPauses
        expr: edged_pausing_links > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "traffic to {{ $labels.instance }} pauses repeatedly; on Wi-Fi, switch off power saving"
      # The first line counts what a node has seen; round undoes the extrapolation of increase. The second line counts
      # the node's own crashes, which are the rises of the timestamp.
      - alert: EdgedLeadersMove
        expr: round(increase(edged_leader_loss_occasions_total[15m]))
          + changes(edged_crash_timestamp_seconds[15m]) - resets(edged_crash_timestamp_seconds[15m]) >= 5
        labels: {severity: warning}
        annotations:
          summary: "partitions on {{ $labels.instance }} lose their leaders again and again: crashes, a bad network or a slow card; edgectl events says which"
      - alert: EdgedReplicaDamaged
        expr: edged_damaged_replicas_total > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} took damaged replicas out of service: its card is failing"
      - alert: EdgedRecordsRepaired
        expr: edged_repairs_total > 0
        labels: {severity: warning}
        annotations:
          summary: "the card of {{ $labels.instance }} has damaged records, which were copied from other nodes; replace it"
      - alert: EdgedRecordsLost
        expr: edged_lost_offsets_total > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost damaged records; edgectl status names them"
      - alert: EdgedReaderLostRecords
        expr: edged_reader_losses > 0 unless edged_reader_losses == edged_deleted_topic_losses
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} dropped records before a reader got them; edgectl status says who lost how many, and names edgectl group delete for a group that may be abandoned"
      - alert: EdgedDeviceDead
        expr: edged_devices_dead > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows of dead MQTT devices; edgectl devices names them"
      - alert: EdgedDiskFull
        expr: edged_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no records: its disk is full"
      - alert: EdgedTaskStalled
        expr: edged_stalled_tasks{kind!="upstream"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} on {{ $labels.instance }} makes no progress; edgectl status says why"
      # The link to the cloud may be away for hours, as in EdgedUpstreamFault and EdgedBridgeFault.
      - alert: EdgedTaskStalled
        expr: edged_stalled_tasks{kind="upstream"} > 0
        for: 3h
        labels: {severity: warning, kind: upstream}
        annotations:
          summary: "{{ $labels.kind }} on {{ $labels.instance }} makes no progress; edgectl status says why"
      - alert: EdgedDiskStalls
        expr: increase(edged_slow_syncs_total[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "syncs on {{ $labels.instance }} took over a second {{ $value | humanize }} times within an hour: a worn or cheap card"
      - alert: EdgedCardWearsOut
        expr: edged_disk_wear_days < 365
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "at the current write rate the card of {{ $labels.instance }} wears out in {{ $value | humanize }} days"
      - alert: EdgedClockNotTrusted
        expr: edged_clock_trusted == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} deletes nothing by age, because its clock is not synchronised"
      - alert: EdgedCertificateEnds
        expr: edged_certificate_expiry_timestamp_seconds - time() < edged_certificate_warning_seconds
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.kind }} of {{ $labels.setting }} on {{ $labels.instance }} expires soon or has expired; see edgectl cert list"
      - alert: EdgedUpstreamFault
        expr: edged_upstream_faults > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "the upstream cluster is unreachable from {{ $labels.instance }} or refuses records; edgectl events says why"
      - alert: EdgedUpstreamRecordsMissing
        expr: edged_upstream_missing_records_total > 0
        labels: {severity: critical}
        annotations:
          summary: "records on {{ $labels.instance }} will never reach the upstream cluster; edgectl events names them"
      - alert: EdgedBridgeFault
        expr: edged_bridge_fault > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "the MQTT bridge {{ $labels.bridge }} makes no progress on {{ $labels.instance }}; edgectl upstream says why"
      - alert: EdgedBridgeMessagesMissing
        expr: edged_bridge_missing_total > 0
        labels: {severity: critical}
        annotations:
          summary: "messages will never cross the MQTT bridge {{ $labels.bridge }}; edgectl events names them"
      - alert: EdgedKafkaClientsRefused
        expr: increase(edged_kafka_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more Kafka connections than its memory allows"
      # New topics and handovers have elections too, but they lose no leader.
      - alert: EdgedNeedlessElections
        expr: increase(edged_campaigns_total[1h]) / clamp_min(max_over_time(edged_replicas[1h]), 1) > 2
          and changes(edged_peers_up[1h]) == 0
          unless increase(edged_leaders_lost_total[1h]) == 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} starts elections although no node was lost: a bad network or a slow card"
      - alert: EdgedClientsRedirected
        expr: rate(edged_redirects_total[10m]) > 1
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "clients keep asking {{ $labels.instance }} for partitions that it does not lead; edgectl refusals names the Kafka clients"
      - alert: EdgedScrubOverdue
        expr: time() - (edged_scrub_completed_timestamp_seconds > 0) > 2 * (edged_scrub_period_seconds > 0)
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not checked all its records for twice scrub-every; edgectl status says why"
      # A restart drops a few frames. So this rule is pending only in the second half of its hour.
      - alert: EdgedFramesDropped
        expr: increase(edged_dropped_frames_total[10m]) > 0 and increase(edged_dropped_frames_total[10m] offset 30m) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps dropping messages of other nodes; edgectl doctor checks the connections"
      - alert: EdgedNativePortMisused
        expr: increase(edged_bad_frames_total[1h]) > 5
        labels: {severity: info}
        annotations:
          summary: "another program keeps connecting to the native port of {{ $labels.instance }}"
      - alert: EdgedSignInsFail
        expr: increase(edged_failed_sign_ins_total[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "sign-ins fail on {{ $labels.instance }}: an outdated password, or password guessing; edgectl events names the address"
      - alert: EdgedRequestsRefused
        expr: increase(edged_refusals_total[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "clients of {{ $labels.instance }} lack a right or a sign-in; edgectl events names them"
      - alert: EdgedLimitReached
        expr: increase(edged_limit_refusals_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests at a limit; edgectl status says who fills it"
      - alert: EdgedConsumersFallBehind
        expr: min_over_time(edged_consumer_group_lag_records[1h]) > min_over_time(edged_consumer_group_lag_records[1h] offset 1h)
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} has fallen behind in {{ $labels.topic }} for 3 hours; if it has no members and is abandoned, edgectl group delete removes it"
      - alert: EdgedLagUnknown
        expr: edged_consumer_group_unknown_lags > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} cannot tell the lag of some groups: a leader is away or of an older release"
      - alert: EdgedSeriesOmitted
        expr: edged_omitted_series > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} leaves out {{ $value }} series of {{ $labels.metric }}"
      - alert: EdgedDiskHangs
        expr: edged_disk_stalled_seconds > 3
        labels: {severity: warning}
        annotations:
          summary: "a sync on {{ $labels.instance }} has taken {{ $value | humanize }} s so far: a worn or failing card"
      - alert: EdgedWriteAmplificationRises
        expr: edged_storage_write_amplification_ratio > 2 * edged_storage_write_amplification_ratio offset 1d
        for: 3h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} writes twice as much for each byte of records as a day ago"
      - alert: EdgedCompactionFallsBehind
        expr: min_over_time(edged_compaction_waiting_bytes[1d]) > min_over_time(edged_compaction_waiting_bytes[1d] offset 1d)
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "records on {{ $labels.instance }} have waited for compaction for days; edgectl status says why"
      - alert: EdgedClockJumps
        expr: increase(edged_clock_steps_total[1h]) > 0 and edged_clock_steps_total > 1
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} has jumped again; check its time synchronisation"
      - alert: EdgedUpstreamFallsBehind
        expr: min_over_time(edged_upstream_behind_records[1d]) > 0 and edged_upstream_behind_records > edged_upstream_behind_records offset 1d
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not caught up with the upstream cluster for a day; edgectl upstream says why"
      - alert: EdgedUpstreamRecordsUnsure
        expr: edged_upstream_unsure_records_total > 0
        labels: {severity: warning}
        annotations:
          summary: "the upstream cluster may have records of {{ $labels.instance }} twice; let the upstream user read the topic"
      - alert: EdgedUpstreamRecordsSetAside
        expr: edged_upstream_set_aside_records_total > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has stored records in __set_aside that cannot be forwarded; edgectl events names the cause"
      # A restart repeats a few messages. So this rule is pending only in the second of its two hours.
      - alert: EdgedBridgeRepeats
        expr: increase(edged_bridge_repeated_total[1h]) > 0
          and increase(edged_bridge_repeated_total[1h] offset 1h) > 0 and min_over_time(edged_bridge_connected[2h]) == 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "the MQTT bridge {{ $labels.bridge }} keeps repeating messages although it seems connected"
      - alert: EdgedBridgeMessagesSetAside
        expr: edged_bridge_set_aside_total > 0
        labels: {severity: warning}
        annotations:
          summary: "messages cannot cross the MQTT bridge {{ $labels.bridge }}; read the topic __set_aside"
      - alert: EdgedBridgeWithoutHolder
        expr: max without (instance) (edged_bridge_holder) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "no node runs the MQTT bridge {{ $labels.bridge }}; edgectl upstream says why"
      - alert: EdgedBridgeFallsBehind
        expr: min_over_time(edged_bridge_behind_records[1h]) > min_over_time(edged_bridge_behind_records[1h] offset 1h)
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "the MQTT bridge {{ $labels.bridge }} has fallen behind for 3 hours; edgectl upstream says why"
      - alert: EdgedMQTTStateFills
        expr: edged_mqtt_state_used_ratio > 0.7
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "MQTT sessions or retained messages near their limit on {{ $labels.instance }}; raise memory-limit, or delete some"
      # The limits are those of the whole site, so the fullest node speaks for all.
      - alert: EdgedLimitNear
        expr: max without (instance) (edged_limit_used_ratio) >= 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the site uses {{ $value | humanizePercentage }} of its limit {{ $labels.limit }}; edgectl doctor says what makes room"
      - alert: EdgedMQTTMessagesUnlogged
        expr: increase(edged_mqtt_unlogged_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} delivers QoS 0 messages that it cannot store; edgectl events says why"
      - alert: EdgedBackupInTrouble
        expr: edged_backup_in_trouble == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the backup has failed, is overdue, or holds records that the cluster lacks; edgectl doctor says what to type"
      - alert: EdgedTransactionsTimeOut
        expr: increase(edged_transactions_total{result="timed_out"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "transactions on {{ $labels.instance }} time out: a producer died or hangs, and committed readers wait for it"
      - alert: EdgedKafkaClientsStall
        expr: increase(edged_kafka_stalled_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} closes Kafka connections that hold memory and make no progress"
      - alert: EdgedKafkaBadRequests
        expr: increase(edged_kafka_bad_requests_total{reason!="version"}[1h]) > 5
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} keeps closing Kafka connections: {{ $labels.reason }}"
      - alert: EdgedKafkaUnforeseenError
        expr: edged_kafka_unforeseen_errors_total > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} had no fitting Kafka error for {{ $labels.answer }}: a fault in edged, report it"
      # A restart or a deleted topic causes a few errors. So this rule is pending only in the second half of its hour.
      - alert: EdgedKafkaErrors
        expr: increase(edged_kafka_errors_total{error!~"NOT_LEADER.*|.*_LEADER_EPOCH|NOT_COORDINATOR|MEMBER_ID_REQUIRED|CONCURRENT_TRANSACTIONS"}[10m]) > 0
          and increase(edged_kafka_errors_total[10m] offset 30m) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} has answered Kafka clients with {{ $labels.error }} for an hour"
