# promtool test rules edged.trends.test.yml
# These rules need two days of samples. An evaluation every minute would take most of a minute.
rule_files: [edged.rules.yml]
evaluation_interval: 10m
tests:
  - name: counters and trends fire for the bad node, and never for the good one
    interval: 1m
    input_series:
      - {series: 'edged_campaigns_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_campaigns_total{job="good"}', values: 0x700 20x2199}
      - {series: 'edged_replicas{job="bad"}', values: 20x2900}
      - {series: 'edged_replicas{job="good"}', values: 20x2900}
      - {series: 'edged_peers_up{job="bad"}', values: 2x2900}
      - {series: 'edged_peers_up{job="good"}', values: 2x2900}
      - {series: 'edged_redirects_total{job="bad"}', values: 0+120x2900}
      - {series: 'edged_redirects_total{job="good"}', values: 0x700 5000x2199}
      - {series: 'edged_scrub_completed_timestamp_seconds{job="bad"}', values: 1x2900}
      - {series: 'edged_scrub_completed_timestamp_seconds{job="good"}', values: 0x2900}
      - {series: 'edged_scrub_period_seconds{job="bad"}', values: 3600x2900}
      - {series: 'edged_scrub_period_seconds{job="good"}', values: 3600x2900}
      - {series: 'edged_dropped_frames_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_dropped_frames_total{job="good"}', values: 0x700 50x2199}
      - {series: 'edged_bad_frames_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_bad_frames_total{job="good"}', values: 0x700 2x2199}
      - {series: 'edged_failed_sign_ins_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_failed_sign_ins_total{job="good"}', values: 0x700 2x2199}
      - {series: 'edged_refusals_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_refusals_total{job="good"}', values: 0x700 2x2199}
      - {series: 'edged_limit_refusals_total{job="bad"}', values: 0+2x2900}
      - {series: 'edged_limit_refusals_total{job="good"}', values: 7x2900}
      - {series: 'edged_consumer_group_lag_records{job="bad",group="g",topic="t"}', values: 0+1x2900}
      - {series: 'edged_consumer_group_lag_records{job="good",group="g",topic="t"}', values: &saw 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149 0+1x149}
      - {series: 'edged_consumer_group_unknown_lags{job="bad"}', values: 1x2900}
      - {series: 'edged_consumer_group_unknown_lags{job="good"}', values: 0x700 1x5 0x2193}
      - {series: 'edged_omitted_series{job="bad",metric="m"}', values: 1x2900}
      - {series: 'edged_omitted_series{job="good",metric="m"}', values: 0x700 1x30 0x2168}
      - {series: 'edged_disk_stalled_seconds{job="bad"}', values: 5x2900}
      - {series: 'edged_disk_stalled_seconds{job="good"}', values: 0x700 2x5 0x2193}
      - {series: 'edged_storage_write_amplification_ratio{job="bad"}', values: 2x2000 5x899}
      - {series: 'edged_storage_write_amplification_ratio{job="good"}', values: 2x2000 3x899}
      - {series: 'edged_compaction_waiting_bytes{job="bad"}', values: 0+1000x2900}
      - {series: 'edged_compaction_waiting_bytes{job="good"}', values: *saw}
      - {series: 'edged_clock_steps_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_clock_steps_total{job="good"}', values: 0x700 1x2199}
      - {series: 'edged_upstream_behind_records{job="bad"}', values: 1+1x2900}
      - {series: 'edged_upstream_behind_records{job="good"}', values: 0+1x959 0x479 0+1x959 0x479 0+1x959 0x479}
      - {series: 'edged_upstream_unsure_records_total{job="bad"}', values: 1x2900}
      - {series: 'edged_upstream_unsure_records_total{job="good"}', values: 0x2900}
      - {series: 'edged_upstream_set_aside_records_total{job="bad"}', values: 1x2900}
      - {series: 'edged_upstream_set_aside_records_total{job="good"}', values: 0x2900}
      - {series: 'edged_bridge_repeated_total{job="bad",bridge="b"}', values: 0+1x2900}
      - {series: 'edged_bridge_repeated_total{job="good",bridge="b"}', values: 0x700 100x2199}
      - {series: 'edged_bridge_connected{job="bad",bridge="b"}', values: 1x2900}
      - {series: 'edged_bridge_connected{job="good",bridge="b"}', values: 1x2900}
      - {series: 'edged_bridge_set_aside_total{job="bad",bridge="b"}', values: 1x2900}
      - {series: 'edged_bridge_set_aside_total{job="good",bridge="b"}', values: 0x2900}
      - {series: 'edged_bridge_holder{job="bad",bridge="b"}', values: 0x2900}
      - {series: 'edged_bridge_holder{job="good",bridge="b"}', values: 1x2900}
      - {series: 'edged_bridge_behind_records{job="bad",bridge="b"}', values: 0+1x2900}
      - {series: 'edged_bridge_behind_records{job="good",bridge="b"}', values: *saw}
      - {series: 'edged_mqtt_state_used_ratio{job="bad"}', values: 0.75x2900}
      - {series: 'edged_mqtt_state_used_ratio{job="good"}', values: 0.5x2900}
      - {series: 'edged_mqtt_unlogged_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_mqtt_unlogged_total{job="good"}', values: 7x2900}
      - {series: 'edged_transactions_total{job="bad",result="timed_out"}', values: 0+1x2900}
      - {series: 'edged_transactions_total{job="good",result="timed_out"}', values: 7x2900}
      - {series: 'edged_transactions_total{job="bad",result="aborted"}', values: 0+1x2900}
      - {series: 'edged_transactions_total{job="good",result="aborted"}', values: 0+1x2900}
      - {series: 'edged_kafka_stalled_total{job="bad"}', values: 0+1x2900}
      - {series: 'edged_kafka_stalled_total{job="good"}', values: 7x2900}
      - {series: 'edged_kafka_bad_requests_total{job="bad",reason="r"}', values: 0+1x2900}
      - {series: 'edged_kafka_bad_requests_total{job="good",reason="r"}', values: 0x700 2x2199}
      - {series: 'edged_kafka_bad_requests_total{job="bad",reason="version"}', values: 0+1x2900}
      - {series: 'edged_kafka_bad_requests_total{job="good",reason="version"}', values: 0+1x2900}
      - {series: 'edged_kafka_unforeseen_errors_total{job="bad",answer="a"}', values: 1x2900}
      - {series: 'edged_kafka_errors_total{job="bad",error="CORRUPT_MESSAGE"}', values: 0+1x2900}
      - {series: 'edged_kafka_errors_total{job="good",error="CORRUPT_MESSAGE"}', values: 0x700 9x2199}
      - {series: 'edged_kafka_errors_total{job="bad",error="NOT_LEADER_FOR_PARTITION"}', values: 0+1x2900}
      - {series: 'edged_kafka_errors_total{job="good",error="NOT_LEADER_FOR_PARTITION"}', values: 0+1x2900}
      - {series: 'edged_stalled_tasks{job="bad",kind="transaction"}', values: 1x2900}
    promql_expr_test:
      - expr: 'count_over_time(ALERTS{alertstate="firing",job!="bad"}[3d])'
        eval_time: 2890m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS{alertstate="firing",job="bad"})'
        eval_time: 2890m
        exp_samples:
          - {labels: '{alertname="EdgedNeedlessElections"}', value: 1}
          - {labels: '{alertname="EdgedClientsRedirected"}', value: 1}
          - {labels: '{alertname="EdgedScrubOverdue"}', value: 1}
          - {labels: '{alertname="EdgedFramesDropped"}', value: 1}
          - {labels: '{alertname="EdgedNativePortMisused"}', value: 1}
          - {labels: '{alertname="EdgedSignInsFail"}', value: 1}
          - {labels: '{alertname="EdgedRequestsRefused"}', value: 1}
          - {labels: '{alertname="EdgedLimitReached"}', value: 1}
          - {labels: '{alertname="EdgedConsumersFallBehind"}', value: 1}
          - {labels: '{alertname="EdgedLagUnknown"}', value: 1}
          - {labels: '{alertname="EdgedSeriesOmitted"}', value: 1}
          - {labels: '{alertname="EdgedDiskHangs"}', value: 1}
          - {labels: '{alertname="EdgedWriteAmplificationRises"}', value: 1}
          - {labels: '{alertname="EdgedCompactionFallsBehind"}', value: 1}
          - {labels: '{alertname="EdgedClockJumps"}', value: 1}
          - {labels: '{alertname="EdgedUpstreamFallsBehind"}', value: 1}
          - {labels: '{alertname="EdgedUpstreamRecordsUnsure"}', value: 1}
          - {labels: '{alertname="EdgedUpstreamRecordsSetAside"}', value: 1}
          - {labels: '{alertname="EdgedBridgeRepeats"}', value: 1}
          - {labels: '{alertname="EdgedBridgeMessagesSetAside"}', value: 1}
          - {labels: '{alertname="EdgedBridgeWithoutHolder"}', value: 1}
          - {labels: '{alertname="EdgedBridgeFallsBehind"}', value: 1}
          - {labels: '{alertname="EdgedMQTTStateFills"}', value: 1}
          - {labels: '{alertname="EdgedMQTTMessagesUnlogged"}', value: 1}
          - {labels: '{alertname="EdgedTransactionsTimeOut"}', value: 1}
          - {labels: '{alertname="EdgedKafkaClientsStall"}', value: 1}
          - {labels: '{alertname="EdgedKafkaBadRequests"}', value: 1}
          - {labels: '{alertname="EdgedKafkaUnforeseenError"}', value: 1}
          - {labels: '{alertname="EdgedKafkaErrors"}', value: 1}
          - {labels: '{alertname="EdgedTaskStalled"}', value: 1}
