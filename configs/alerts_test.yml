# promtool test rules alerts_test.yml: each rule fires when it should, on host a, and not for host b, which is well.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: all is well on b, and everything goes wrong on a
    interval: 1m
    input_series:
      - {series: 'up{job="syncagent",instance="a"}', values: '0x1600'}
      - {series: 'up{job="syncagent",instance="b"}', values: '1x1600'}
      - {series: 'syncagent_peers_connected{instance="a"}', values: '0x1600'}
      - {series: 'syncagent_peers_known{instance="a"}', values: '3x1600'}
      - {series: 'syncagent_peers_connected{instance="b"}', values: '3x1600'}
      - {series: 'syncagent_peers_known{instance="b"}', values: '3x1600'}
      - {series: 'syncagent_peer_lag_blocks{instance="a",peer="b"}', values: '7x1600'}
      - {series: 'syncagent_peer_lag_blocks{instance="b",peer="a"}', values: '0 0 0 0 90 0 0 0 0 0x1600'}
      - {series: 'syncagent_entries_missing{instance="a"}', values: '2x1600'}
      - {series: 'syncagent_entries_missing{instance="b"}', values: '2 0x1600'}
      - {series: 'syncagent_alarm{instance="a",code="bad-reload"}', values: '1x1600'}
      - {series: 'syncagent_mirror_alarm{instance="a",mirror="certs",code="mirror-halted"}', values: '1x1600'}
      - {series: 'syncagent_peer_clock_skew_seconds{instance="b",peer="a"}', values: '400x1600'}
      - {series: 'syncagent_peer_clock_skew_seconds{instance="a",peer="b"}', values: '-400x1600'}
      - {series: 'syncagent_peer_clock_skew_seconds{instance="b",peer="c"}', values: '0.1x1600'}
      - {series: 'syncagent_peer_garbage_total{instance="a"}', values: '0+1x1600'}
      - {series: 'syncagent_peer_garbage_total{instance="b"}', values: '5x1600'}
      - {series: 'syncagent_store_free_bytes{instance="a"}', values: '1000000000-600000x1600'}
      - {series: 'syncagent_store_free_bytes{instance="b"}', values: '1000000000-10x1600'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12h
        exp_samples:
          - {labels: '{alertname="SyncagentDown", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentIsolated", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentBehind", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentEntriesMissing", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentAlarm", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentMirrorFailing", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentClockSkew", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentGarbage", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentDiskFilling", instance="a"}', value: 1}

  - name: each cause shows on several hosts, and gives one page, and a warning for each host
    interval: 1m
    input_series:
      - {series: 'syncagent_alarm{instance="a",code="mirror-incomplete"}', values: '1x10'}
      - {series: 'syncagent_mirror_alarm{instance="a",mirror="web",code="mirror-incomplete"}', values: '1x10'}
      - {series: 'syncagent_alarm{instance="b",code="mirror-held"}', values: '1x10'}
      - {series: 'syncagent_mirror_alarm{instance="b",mirror="web",code="mirror-held"}', values: '1x10'}
      - {series: 'syncagent_alarm{instance="a",code="certificate-ends"}', values: '1x10'}
      - {series: 'syncagent_alarm{instance="b",code="certificate-ends"}', values: '1x10'}
      - {series: 'syncagent_certificate_seconds{instance="a"}', values: '-5x10'}
      - {series: 'syncagent_certificate_seconds{instance="b"}', values: '-5x10'}
      - {series: 'syncagent_alarm{instance="a",code="diverged"}', values: '1x10'}
      - {series: 'syncagent_alarm{instance="b",code="diverged"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname, severity, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SyncagentMirrorFailing", severity="page"}', value: 1}
          - {labels: '{alertname="SyncagentCertificateExpires", severity="page"}', value: 1}
          - {labels: '{alertname="SyncagentDiverged", severity="warning"}', value: 1}
          - {labels: '{alertname="SyncagentMirrorFailing", severity="warning", instance="a"}', value: 1}
          - {labels: '{alertname="SyncagentMirrorFailing", severity="warning", instance="b"}', value: 1}
          - {labels: '{alertname="SyncagentAlarm", severity="warning", instance="a"}', value: 2}
          - {labels: '{alertname="SyncagentAlarm", severity="warning", instance="b"}', value: 2}

  - name: large halves are a split; a star, a host that is alone, another network and a short cut are none
    interval: 1m
    input_series:
      - {series: 'syncagent_partition{instance="a",network_id="split"}', values: '281474976710654x20'}
      - {series: 'syncagent_peers_connected{instance="a"}', values: '49x20'}
      - {series: 'syncagent_partition{instance="b",network_id="split"}', values: '281474976710655x20'}
      - {series: 'syncagent_peers_connected{instance="b"}', values: '49x20'}
      - {series: 'syncagent_partition{instance="hub",network_id="star"}', values: '7x20'}
      - {series: 'syncagent_peers_connected{instance="hub"}', values: '50x20'}
      - {series: 'syncagent_partition{instance="shop",network_id="star"}', values: '7x20'}
      - {series: 'syncagent_peers_connected{instance="shop"}', values: '1x20'}
      - {series: 'syncagent_partition{instance="alone",network_id="star"}', values: '9x20'}
      - {series: 'syncagent_peers_connected{instance="alone"}', values: '0x20'}
      - {series: 'syncagent_partition{instance="c",network_id="healed"}', values: '1x20'}
      - {series: 'syncagent_peers_connected{instance="c"}', values: '2x20'}
      - {series: 'syncagent_partition{instance="d",network_id="healed"}', values: '2x8 1x20'}
      - {series: 'syncagent_peers_connected{instance="d"}', values: '2x20'}
    promql_expr_test:
      - expr: count by (alertname, network_id) (max_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SyncagentSplit", network_id="split"}', value: 1}]

  - name: a clock that is a year ahead pages once
    interval: 1m
    input_series:
      - {series: 'syncagent_alarm{instance="a",code="clock-off"}', values: '1x10'}
      - {series: 'syncagent_alarm{instance="a",code="certificate-ends"}', values: '1x10'}
      - {series: 'syncagent_certificate_seconds{instance="a"}', values: '-5x10'}
    promql_expr_test:
      - expr: count by (code, severity) (ALERTS{alertstate="firing",severity="page"})
        eval_time: 10m
        exp_samples: [{labels: '{code="clock-off", severity="page"}', value: 1}]

  - name: a certificate with a week left wakes nobody
    interval: 1m
    input_series:
      - {series: 'syncagent_alarm{instance="a",code="certificate-ends"}', values: '1x10'}
      - {series: 'syncagent_certificate_seconds{instance="a"}', values: '604800x10'}
    promql_expr_test:
      - expr: count by (severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{severity="warning"}', value: 1}]

  - name: a late CRL wakes nobody, even beside a healthy certificate that lasts for hours; an expired one does
    interval: 1m
    input_series:
      - {series: 'syncagent_alarm{instance="a",code="certificate-ends"}', values: '1x20'}
      - {series: 'syncagent_certificate_seconds{instance="a"}', values: '7200x10 -5x9'}
      - {series: 'syncagent_certificate_alarm_seconds{instance="a"}', values: 'Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf -5x9'}
    promql_expr_test:
      - expr: count by (severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{severity="warning"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="page"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SyncagentCertificateExpires"}', value: 1}]

  - name: commands that feed each other give a warning, and a burst or a busy balancer does not
    interval: 1m
    input_series:
      - {series: 'syncagent_trigger_runs_total{instance="a"}', values: '0+60x60'}
      - {series: 'syncagent_trigger_runs_total{instance="b"}', values: '0+10x60'}
      - {series: 'syncagent_trigger_runs_total{instance="c"}', values: '0x40 0+120x20'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="SyncagentCommandsLoop", instance="a"}', value: 1}
