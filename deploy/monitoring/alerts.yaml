# Alerts for Prometheus on what Navarch exports. docs/monitoring.md says how to load them.
#
#   severity: critical   wakes a person
#   severity: warning    waits for the morning
#
# One sick node alerts nobody, because replacing it is Navarch's job. Scrape each group of replicas under a `job` of its
# own. `runbook_url` is relative to the root of the repository.
groups:
  - name: navarch-critical
    rules:
      - alert: NoLeader
        # The replicas of the last day are remembered, because a group that is gone altogether has no series.
        expr: >-
          count by (job) (last_over_time(navarch_leader[1d])) unless sum by (job) (navarch_leader) > 0
          or absent(last_over_time(navarch_leader[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica leads, so nothing can be written, bought or replaced
          runbook_url: docs/runbook.md#the-majority-is-lost

      - alert: ManyNodesFail
        # An operator who overrides a breaker knows of it.
        expr: >-
          max by (job, scope, name) (navarch_breaker_open{scope=~"fleet|pool"}) == 1
          unless max by (job, scope, name) (navarch_breaker_overridden) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Many nodes fail at once, so replacements are stopped ({{ $labels.scope }}{{ with $labels.name }} {{ . }}{{ end }})
          runbook_url: docs/runbook.md#many-nodes-fail

      - alert: CertificateEndsNow
        expr: min by (job, port) (navarch_certificate_expiry_timestamp_seconds) - time() < 2 * 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: A certificate of the {{ $labels.port }} port ends in less than 2 days
          runbook_url: docs/runbook.md#change-the-certificates

  - name: navarch-warning
    rules:
      - alert: CertificateEnds
        expr: min by (job, port) (navarch_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A certificate of the {{ $labels.port }} port ends in less than 14 days
          runbook_url: docs/runbook.md#change-the-certificates

      - alert: NoBackup
        # The second half is a group that has been there for two days and never had a backup.
        expr: >-
          time() - max by (job) (navarch_last_backup_timestamp_seconds) > 2 * 86400
          or count by (job) (navarch_raft_term) and count by (job) (navarch_raft_term offset 2d)
          unless max by (job) (navarch_last_backup_timestamp_seconds)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The last good backup is older than 2 days, or there is none
          runbook_url: docs/runbook.md#back-up

      - alert: PoolShort
        expr: max by (job, pool) (navarch_pool_target) > max by (job, pool) (navarch_pool_size)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Pool {{ $labels.pool }} has fewer machines than its target of {{ $value }}
          runbook_url: docs/runbook.md#a-pool-cannot-grow

      - alert: ProviderRefuses
        # Calls are refused for their credentials about once a minute. Orders above a quota are repeated after up to
        # 30 minutes.
        expr: >-
          sum by (job, provider, result) (increase(navarch_provider_calls_total{result="unauthorized"}[10m])) > 0
          or sum by (job, provider, result) (increase(navarch_provider_calls_total{result="quota"}[1h])) >= 2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Provider {{ $labels.provider }} refuses calls ({{ $labels.result }})
          runbook_url: docs/runbook.md#a-provider-refuses

      - alert: ReplicaMissing
        expr: count by (job) (navarch_raft_term) < max by (job) (navarch_raft_replicas)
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
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Voters that are unreachable from the leader or far behind it: {{ $value }}"
          runbook_url: docs/pages.md#redundancy

      - alert: DiskFills
        expr: navarch_disk_free_bytes / navarch_disk_size_bytes < 0.15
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

      - alert: ManyLeaders
        # A rolling upgrade makes three.
        expr: changes(max by (job) (navarch_session)[15m:15s]) > 4
        labels: {severity: warning}
        annotations:
          summary: The leader changed {{ $value }} times in 15 minutes
          runbook_url: docs/runbook.md#a-disk-is-slow

      - alert: ControllerFails
        expr: max by (job, controller) (navarch_controller_failed_steps) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.controller }} has failed for 30 minutes
          runbook_url: docs/runbook.md#a-controller-fails

      - alert: PolicyUnusable
        expr: min by (job) (navarch_health_policy_usable) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica cannot load the health policy, so GPU events only make nodes degraded
          runbook_url: docs/health-policy.md#rules-on-trial-and-rules-that-fail
