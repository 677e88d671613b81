# Alerts for Prometheus. The job that scrapes the nodes (http-addr, port 7480) must be called edged:
#
#   rule_files: [edged.rules.yml]
#   scrape_configs: [{job_name: edged, static_configs: [{targets: ["pi1.local:7480", "pi2.local:7480", "pi3.local:7480"]}]}]
#
# docs/metrics.md explains each metric, and what to do. `make acceptance` tries these rules.
groups:
  - name: edged
    rules:
      - alert: EdgedDown
        expr: up{job="edged"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not answered for 5 minutes"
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
      - alert: EdgedPartitionWithoutLeader
        expr: edged_leaderless > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} take no records: too many of their nodes are away"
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
      - alert: EdgedLeadersMove
        expr: increase(edged_leader_changes_total[15m]) / clamp_min(edged_replicas, 1) > 4
        labels: {severity: warning}
        annotations:
          summary: "partitions on {{ $labels.instance }} change leaders again and again: a bad network or a slow card"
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
      - alert: EdgedDiskFull
        expr: edged_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} takes no records: its disk is full"
      - alert: EdgedTaskStalled
        expr: edged_stalled_tasks > 0
        for: 5m
        labels: {severity: warning}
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
        expr: edged_certificate_end_timestamp_seconds > 0 and edged_certificate_end_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires within 30 days; other nodes will then refuse it"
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
