# Alert rules for Prometheus. Scrape api.http of every agent as job "syncagent". docs/monitoring.md says what to do for each.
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
      - alert: SyncagentIsolated
        expr: syncagent_peers_connected == 0 and syncagent_peers_known > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connected peer"
          description: "It reads, writes and mirrors with what it has, but nothing replicates. syncagent doctor there names addresses that do not answer."
      - alert: SyncagentDiverged
        expr: count(count_values("digest", syncagent_state_digest)) > 1 and max(max_over_time(syncagent_peer_lag_blocks[15m])) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "agents show different content and none is behind"
          description: "Expected where agents have different read rights: leave this rule out there. Otherwise run syncagent doctor PEER on the hosts."
      - alert: SyncagentBehind
        expr: min_over_time(syncagent_peer_lag_blocks[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks blocks that {{ $labels.peer }} has"
          description: "For 20 minutes without catching up. syncagent doctor on the host."
      - alert: SyncagentEntriesMissing
        expr: min_over_time(syncagent_entries_missing[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} waits for entries that nobody sends"
          description: "A host that has them is away, or its policy does not let it serve them. At least two hosts should have read on /."
      - alert: SyncagentAlarm
        expr: syncagent_alarm > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} raises {{ $labels.code }}"
          description: "syncagent status there says since when and what to do."
      - alert: SyncagentMirrorFailing
        expr: syncagent_mirror_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "mirror {{ $labels.mirror }} on {{ $labels.instance }} fails"
          description: "syncagent status there shows the error."
      - alert: SyncagentClockSkew
        expr: max by (instance) (abs(syncagent_peer_clock_skew_seconds)) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the clocks of {{ $labels.instance }} and a peer differ by {{ $value | humanizeDuration }}"
          description: "The later write wins by these clocks. From 5 minutes on an agent refuses writes. Fix the time service."
      - alert: SyncagentGarbage
        expr: increase(syncagent_peer_garbage_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets malformed data from a peer"
          description: "A broken or hostile member, or a version that does not fit. The agent's log names it."
      - alert: SyncagentDiskFilling
        expr: predict_linear(syncagent_store_free_bytes[6h], 24 * 3600) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full within a day"
          description: "Writes stop when store.min_free is reached."
