# Prometheus alerting rules for Navarch. docs/monitoring.md explains how to load them.
#
#   severity: critical   page the on-call operator
#   severity: warning    can wait until working hours
#
# A single unhealthy node raises no alert, because Navarch replaces it. Scrape each group of replicas under a separate
# `job`. `runbook_url` is relative to the root of the repository.
groups:
  - name: navarch
    rules:
      # The alerts that the leader has raised. It applies the delays, the severities and the acknowledgments. No replica
      # exports the series during an election, so the last result stays for up to 3 minutes.
      - record: navarch:alerts:firing
        expr: >-
          max by (job, severity, kind, pool) (navarch_alerts) > 0
          or navarch:alerts:firing and on (job) last_over_time(navarch_alerts[3m]) unless on (job) navarch_alerts

      # The kinds of which a pool or the group has only acknowledged problems. They silence the rules that read other metrics.
      - record: navarch:problems:acknowledged
        expr: >-
          max by (job, kind, pool) (navarch_problems{alert="acknowledged"}) > 0
          unless max by (job, kind, pool) (navarch_problems{alert!="acknowledged"}) > 0

      - alert: NoLeader
        # The query covers the last day, because a group whose replicas are all down exports no series.
        expr: >-
          count by (job) (last_over_time(navarch_leader[1d])) unless sum by (job) (navarch_leader) > 0
          or absent(last_over_time(navarch_leader[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The group has no leader, so writes, launches and replacements are blocked
          runbook_url: docs/runbook.md#the-majority-is-lost

      - alert: ManyNodesFail
        expr: navarch:alerts:firing{kind="breaker"}
        annotations:
          summary: Many nodes are failing{{ with $labels.pool }} in pool {{ . }}{{ end }}, so repairs are suspended; run `navarch status`
          runbook_url: docs/runbook.md#many-nodes-fail

      - alert: CertificateEndsNow
        expr: >-
          min by (job, port) (navarch_certificate_expiry_timestamp_seconds) - time() < 2 * 86400
          unless on (job) navarch:problems:acknowledged{kind="certificate-urgent"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: A certificate of the {{ $labels.port }} port expires in less than 2 days
          runbook_url: docs/runbook.md#change-the-certificates

      - alert: CertificateEnds
        expr: >-
          min by (job, port) (navarch_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
          unless on (job) navarch:problems:acknowledged{kind=~"certificate.*"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A certificate of the {{ $labels.port }} port expires in less than 14 days
          runbook_url: docs/runbook.md#change-the-certificates

      - alert: NoBackup
        # The second clause matches a group that has existed for two days without any backup.
        expr: >-
          (time() - max by (job) (navarch_last_backup_timestamp_seconds) > 2 * 86400
          or count by (job) (navarch_raft_term) and count by (job) (navarch_raft_term offset 2d)
          unless max by (job) (navarch_last_backup_timestamp_seconds))
          unless on (job) navarch:problems:acknowledged{kind="backup"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The last good backup is older than 2 days, or there is none
          runbook_url: docs/runbook.md#back-up

      - alert: PoolShort
        expr: >-
          max by (job, pool) (navarch_pool_target) > max by (job, pool) (navarch_pool_size)
          unless on (job, pool) navarch:problems:acknowledged{kind="pool-short"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} has fewer machines than its target of {{ $value }}
          runbook_url: docs/runbook.md#a-pool-cannot-grow

      - alert: ProviderRefuses
        # Calls with rejected credentials are retried about once a minute. Launch requests over quota are retried after
        # up to 30 minutes.
        expr: >-
          (sum by (job, provider, result) (increase(navarch_provider_calls_total{result="unauthorized"}[10m])) > 0
          or sum by (job, provider, result) (increase(navarch_provider_calls_total{result="quota"}[1h])) >= 2)
          unless on (job) navarch:problems:acknowledged{kind="provider"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Provider {{ $labels.provider }} is rejecting calls ({{ $labels.result }})
          runbook_url: docs/runbook.md#a-provider-refuses

      - alert: ProviderUnavailable
        expr: >-
          sum by (job, provider) (increase(navarch_provider_calls_total{result=~"unreachable|ambiguous"}[15m])) > 0
          unless sum by (job, provider) (increase(navarch_provider_calls_total{result!~"unreachable|ambiguous"}[15m])) > 0
          unless on (job) navarch:problems:acknowledged{kind="provider"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Provider {{ $labels.provider }} gives no usable response
          runbook_url: docs/runbook.md#a-provider-refuses

      - alert: ReplicaMissing
        expr: >-
          count by (job) (navarch_raft_term) < max by (job) (navarch_raft_replicas)
          unless on (job) navarch:problems:acknowledged{kind="replica"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Only {{ $value }} of the group's replicas can be scraped
          runbook_url: docs/runbook.md#the-leader-is-lost

      - alert: VoterNotLive
        # A replica that can be scraped may still be cut off from the leader. ReplicaMissing covers those that cannot.
        expr: >-
          max by (job) (navarch_raft_voters - navarch_raft_live_voters) > 0
          unless count by (job) (navarch_raft_term) < max by (job) (navarch_raft_replicas)
          unless on (job) navarch:problems:acknowledged{kind="replica"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Voters that are unreachable, unhealthy or far behind: {{ $value }}"
          runbook_url: docs/pages.md#redundancy

      - alert: StateMismatch
        expr: >-
          navarch_raft_state_mismatch > 0
          unless on (job) navarch:problems:acknowledged{kind="state-mismatch"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The state of {{ $labels.instance }} differs from that of other replicas
          runbook_url: docs/runbook.md#the-replicas-disagree

      - alert: DiskFills
        expr: >-
          navarch_disk_free_bytes / navarch_disk_size_bytes < 0.15
          unless on (job) navarch:problems:acknowledged{kind="disk"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space
          runbook_url: docs/runbook.md#a-disk-is-full

      - alert: DiskSlow
        expr: rate(navarch_log_sync_seconds[5m]) / rate(navarch_log_syncs_total[5m]) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write
          runbook_url: docs/runbook.md#a-disk-is-slow

      - alert: ConnectionsRefused
        expr: >-
          (rate(navarch_connections_refused_total[5m]) > 0 or rate(navarch_registrations_deferred_total[5m]) > 0)
          unless on (job) navarch:problems:acknowledged{kind="overload"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.instance }} keeps refusing connections or registrations
          runbook_url: docs/deploy.md#size-the-replicas

      - alert: ManyLeaders
        # A rolling upgrade causes three leader changes.
        expr: changes(max by (job) (navarch_session)[15m:15s]) > 4
        labels: {severity: warning}
        annotations:
          summary: The leader changed {{ $value }} times in 15 minutes
          runbook_url: docs/runbook.md#a-disk-is-slow

      - alert: ControllerFails
        expr: >-
          max by (job, controller) (navarch_controller_failed_steps) > 0
          unless on (job) navarch:problems:acknowledged{kind="controller"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.controller }} has been failing for 30 minutes
          runbook_url: docs/runbook.md#a-controller-fails

      - alert: OperationBlocked
        expr: navarch:alerts:firing{kind="operation-blocked"}
        annotations:
          summary: Operations are blocked{{ with $labels.pool }} in pool {{ . }}{{ end }}; run `navarch status`
          runbook_url: docs/monitoring.md#a-blocked-operation

      - alert: NodeHeld
        expr: navarch:alerts:firing{kind="node-held"}
        annotations:
          summary: Checks hold nodes{{ with $labels.pool }} in pool {{ . }}{{ end }}, and Navarch does not repair them; run `navarch status`
          runbook_url: docs/checks.md#actions

      - alert: NeedsOperator
        # The excluded kinds have rules of their own.
        expr: >-
          navarch:alerts:firing{
          kind!~"backup|breaker|certificate.*|controller|disk|node-held|operation-blocked|overload|pool-short|provider|replica|state-mismatch"}
        annotations:
          summary: "Problems of kind {{ $labels.kind }}{{ with $labels.pool }} in pool {{ . }}{{ end }}; run `navarch status`"
          runbook_url: docs/monitoring.md#problems

      - alert: PolicyUnusable
        expr: >-
          min by (job) (navarch_health_policy_usable) == 0
          unless on (job) navarch:problems:acknowledged{kind="health-rule"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica cannot load the health policy, so only the built-in rules apply
          runbook_url: docs/health-policy.md#shadow-rules-and-failing-rules
