# Alert rules for Prometheus. Scrape api.http of every agent as job "syncagent". Each description says what to do.
#
# Alarms that docs/troubleshooting.md calls "now" have the severity page. One cause gives one page. If one value or one host can raise an
# alarm on many hosts, its page counts them and has no label instance. Each of these hosts also gets a warning, with that label.
# A comment "Generated" marks a list of codes that comes from the table of alarms in the program.
groups:
  - name: syncagent
    rules:
      - alert: SyncagentDown
        expr: up{job="syncagent"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "syncagent on {{ $labels.instance }} does not answer"
          description: "Not scraped for 5 minutes. On the host: systemctl status syncagent, journalctl -u syncagent."

      # A page for each host if the cause is there, and one for all hosts if they can share a cause.
      # An alarm of a mirror counts here only if syncagent_mirror_alarm does not report it.
      - alert: SyncagentAlarm
        # Generated: urgent on one host
        expr: |-
          (syncagent_alarm{code=~"old-version|disk-full|disk-hangs|clock-off|trigger-failed|mirror-halted|mirror-incomplete|mirror-gone|mirror-stalled|mirror-failing"} > 0
            or syncagent_alarm{code="not-stored"} > 0 unless on (instance) syncagent_alarm{code="disk-full"})
          unless on (instance, code) syncagent_mirror_alarm
          # Generated: urgent on many hosts
          or count by (job, code) (syncagent_alarm{code=~"revocation-lost|certificate-faulty|certificate-names|invalid-data|fork|identity-reused"} > 0)
        for: 2m
        labels: {severity: page}
        annotations: &alarm
          summary: >-
            {{ if $labels.instance }}{{ $labels.instance }} raises {{ $labels.code }}
            {{- else }}{{ $labels.code }} on {{ $value }} host(s){{ end }}
          description: >-
            {{ if $labels.instance }}syncagent status there says since when and what to do.
            {{- else }}syncagent hosts -l names them, and says what to do.{{ end }}
      - alert: SyncagentAlarm
        # Generated: alarms with another alert
        expr: >-
          syncagent_alarm{code!~"isolated|old-version|disk-full|not-stored|disk-hangs|clock-off|trigger-failed|mirror-halted|mirror-incomplete|mirror-gone|mirror-stalled|mirror-failing"} > 0
          unless on (instance, code) syncagent_mirror_alarm
        for: 2m
        labels: {severity: warning}
        annotations: *alarm

      # By a clock that is far ahead, every certificate has expired. Earlier releases have only the second metric.
      - alert: SyncagentCertificateExpires
        expr: >-
          count by (job) ((syncagent_certificate_alarm_seconds or on (instance) syncagent_certificate_seconds) < 86400
            and on (instance) syncagent_alarm{code="certificate-ends"} > 0 unless on (instance) syncagent_alarm{code="clock-off"})
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "a certificate or CRL on {{ $value }} host(s) has expired, or a certificate expires within a day"
          description: "syncagent hosts -l names it, and syncagent history PATH the host that should have renewed it."
      - alert: SyncagentDiverged
        expr: count by (job) (syncagent_alarm{code="diverged"} > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "agents show different content, and nothing explains it"
          description: "syncagent hosts names them. Run syncagent doctor PEER on both."

      # Mirrors: a page for each host if the cause is there, and one for all hosts if a value can be the cause.
      - alert: SyncagentMirrorFailing
        # Generated: urgent for one mirror
        expr: |-
          syncagent_mirror_alarm{code=~"mirror-halted|mirror-gone|mirror-stalled|mirror-failing"} > 0
          # Generated: urgent for many mirrors
          or count by (job, mirror, code) (syncagent_mirror_alarm{code=~"mirror-incomplete"} > 0
            or on (instance, mirror) syncagent_mirror_alarm{code="trigger-failed"} > 0)
        for: 2m
        labels: {severity: page}
        annotations: &mirror
          summary: >-
            {{ if $labels.instance }}mirror {{ $labels.mirror }} on {{ $labels.instance }} raises {{ $labels.code }}
            {{- else }}mirror {{ $labels.mirror }} raises {{ $labels.code }} on {{ $value }} host(s){{ end }}
          description: >-
            {{ if $labels.instance }}syncagent status there shows the error.
            {{- else }}syncagent hosts -l names them, and says what to do.{{ end }}
      - alert: SyncagentMirrorFailing
        # Generated: mirrors with another alert
        expr: syncagent_mirror_alarm{code!~"mirror-halted|mirror-gone|mirror-stalled|mirror-failing"} > 0
        for: 2m
        labels: {severity: warning}
        annotations: *mirror

      # The numbers of peers cover an agent that does not raise the alarm itself.
      - alert: SyncagentIsolated
        expr: >-
          max without (code) (syncagent_alarm{code="isolated"} > 0 or syncagent_peers_connected == 0 and syncagent_peers_known > 0)
          unless on (instance) syncagent_alarm{code=~"no-policy|no-member|paused|refused|invitation|copied"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connected peer"
          description: "It reads, writes and mirrors with what it has, but nothing replicates. syncagent doctor there names addresses that do not answer. If all answer, the network may drop large packets: lower the MTU."
      # Hosts that reach each other, however indirectly, have the same number. A host that is alone has the alert above.
      - alert: SyncagentSplit
        expr: >-
          count by (job, network_id) (count_values by (job, network_id) ("partition",
            syncagent_partition and on (job, instance) syncagent_peers_connected > 0
            unless on (job, instance) syncagent_alarm{code=~"isolated|no-policy|no-member|refused|invitation"})) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the network is split into {{ $value }} parts that do not reach each other"
          description: "A change stays in the part where it was made. The hosts of one part have the same syncagent_partition, and syncagent hosts there shows the others as away. Check firewalls, uplinks and bootstrap hosts."
      - alert: SyncagentBehind
        expr: >-
          max without (peer) (min_over_time(syncagent_peer_lag_blocks[10m])) > 0
          unless on (instance) syncagent_alarm{code=~"sync-stalled|disk-full|disk-hangs|not-stored"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks blocks that a peer has"
          description: "For 20 minutes without catching up. Run syncagent doctor on the host. If its check exchange fails, the network drops large packets: lower the MTU."
      - alert: SyncagentEntriesMissing
        expr: >-
          min_over_time(syncagent_entries_missing[30m]) > 0 and syncagent_entries_missing > 0
          unless on (instance) syncagent_alarm{code=~"sync-stalled|isolated|paused|disk-full|disk-hangs|not-stored"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} waits for entries that nobody sends"
          description: "A host that has them is away, or its policy does not let it serve them. At least two hosts should have read on /."
      # A host that disagrees with most of its peers. They disagree only with that one.
      - alert: SyncagentClockSkew
        expr: >-
          count by (job, instance) (abs(syncagent_peer_clock_skew_seconds) > 10) > count by (job, instance) (syncagent_peer_clock_skew_seconds) / 2
          unless on (instance) syncagent_alarm{code="clock-off"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} differs from those of most peers by more than 10 seconds"
          description: "The later write wins by these clocks. From 5 minutes on an agent refuses writes. Fix the time service."
      - alert: SyncagentGarbage
        expr: increase(syncagent_peer_garbage_total[15m]) > 0 unless on (instance) syncagent_alarm{code="invalid-data"}
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets malformed data from a peer"
          description: "A broken or hostile member, or a version that does not fit. The agent's log names it."
      - alert: SyncagentDiskFilling
        expr: predict_linear(syncagent_store_free_bytes[6h], 24 * 3600) < 0 unless on (instance) syncagent_alarm{code="disk-full"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full within a day"
          description: "Writes stop when store.min_free is reached."
      - alert: SyncagentCommandsLoop
        expr: rate(syncagent_trigger_runs_total[5m]) > 0.5
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has run more than 30 commands a minute for half an hour"
          description: "Commands may feed each other by writing values. syncagent history / shows what was written last, and by whom."
