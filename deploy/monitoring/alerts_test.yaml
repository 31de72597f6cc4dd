# Tests of alerts.yaml: `promtool test rules deploy/monitoring/alerts_test.yaml`.
#
# Each test starts at time 0, the Unix epoch. `_` is a failed scrape. `ALERTS` contains every firing alert.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  # Each replica is down for 90 s, starting with r1. Leadership moves to r2, r3 and back to r1.
  - name: a rolling upgrade raises no alert
    interval: 15s
    input_series:
      - {series: 'navarch_leader{job="navarch",instance="r1"}', values: '1x20 stale _x5 0x26 1x200'}
      - {series: 'navarch_leader{job="navarch",instance="r2"}', values: '0x20 1x13 stale _x5 0x220'}
      - {series: 'navarch_leader{job="navarch",instance="r3"}', values: '0x34 1x12 stale _x5 0x207'}
      - {series: 'navarch_session{job="navarch",instance="r1"}', values: '2x20 stale _x5 900x7 1800x17 2700x201'}
      - {series: 'navarch_session{job="navarch",instance="r2"}', values: '2x20 900x13 stale _x5 1800x12 2700x207'}
      - {series: 'navarch_session{job="navarch",instance="r3"}', values: '2x20 900x13 1800x12 stale _x5 2700x207'}
      - {series: 'navarch_raft_term{job="navarch",instance="r1"}', values: '1x20 stale _x5 4x227'}
      - {series: 'navarch_raft_term{job="navarch",instance="r2"}', values: '1x34 stale _x5 4x220'}
      - {series: 'navarch_raft_term{job="navarch",instance="r3"}', values: '1x47 stale _x5 4x207'}
      - {series: 'navarch_raft_replicas{job="navarch",instance="r1"}', values: '3x20 stale _x5 3x227'}
      - {series: 'navarch_raft_replicas{job="navarch",instance="r2"}', values: '3x34 stale _x5 3x220'}
      - {series: 'navarch_raft_replicas{job="navarch",instance="r3"}', values: '3x47 stale _x5 3x207'}
      - {series: 'navarch_breaker_open{job="navarch",instance="r1",scope="fleet",name=""}', values: '0x20 stale _x5 0x227'}
      - {series: 'navarch_pool_target{job="navarch",instance="r1",pool="training"}', values: '8x20 stale _x5 8x227'}
      - {series: 'navarch_pool_size{job="navarch",instance="r1",pool="training"}', values: '8x20 stale _x5 7x8 8x219'}
      - {series: 'navarch_controller_failed_steps{job="navarch",instance="r1",controller="operations"}', values: '0x20 stale _x5 1x8 0x219'}
      - {series: 'navarch_health_policy_usable{job="navarch",instance="r1"}', values: '1x20 stale _x5 1x227'}
      - {series: 'navarch_log_sync_seconds{job="navarch",instance="r1"}', values: '0+0.1x20 stale _x5 0+0.1x227'}
      - {series: 'navarch_log_syncs_total{job="navarch",instance="r1"}', values: '0+50x20 stale _x5 0+50x227'}
      - {series: 'navarch_disk_free_bytes{job="navarch",instance="r1"}', values: '50x20 stale _x5 50x227'}
      - {series: 'navarch_disk_size_bytes{job="navarch",instance="r1"}', values: '100x20 stale _x5 100x227'}
      - {series: 'navarch_certificate_expiry_timestamp_seconds{job="navarch",instance="r1",port="api"}', values: '8e6x20 stale _x5 8e6x227'}
      - {series: 'navarch_last_backup_timestamp_seconds{job="navarch",instance="r1"}', values: '0x20 stale _x5 0x227'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="rack",result="ok"}', values: '0+5x20 stale _x5 0+5x227'}
    promql_expr_test:
      # Verify the test data: three leader changes, and never fewer than two replicas.
      - {expr: 'changes(max(navarch_session)[1h:15s])', eval_time: 1h, exp_samples: [{labels: '{}', value: 3}]}
      - {expr: 'min_over_time(count(navarch_raft_term)[1h:15s])', eval_time: 1h, exp_samples: [{labels: '{}', value: 2}]}
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  # The group has no leader for one minute.
  - name: a change of leader raises no alert
    interval: 15s
    input_series:
      - {series: 'navarch_leader{job="navarch",instance="r1"}', values: '1x20 0x100'}
      - {series: 'navarch_leader{job="navarch",instance="r2"}', values: '0x24 1x96'}
      - {series: 'navarch_session{job="navarch",instance="r1"}', values: '2x24 90x96'}
    promql_expr_test:
      - {expr: 'sum(navarch_leader)', eval_time: 5m30s, exp_samples: [{labels: '{}', value: 0}]}
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: []}

  # A group that is completely down exports no series. A second, healthy group must not mask the alert.
  - name: all replicas are gone
    interval: 1m
    input_series:
      - {series: 'navarch_leader{job="navarch",instance="r1"}', values: '1x10 stale'}
      - {series: 'navarch_leader{job="navarch",instance="r2"}', values: '0x10 stale'}
      - {series: 'navarch_raft_term{job="navarch",instance="r1"}', values: '1x10 stale'}
      - {series: 'navarch_raft_replicas{job="navarch",instance="r1"}', values: '2x10 stale'}
      - {series: 'navarch_leader{job="staging",instance="s1"}', values: '1x100'}
    alert_rule_test:
      - {alertname: NoLeader, eval_time: 15m, exp_alerts: []}
      - alertname: NoLeader
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: critical, job: navarch}
            exp_annotations: &no_leader
              summary: The group has no leader, so writes, launches and replacements are blocked
              runbook_url: docs/runbook.md#the-majority-is-lost
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{alertname="NoLeader"}', value: 1}]

  - name: two of three replicas are gone, and the last one cannot lead
    interval: 1m
    input_series:
      - {series: 'navarch_leader{job="navarch",instance="r1"}', values: '1x10 stale'}
      - {series: 'navarch_leader{job="navarch",instance="r2"}', values: '0x100'}
    alert_rule_test:
      - alertname: NoLeader
        eval_time: 17m
        exp_alerts: [{exp_labels: {severity: critical, job: navarch}, exp_annotations: *no_leader}]

  - name: nothing was ever scraped
    interval: 1m
    input_series: []
    alert_rule_test:
      - alertname: NoLeader
        eval_time: 6m
        exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: *no_leader}]

  # The breaker stays open for 10 minutes after the nodes have returned. An election follows at once.
  - name: many nodes fail and return
    interval: 1m
    input_series:
      - {series: 'navarch_breaker_open{job="navarch",instance="r1",scope="pool",name="training"}', values: '0x4 1x19'}
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="breaker",pool="",severity="critical"}', values: '0x15 stale'}
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="breaker",pool="training",severity="critical"}', values: '_x10 1x4 stale'}
    alert_rule_test:
      - alertname: ManyNodesFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: navarch, kind: breaker, pool: training}
            exp_annotations:
              summary: Many nodes are failing in pool training, so repairs are suspended; run `navarch status`
              runbook_url: docs/runbook.md#many-nodes-fail
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname!="NoLeader"}[30m]))
        eval_time: 25m
        exp_samples: [{labels: '{}', value: 5}]

  # The shortage of `other` is not acknowledged, nor is one of the two failing controllers.
  - name: an acknowledgment silences the rules that read other metrics
    interval: 1m
    input_series:
      - {series: 'navarch_leader{job="navarch",instance="r1"}', values: '1x100'}
      - {series: 'navarch_pool_target{job="navarch",instance="r1",pool="known"}', values: '8x100'}
      - {series: 'navarch_pool_size{job="navarch",instance="r1",pool="known"}', values: '6x100'}
      - {series: 'navarch_pool_target{job="navarch",instance="r1",pool="other"}', values: '8x100'}
      - {series: 'navarch_pool_size{job="navarch",instance="r1",pool="other"}', values: '6x100'}
      - {series: 'navarch_certificate_expiry_timestamp_seconds{job="navarch",instance="r1",port="api"}', values: '86400x100'}
      - {series: 'navarch_last_backup_timestamp_seconds{job="navarch",instance="r1"}', values: '-259200x100'}
      - {series: 'navarch_controller_failed_steps{job="navarch",instance="r1",controller="terminator"}', values: '2x100'}
      - {series: 'navarch_problems{job="navarch",instance="r1",kind="pool-short",pool="known",alert="acknowledged"}', values: '_x70 1x30'}
      - {series: 'navarch_problems{job="navarch",instance="r1",kind="certificate-urgent",pool="",alert="acknowledged"}', values: '_x70 1x30'}
      - {series: 'navarch_problems{job="navarch",instance="r1",kind="backup",pool="",alert="acknowledged"}', values: '_x70 1x30'}
      - {series: 'navarch_problems{job="navarch",instance="r1",kind="backup",pool="",alert="firing"}', values: '1x69 0x30'}
      - {series: 'navarch_problems{job="navarch",instance="r1",kind="controller",pool="",alert="acknowledged"}', values: '_x70 1x30'}
      - {series: 'navarch_problems{job="navarch",instance="r1",kind="controller",pool="",alert="firing"}', values: '2x69 1x30'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 69m, exp_samples: [{labels: '{}', value: 6}]}
      - expr: count by (alertname, pool) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="PoolShort",pool="other"}', value: 1}, {labels: '{alertname="ControllerFails"}', value: 1}]

  # The certificates expire in 90 days, 13 days and 1 day.
  - name: certificates are about to expire
    interval: 1m
    input_series:
      - {series: 'navarch_certificate_expiry_timestamp_seconds{job="good",instance="r1",port="api"}', values: '7776000x100'}
      - {series: 'navarch_certificate_expiry_timestamp_seconds{job="navarch",instance="r1",port="api"}', values: '1123200x100'}
      - {series: 'navarch_certificate_expiry_timestamp_seconds{job="navarch",instance="r2",port="api"}', values: '7776000x100'}
      - {series: 'navarch_certificate_expiry_timestamp_seconds{job="navarch",instance="r1",port="peer"}', values: '86400x100'}
    alert_rule_test:
      - {alertname: CertificateEndsNow, eval_time: 9m, exp_alerts: []}
      - {alertname: CertificateEnds, eval_time: 59m, exp_alerts: []}
      - alertname: CertificateEndsNow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, job: navarch, port: peer}
            exp_annotations:
              summary: A certificate of the peer port expires in less than 2 days
              runbook_url: docs/runbook.md#change-the-certificates
      - alertname: CertificateEnds
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, port: api}
            exp_annotations:
              summary: A certificate of the api port expires in less than 14 days
              runbook_url: docs/runbook.md#change-the-certificates
          - exp_labels: {severity: warning, job: navarch, port: peer}
            exp_annotations:
              summary: A certificate of the peer port expires in less than 14 days
              runbook_url: docs/runbook.md#change-the-certificates

  # The last backup of `old` is three days old. `never` has no backup, which raises the alert after two days.
  - name: there is no backup
    interval: 5m
    input_series:
      - {series: 'navarch_raft_term{job="good",instance="r1"}', values: '1x800'}
      - {series: 'navarch_last_backup_timestamp_seconds{job="good",instance="r1"}', values: '0+300x800'}
      - {series: 'navarch_raft_term{job="old",instance="r1"}', values: '1x800'}
      - {series: 'navarch_last_backup_timestamp_seconds{job="old",instance="r1"}', values: '-259200x800'}
      - {series: 'navarch_raft_term{job="never",instance="r1"}', values: '1x800'}
    alert_rule_test:
      - {alertname: NoBackup, eval_time: 55m, exp_alerts: []}
      - alertname: NoBackup
        eval_time: 65m
        exp_alerts: [{exp_labels: {severity: warning, job: old}, exp_annotations: &no_backup {
          summary: 'The last good backup is older than 2 days, or there is none', runbook_url: docs/runbook.md#back-up}}]
      - alertname: NoBackup
        eval_time: 50h
        exp_alerts:
          - {exp_labels: {severity: warning, job: old}, exp_annotations: *no_backup}
          - {exp_labels: {severity: warning, job: never}, exp_annotations: *no_backup}

  # One machine of `steady` is replaced, which takes 20 minutes.
  - name: a pool cannot grow
    interval: 1m
    input_series:
      - {series: 'navarch_pool_target{job="navarch",instance="r1",pool="training"}', values: '8x100'}
      - {series: 'navarch_pool_size{job="navarch",instance="r1",pool="training"}', values: '6x100'}
      - {series: 'navarch_pool_target{job="navarch",instance="r1",pool="steady"}', values: '8x100'}
      - {series: 'navarch_pool_size{job="navarch",instance="r1",pool="steady"}', values: '8x10 7x20 8x70'}
    alert_rule_test:
      - {alertname: PoolShort, eval_time: 29m, exp_alerts: []}
      - alertname: PoolShort
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, pool: training}
            exp_annotations:
              summary: Pool training has fewer machines than its target of 8
              runbook_url: docs/runbook.md#a-pool-cannot-grow

  # `full` rejects a launch every 30 minutes. `once` rejected one call. `busy` has no capacity, which raises no alert.
  - name: a provider rejects calls
    interval: 1m
    input_series:
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="rack",result="unauthorized"}', values: '0+1x200'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="full",result="quota"}', values: '0x5 1x1 2x2 3x4 4x8 5x16 6x30 7x30 8x30 9x30'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="once",result="unauthorized"}', values: '0x20 1x180'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="once",result="quota"}', values: '0x20 1x180'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="busy",result="capacity"}', values: '0+1x200'}
    alert_rule_test:
      - {alertname: ProviderRefuses, eval_time: 14m, exp_alerts: []}
      - &refused
        alertname: ProviderRefuses
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, provider: rack, result: unauthorized}
            exp_annotations:
              summary: Provider rack is rejecting calls (unauthorized)
              runbook_url: docs/runbook.md#a-provider-refuses
          - exp_labels: {severity: warning, job: navarch, provider: full, result: quota}
            exp_annotations:
              summary: Provider full is rejecting calls (quota)
              runbook_url: docs/runbook.md#a-provider-refuses
      - {<<: *refused, eval_time: 150m}

  # `down` fails every call from minute 10 to minute 60. `flaky` fails half of its calls.
  - name: a provider is unavailable
    interval: 1m
    input_series:
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="down",result="ok"}', values: '0+1x10 10x49 11+1x20'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="down",result="ambiguous"}', values: '_x11 1+1x49 50x20'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="flaky",result="ok"}', values: '0+1x80'}
      - {series: 'navarch_provider_calls_total{job="navarch",instance="r1",provider="flaky",result="unreachable"}', values: '0+1x80'}
    alert_rule_test:
      - {alertname: ProviderUnavailable, eval_time: 25m, exp_alerts: []}
      - alertname: ProviderUnavailable
        eval_time: 32m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, provider: down}
            exp_annotations:
              summary: Provider down gives no usable response
              runbook_url: docs/runbook.md#a-provider-refuses
      - {alertname: ProviderUnavailable, eval_time: 63m, exp_alerts: []}

  - name: a replica is missing
    interval: 1m
    input_series:
      - {series: 'navarch_raft_term{job="navarch",instance="r1"}', values: '1x100'}
      - {series: 'navarch_raft_term{job="navarch",instance="r2"}', values: '1x100'}
      - {series: 'navarch_raft_term{job="navarch",instance="r3"}', values: '1x10 stale'}
      - {series: 'navarch_raft_replicas{job="navarch",instance="r1"}', values: '3x100'}
      - {series: 'navarch_raft_voters{job="navarch",instance="r1"}', values: '3x100'}
      - {series: 'navarch_raft_live_voters{job="navarch",instance="r1"}', values: '3x10 2x89'}
    alert_rule_test:
      - {alertname: VoterNotLive, eval_time: 40m, exp_alerts: []}
      - {alertname: ReplicaMissing, eval_time: 25m, exp_alerts: []}
      - alertname: ReplicaMissing
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch}
            exp_annotations:
              summary: Only 2 of the group's replicas can be scraped
              runbook_url: docs/runbook.md#the-leader-is-lost

  - name: a voter can be scraped but is cut off from the leader
    interval: 1m
    input_series:
      - {series: 'navarch_raft_term{job="navarch",instance="r1"}', values: '1x100'}
      - {series: 'navarch_raft_term{job="navarch",instance="r2"}', values: '1x100'}
      - {series: 'navarch_raft_term{job="navarch",instance="r3"}', values: '1x100'}
      - {series: 'navarch_raft_replicas{job="navarch",instance="r1"}', values: '3x100'}
      - {series: 'navarch_raft_voters{job="navarch",instance="r1"}', values: '3x100'}
      - {series: 'navarch_raft_live_voters{job="navarch",instance="r1"}', values: '3x10 2x89'}
    alert_rule_test:
      - {alertname: VoterNotLive, eval_time: 25m, exp_alerts: []}
      - alertname: VoterNotLive
        eval_time: 27m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch}
            exp_annotations:
              summary: "Voters that are unreachable, unhealthy or far behind: 1"
              runbook_url: docs/pages.md#redundancy

  - name: the state of a replica differs
    interval: 1m
    input_series:
      - {series: 'navarch_raft_state_mismatch{job="navarch",instance="r1"}', values: '0x20'}
      - {series: 'navarch_raft_state_mismatch{job="navarch",instance="r2"}', values: '0x10 1x9'}
    alert_rule_test:
      - {alertname: StateMismatch, eval_time: 10m, exp_alerts: []}
      - alertname: StateMismatch
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, job: navarch, instance: r2}
            exp_annotations:
              summary: The state of r2 differs from that of other replicas
              runbook_url: docs/runbook.md#the-replicas-disagree

  # r1 is fine. r2 is nearly full, and takes 80 ms for a write.
  - name: a disk fills, and is slow
    interval: 1m
    input_series:
      - {series: 'navarch_disk_free_bytes{job="navarch",instance="r1"}', values: '20x100'}
      - {series: 'navarch_disk_size_bytes{job="navarch",instance="r1"}', values: '100x100'}
      - {series: 'navarch_disk_free_bytes{job="navarch",instance="r2"}', values: '10x100'}
      - {series: 'navarch_disk_size_bytes{job="navarch",instance="r2"}', values: '100x100'}
      - {series: 'navarch_log_sync_seconds{job="navarch",instance="r1"}', values: '0+4x100'}
      - {series: 'navarch_log_syncs_total{job="navarch",instance="r1"}', values: '0+100x100'}
      - {series: 'navarch_log_sync_seconds{job="navarch",instance="r2"}', values: '0+8x100'}
      - {series: 'navarch_log_syncs_total{job="navarch",instance="r2"}', values: '0+100x100'}
    alert_rule_test:
      - {alertname: DiskFills, eval_time: 14m, exp_alerts: []}
      - {alertname: DiskSlow, eval_time: 14m, exp_alerts: []}
      - alertname: DiskFills
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, instance: r2}
            exp_annotations:
              summary: The disk of r2 has 10% free space
              runbook_url: docs/runbook.md#a-disk-is-full
      - alertname: DiskSlow
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, instance: r2}
            exp_annotations:
              summary: The disk of r2 takes 80ms for a write
              runbook_url: docs/runbook.md#a-disk-is-slow

  - name: the leader changes every two minutes
    interval: 1m
    input_series:
      - {series: 'navarch_session{job="navarch",instance="r1"}', values: '2x20 3x2 4x2 5x2 6x2 7x2 8x2 9x2 9x100'}
    alert_rule_test:
      - {alertname: ManyLeaders, eval_time: 28m, exp_alerts: []}
      - alertname: ManyLeaders
        eval_time: 34m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch}
            exp_annotations:
              summary: The leader changed 5 times in 15 minutes
              runbook_url: docs/runbook.md#a-disk-is-slow
      - {alertname: ManyLeaders, eval_time: 70m, exp_alerts: []}

  # `operations` fails only briefly, as during a provider outage.
  - name: a controller fails
    interval: 1m
    input_series:
      - {series: 'navarch_controller_failed_steps{job="navarch",instance="r1",controller="terminator"}', values: '2x100'}
      - {series: 'navarch_controller_failed_steps{job="navarch",instance="r1",controller="operations"}', values: '1x20 0x80'}
    alert_rule_test:
      - {alertname: ControllerFails, eval_time: 29m, exp_alerts: []}
      - alertname: ControllerFails
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, controller: terminator}
            exp_annotations:
              summary: Controller terminator has been failing for 30 minutes
              runbook_url: docs/runbook.md#a-controller-fails

  - name: a replica cannot load the health policy
    interval: 1m
    input_series:
      - {series: 'navarch_health_policy_usable{job="navarch",instance="r1"}', values: '1x100'}
      - {series: 'navarch_health_policy_usable{job="navarch",instance="r2"}', values: '0x100'}
      - {series: 'navarch_health_policy_usable{job="good",instance="r1"}', values: '1x100'}
    alert_rule_test:
      - {alertname: PolicyUnusable, eval_time: 9m, exp_alerts: []}
      - alertname: PolicyUnusable
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch}
            exp_annotations:
              summary: A replica cannot load the health policy, so only the built-in rules apply
              runbook_url: docs/health-policy.md#shadow-rules-and-failing-rules

  # r2 takes over from r1 after a gap, and later stops for good. Each kind raises one alert, with the leader's severity.
  - name: the leader raises alerts
    interval: 1m
    input_series:
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="no-repair",pool="a",severity="warning"}', values: '1x9 stale'}
      - {series: 'navarch_alerts{job="navarch",instance="r2",kind="no-repair",pool="a",severity="warning"}', values: '_x12 1x8 stale'}
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="scheduler",pool="",severity="critical"}', values: '1x9 stale'}
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="node-held",pool="a",severity="warning"}', values: '1x9 stale'}
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="operation-blocked",pool="a",severity="warning"}', values: '3x9 stale'}
      - {series: 'navarch_alerts{job="navarch",instance="r1",kind="rollout",pool="",severity="warning"}', values: '0x9 stale'}
    alert_rule_test:
      - alertname: NeedsOperator
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, kind: no-repair, pool: a}
            exp_annotations:
              summary: Problems of kind no-repair in pool a; run `navarch status`
              runbook_url: docs/monitoring.md#problems
          - exp_labels: {severity: critical, job: navarch, kind: scheduler}
            exp_annotations:
              summary: Problems of kind scheduler; run `navarch status`
              runbook_url: docs/monitoring.md#problems
      - alertname: NodeHeld
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, kind: node-held, pool: a}
            exp_annotations:
              summary: Checks hold nodes in pool a, and Navarch does not repair them; run `navarch status`
              runbook_url: docs/checks.md#actions
      - alertname: OperationBlocked
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, kind: operation-blocked, pool: a}
            exp_annotations:
              summary: Operations are blocked in pool a; run `navarch status`
              runbook_url: docs/monitoring.md#a-blocked-operation
      - {alertname: NodeHeld, eval_time: 12m, exp_alerts: []}
      - {alertname: NeedsOperator, eval_time: 25m, exp_alerts: []}

  # r2 refuses connections only briefly, as when a fleet reconnects.
  - name: connections are refused
    interval: 1m
    input_series:
      - {series: 'navarch_connections_refused_total{job="navarch",instance="r1"}', values: '0+5x20'}
      - {series: 'navarch_connections_refused_total{job="navarch",instance="r2"}', values: '0 900x20'}
      - {series: 'navarch_registrations_deferred_total{job="navarch",instance="r3"}', values: '0+5x20'}
    alert_rule_test:
      - {alertname: ConnectionsRefused, eval_time: 9m, exp_alerts: []}
      - alertname: ConnectionsRefused
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: navarch, instance: r1}
            exp_annotations:
              summary: Replica r1 keeps refusing connections or registrations
              runbook_url: docs/deploy.md#size-the-replicas
          - exp_labels: {severity: warning, job: navarch, instance: r3}
            exp_annotations:
              summary: Replica r3 keeps refusing connections or registrations
              runbook_url: docs/deploy.md#size-the-replicas
