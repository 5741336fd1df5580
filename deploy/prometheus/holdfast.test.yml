# Time series and the alerts that they must raise: promtool test rules holdfast.test.yml
rule_files:
  - holdfast.rules.yml

evaluation_interval: 15s

tests:
  - name: a Raft cluster loses one voter, then its quorum
    interval: 1m
    input_series:
      - series: holdfast_raft_voters{job="holdfast", instance="n1"}
        values: 3x30
      - series: holdfast_raft_voters_reachable{job="holdfast", instance="n1"}
        values: 3 2x9 1x19
      - series: holdfast_raft_voters{job="holdfast-priority", instance="n1"}
        values: 0x30
      - series: holdfast_raft_voters_reachable{job="holdfast-priority", instance="n1"}
        values: 0x30
      - series: holdfast_raft_fsync_seconds_bucket{job="holdfast", instance="n1", le="0.1"}
        values: 0+50x30
      - series: holdfast_raft_fsync_seconds_bucket{job="holdfast", instance="n1", le="1"}
        values: 0+60x30
      - series: holdfast_raft_fsync_seconds_bucket{job="holdfast", instance="n1", le="+Inf"}
        values: 0+60x30
      - series: holdfast_raft_slow_disk{job="holdfast", instance="n2"}
        values: 1x30
      - series: holdfast_raft_slow_disk{job="holdfast", instance="n3"}
        values: 0x10 1 0x19
    alert_rule_test:
      - {alertname: HoldfastRaftNoQuorum, eval_time: 9m}
      - alertname: HoldfastRaftNoQuorum
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: No node of holdfast reaches a majority of the Raft voters.
      - alertname: HoldfastRaftVoterMissing
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: A Raft voter of holdfast is unreachable.
      - alertname: HoldfastRaftSlowDisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: Writes to the Raft log of n1 are slow.
          - exp_labels: {severity: warning, job: holdfast, instance: n2}
            exp_annotations:
              summary: Writes to the Raft log of n2 are slow.

  - name: the targets disappear from Prometheus, and come back
    interval: 1m
    input_series:
      - series: up{job="holdfast-staging", instance="n1"}
        values: 0x4 stale _x9 1x5
      - series: up{job="postgres", instance="db"}
        values: 1x20
    alert_rule_test:
      - {alertname: HoldfastNoTargets, eval_time: 4m}
      - {alertname: HoldfastNoTargets, eval_time: 9m}
      - alertname: HoldfastNoTargets
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus has no Holdfast target, so no other Holdfast alert can fire.
      - {alertname: HoldfastNoTargets, eval_time: 16m}

  - name: the active fails, and nobody takes over for a while
    interval: 15s
    input_series:
      - series: holdfast_serving{job="holdfast", instance="n1"}
        values: 1x4 stale
      - series: holdfast_serving{job="holdfast", instance="n2"}
        values: 0x15 1x10
      - series: up{job="holdfast", instance="n1"}
        values: 1x4 0x20
      - series: holdfast_peer_up{job="holdfast", instance="n2", peer="n1"}
        values: 1x4 0x20
    alert_rule_test:
      - alertname: HoldfastNoActive
        eval_time: 1m
      - alertname: HoldfastNoActive
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: No node of holdfast is active, so no lock can be taken or released.
      - alertname: HoldfastNoActive
        eval_time: 5m
      - alertname: HoldfastNodeDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: 'n1 does not answer: the cluster has one node less to fall back on.'
      - alertname: HoldfastPeerDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n2, peer: n1}
            exp_annotations:
              summary: n2 cannot reach n1.

  - name: every node is down
    interval: 15s
    input_series:
      - series: holdfast_serving{job="holdfast", instance="n1"}
        values: 1x4 stale
      - series: up{job="holdfast", instance="n1"}
        values: 1x4 0x20
    alert_rule_test:
      - alertname: HoldfastNoActive
        eval_time: 1m
      - alertname: HoldfastNoActive
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: No node of holdfast is active, so no lock can be taken or released.

  - name: two nodes are active
    interval: 15s
    input_series:
      - series: holdfast_serving{job="holdfast", instance="n1"}
        values: 1x20
      - series: holdfast_serving{job="holdfast", instance="n2"}
        values: 0x4 1x16
      - series: holdfast_superseded_total{job="holdfast", instance="n1"}
        values: 0x12 3x8
    alert_rule_test:
      - alertname: HoldfastTwoActives
        eval_time: 1m
      - alertname: HoldfastTwoActives
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations:
              summary: '2 nodes of holdfast are active at a time: a lock may be held twice.'
      - alertname: HoldfastGrantsSuperseded
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: 'n1 has ended grants because two nodes were active: their keys were held twice.'

  - name: a standby that lives falls behind; one that is gone is another alert's
    interval: 15s
    input_series:
      - series: holdfast_role{job="holdfast", instance="n1", role="active"}
        values: 1x20
      - series: holdfast_peer_up{job="holdfast", instance="n1", peer="n2"}
        values: 1x20
      - series: holdfast_peer_up{job="holdfast", instance="n1", peer="n3"}
        values: 0x20
      - series: holdfast_replication_lag_seconds{job="holdfast", instance="n1", peer="n2"}
        values: 0x4 5x16
      - series: holdfast_replication_lag_seconds{job="holdfast", instance="n1", peer="n3"}
        values: 5x20
    alert_rule_test:
      - alertname: HoldfastReplicationLag
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, peer: n2}
            exp_annotations:
              summary: 'n2 is 5s behind the active: what it lacks is lost if the active fails now.'

  - name: clock skew
    interval: 1m
    input_series:
      - series: holdfast_peer_clock_skew_seconds{job="holdfast", instance="n1", peer="n2"}
        values: -5x5
      - series: holdfast_peer_clock_skew_seconds{job="holdfast", instance="n1", peer="n3"}
        values: 0.2x5
    alert_rule_test:
      - alertname: HoldfastClockSkew
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, peer: n2}
            exp_annotations:
              summary: 'The clocks of n1 and n2 differ by 5s.'

  - name: a queue that only grows, locks that expire, a limit
    interval: 1m
    input_series:
      - series: holdfast_role{job="holdfast", instance="n1", role="active"}
        values: 1x60
      - series: holdfast_waiters{job="holdfast", instance="n1"}
        values: 100+200x60
      - series: holdfast_expired_total{job="holdfast", instance="n1"}
        values: 0+30x60
      - series: holdfast_expired_total{job="holdfast", instance="n2"}
        values: 0+30x60
      - series: holdfast_requests_total{job="holdfast", instance="n1", transport="native", op="acquire", status="granted"}
        values: 0+60x60
      - series: holdfast_limit_rejections_total{job="holdfast", instance="n1", limit="waiters"}
        values: 0x28 5x32
      - series: holdfast_limit_rejections_total{job="holdfast", instance="n1", limit="keys"}
        values: 0x60
      - series: holdfast_journal_failures_total{job="holdfast", instance="n1"}
        values: 0x28 1x32
    alert_rule_test:
      - alertname: HoldfastJournalFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: n1 cannot write its journal.
      - alertname: HoldfastJournalFailing
        eval_time: 40m
      - alertname: HoldfastQueueGrows
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: 4500 acquires wait at n1, more than twice as many as 15 minutes ago.
      - alertname: HoldfastLeasesRunOut
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: More than a tenth of the locks of holdfast expire without a release.
      - alertname: HoldfastLimitReached
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1, limit: waiters}
            exp_annotations:
              summary: 'n1 refuses requests or connections: the limit "waiters" is reached.'

  - name: one waiter that is stuck, beside an election that is a day old
    interval: 1m
    input_series:
      - series: holdfast_role{job="holdfast", instance="n1", role="active"}
        values: 1x1470
      - series: holdfast_waiters{job="holdfast", instance="n1"}
        values: 2x1440 3x29
      - series: holdfast_longest_wait_seconds{job="holdfast", instance="n1"}
        values: 0x1440 60+60x29
      - series: holdfast_longest_wait_seconds{job="holdfast", instance="cut-off"}
        values: 0+60x1470
    alert_rule_test:
      - alertname: HoldfastQueueStuck
        eval_time: 24h15m
      - alertname: HoldfastQueueStuck
        eval_time: 24h20m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: An acquire in holdfast has waited for 20m 0s. If it waits on purpose, as in a leader election, add its key to HOLDFAST_LONG_WAIT_PREFIXES.

  - name: a deadlock and a slow audit log
    interval: 1m
    input_series:
      - series: holdfast_suspected_deadlocks{job="holdfast", instance="n1"}
        values: 0x4 1x5
      - series: holdfast_audit_dropped_total{job="holdfast", instance="n1"}
        values: 0x4 9x5
    alert_rule_test:
      - alertname: HoldfastDeadlockSuspected
        eval_time: 5m
      - alertname: HoldfastDeadlockSuspected
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: Lock owners in holdfast are waiting for each other.
      - alertname: HoldfastAuditLinesDropped
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: n1 has dropped audit lines.

  - name: a renewal goes wrong and is fixed, and a chain nears its end
    interval: 1m
    input_series:
      - series: holdfast_certificate_warning{job="holdfast", instance="n1"}
        values: 0x4 1x9 0x70
      - series: holdfast_certificate_warning{job="holdfast", instance="n2"}
        values: 0x80
      - series: holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n1"}
        values: 2592000x80
      - series: holdfast_certificate_expiry_timestamp_seconds{job="holdfast", instance="n2"}
        values: 436200x80
    alert_rule_test:
      - {alertname: HoldfastCertificateWarning, eval_time: 5m}
      - alertname: HoldfastCertificateWarning
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: Peers may refuse the certificate of n1, or its files can't be used.
      - {alertname: HoldfastCertificateWarning, eval_time: 16m}
      - alertname: HoldfastCertificateEnds
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n2}
            exp_annotations:
              summary: The certificate of n2, or a CA in its chain, expires in 5d 0h 0m 0s.

  - name: a journal hangs for half an hour, and counts one failure
    interval: 1m
    input_series:
      - series: holdfast_journal_failures_total{job="holdfast", instance="n1"}
        values: 0x4 1x55
      - series: holdfast_journal_failing{job="holdfast", instance="n1"}
        values: 0x4 1x29 0x25
    alert_rule_test:
      - alertname: HoldfastJournalFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast, instance: n1}
            exp_annotations:
              summary: n1 cannot write its journal.
      - {alertname: HoldfastJournalFailing, eval_time: 36m}

  - name: one journal's disk stays slow, and another stalls once
    interval: 1m
    input_series:
      - series: holdfast_journal_slow_disk{job="holdfast", instance="n1"}
        values: 1x30
      - series: holdfast_journal_slow_disk{job="holdfast", instance="n2"}
        values: 0x10 1 0x19
    alert_rule_test:
      - alertname: HoldfastJournalSlowDisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: The disk of n1 is slow to write its journal.

  - name: a reload fails, and a later one succeeds
    interval: 1m
    input_series:
      - series: holdfast_reload_failed{job="holdfast", instance="n1"}
        values: 0 1x4 0x4
    alert_rule_test:
      - {alertname: HoldfastReloadFailed, eval_time: 1m}
      - alertname: HoldfastReloadFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: A reload has failed on n1. A revoked auth token may still work, and the node would not start again.
      - {alertname: HoldfastReloadFailed, eval_time: 7m}

  - name: changed credentials wait for a restart
    interval: 1m
    input_series:
      - series: holdfast_restart_needed{job="holdfast", instance="n1"}
        values: 0 1x4 0x4
    alert_rule_test:
      - {alertname: HoldfastRestartNeeded, eval_time: 1m}
      - alertname: HoldfastRestartNeeded
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n1}
            exp_annotations:
              summary: Changed credentials wait for a restart of n1. A revoked auth token may still work.
      - {alertname: HoldfastRestartNeeded, eval_time: 7m}

  - name: a rotation of auth tokens, and later one that is left unfinished
    interval: 1m
    input_series:
      - series: holdfast_auth_differs{job="holdfast", instance="n1"}
        values: 1x9 0x9 1x40
    alert_rule_test:
      - {alertname: HoldfastAuthDiffers, eval_time: 9m}
      - alertname: HoldfastAuthDiffers
        eval_time: 55m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast}
            exp_annotations:
              summary: The nodes of holdfast disagree about who may connect. "holdfast status" names them.

  - name: the active node drains, beside a standby that is out of sync
    interval: 1m
    input_series:
      - {series: 'holdfast_role{job="holdfast", instance="n1", role="active"}', values: 1 0x9}
      - {series: 'holdfast_role{job="holdfast", instance="n1", role="stopping"}', values: 0 1x9}
      - {series: 'holdfast_serving{job="holdfast", instance="n1"}', values: 1x10}
      - {series: 'holdfast_ready{job="holdfast", instance="n1"}', values: 1 0x9}
      - {series: 'holdfast_ready{job="holdfast", instance="n2"}', values: 0x10}
    alert_rule_test:
      - {alertname: HoldfastTwoActives, eval_time: 45s}
      - {alertname: HoldfastNoActive, eval_time: 5m}
      - alertname: HoldfastNodeNotReady
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, instance: n2}
            exp_annotations:
              summary: 'n2 is not ready: it is out of sync, or other nodes refuse it.'
