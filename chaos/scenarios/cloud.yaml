name: cloud
about: The cloud API fails in each way in turn, then becomes unreachable. No instance may be launched twice, leaked, or wrongly terminated.
for: 179s
# If the target rises before a scale-down finishes, the pool keeps its machines, and a fault can see no launch.
machines: {least: 2, most: 6, change_every: 4s}
steps:
  - {at: 8s, fault: cloud-success-then-timeout, for: 9s}
  - {at: 21s, fault: cloud-delayed-commit, for: 15s}
  - {at: 40s, fault: cloud-rate-limited, for: 9s}
  - {at: 53s, fault: cloud-error-before, for: 9s}
  - {at: 66s, fault: cloud-error-after, for: 9s}
  - {at: 79s, fault: cloud-stale-list, for: 9s}
  - {at: 92s, fault: cloud-spurious-404, for: 15s}
  - {at: 111s, fault: cloud-slow, for: 9s}
  - {at: 124s, fault: cloud-changed-parameters, for: 15s}
  - {at: 143s, fault: cloud-cut-off, for: 9s}
  # This is last, because the pool then waits before its next launch.
  - {at: 156s, fault: cloud-no-capacity, for: 15s}
