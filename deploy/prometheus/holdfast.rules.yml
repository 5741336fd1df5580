# Alerts for Holdfast. docs/running/monitoring.md says for each what to do. One job is one cluster, and its name begins with
# "holdfast". Where a bound depends on what you lock, it is a guess: change it.
groups:
  - name: holdfast-service
    rules:
      # Where no node answers to Prometheus at all there is no role to count either.
      - alert: HoldfastNoActive
        expr: (sum by (job) (holdfast_serving) or 0 * sum by (job) (up{job=~"holdfast.*"})) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: No node of {{ $labels.job }} is active, so no lock can be taken or released.

      - alert: HoldfastTwoActives
        expr: sum by (job) (holdfast_serving) > 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} nodes of {{ $labels.job }} are active at a time: a lock may be held twice.'

      - alert: HoldfastRaftNoQuorum
        expr: max by (job) (holdfast_raft_voters_reachable / (holdfast_raft_voters > 0)) <= 0.5
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: No node of {{ $labels.job }} reaches a majority of the Raft voters.

      - alert: HoldfastRaftVoterMissing
        expr: min by (job) (holdfast_raft_voters - holdfast_raft_voters_reachable) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A Raft voter of {{ $labels.job }} is unreachable.

      # The gauge also shows a write that never completes, which the histogram cannot.
      - alert: HoldfastRaftSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(holdfast_raft_fsync_seconds_bucket[5m])) > 0.1
          or avg_over_time(holdfast_raft_slow_disk[5m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Writes to the Raft log of {{ $labels.instance }} are slow.

      # Without a target there is no "up" either, so every other rule is silent.
      - alert: HoldfastNoTargets
        expr: absent(up{job=~"holdfast.*"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no Holdfast target, so no other Holdfast alert can fire.

      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} does not answer: the cluster has one node less to fall back on.'

      - alert: HoldfastNodeNotReady
        expr: holdfast_ready == 0 unless ignoring (role) holdfast_role{role="stopping"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is not ready: it is out of sync, or other nodes refuse it.'

      - alert: HoldfastActiveChangesOften
        expr: sum by (job) (changes(holdfast_role{role="active"}[30m])) > 6
        labels:
          severity: warning
        annotations:
          summary: The active of {{ $labels.job }} has changed several times in half an hour.

      - alert: HoldfastCertificateEnds
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The certificate of {{ $labels.instance }}, or a CA in its chain, expires in {{ $value | humanizeDuration }}.

      - alert: HoldfastCertificateWarning
        expr: holdfast_certificate_warning == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Peers may refuse the certificate of {{ $labels.instance }}, or its files can't be used.

      - alert: HoldfastReloadFailed
        expr: holdfast_reload_failed == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A reload has failed on {{ $labels.instance }}. A revoked auth token may still work, and the node would not start again.

      - alert: HoldfastRestartNeeded
        expr: holdfast_restart_needed == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Changed credentials wait for a restart of {{ $labels.instance }}. A revoked auth token may still work.

      # Every rotation of auth tokens passes through this state.
      - alert: HoldfastAuthDiffers
        expr: max by (job) (holdfast_auth_differs) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The nodes of {{ $labels.job }} disagree about who may connect. "holdfast status" names them.

  - name: holdfast-replication
    rules:
      - alert: HoldfastPeerDown
        expr: holdfast_peer_up == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot reach {{ $labels.peer }}.'

      - alert: HoldfastClockSkew
        expr: abs(holdfast_peer_clock_skew_seconds) > 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The clocks of {{ $labels.instance }} and {{ $labels.peer }} differ by {{ $value | humanizeDuration }}.'

      - alert: HoldfastReplicationLag
        expr: |
          holdfast_replication_lag_seconds > 1
            and on (job, instance, peer) holdfast_peer_up == 1
            and on (job, instance) holdfast_role{role="active"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.peer }} is {{ $value | humanizeDuration }} behind the active: what it lacks is lost if the active fails now.'

      - alert: HoldfastGrantsSuperseded
        expr: increase(holdfast_superseded_total[15m]) > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has ended grants because two nodes were active: their keys were held twice.'

      - alert: HoldfastReplicationMisfits
        expr: increase(holdfast_replication_misfits_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} got events that do not fit its state.'

      - alert: HoldfastTokensAhead
        expr: holdfast_token_ahead_seconds > 2
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The fencing tokens of {{ $labels.instance }} are {{ $value | humanizeDuration }} ahead of its clock.

  - name: holdfast-locks
    rules:
      - alert: HoldfastQueueGrows
        expr: |
          holdfast_waiters > 1000
            and holdfast_waiters > 2 * (holdfast_waiters offset 15m)
            and on (job, instance) holdfast_role{role="active"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} acquires wait at {{ $labels.instance }}, more than twice as many as 15 minutes ago.'

      - alert: HoldfastQueueStuck
        expr: max by (job) (holdfast_longest_wait_seconds and on (job, instance) holdfast_role{role="active"} == 1) > 900
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: An acquire in {{ $labels.job }} has waited for {{ $value | humanizeDuration }}. If it waits on purpose, as in a leader election, add its key to HOLDFAST_LONG_WAIT_PREFIXES.

      - alert: HoldfastLongWaits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(holdfast_acquire_wait_seconds_bucket{result="granted"}[5m]))) > 60
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One in a hundred locks of {{ $labels.job }} is granted only after {{ $value | humanizeDuration }}.

      - alert: HoldfastLeasesRunOut
        expr: |
          max by (job) (rate(holdfast_expired_total[10m]))
            > 0.1 * sum by (job) (rate(holdfast_requests_total{op="acquire", status="granted"}[10m])) + 0.02
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: More than a tenth of the locks of {{ $labels.job }} expire without a release.

      - alert: HoldfastLimitReached
        expr: increase(holdfast_limit_rejections_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} refuses requests or connections: the limit "{{ $labels.limit }}" is reached.'

      # The counter also shows a failed compaction, and a failure between two scrapes.
      - alert: HoldfastJournalFailing
        expr: holdfast_journal_failing == 1 or increase(holdfast_journal_failures_total[5m]) > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} cannot write its journal.'

      - alert: HoldfastJournalSlowDisk
        expr: avg_over_time(holdfast_journal_slow_disk[5m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow to write its journal.'

      - alert: HoldfastDeadlockSuspected
        expr: max by (job) (holdfast_suspected_deadlocks) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Lock owners in {{ $labels.job }} are waiting for each other.'

      - alert: HoldfastAuditLinesDropped
        expr: increase(holdfast_audit_dropped_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has dropped audit lines.'

      - alert: HoldfastSlowRequests
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(holdfast_request_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} needs {{ $value | humanizeDuration }} per request at p99.'

      - alert: HoldfastSlowClients
        expr: increase(holdfast_slow_consumers_total[15m]) > 5
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has disconnected clients that do not read their responses.'

      - alert: HoldfastAuthFailures
        expr: rate(holdfast_auth_failures_total[5m]) > 0.2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} keeps refusing auth tokens.'
