name: cloud
about: The cloud API fails in each way in turn, then becomes unreachable. No instance may be launched twice, leaked, or wrongly terminated.
for: 394s
# A scale-down takes up to 7 s until the cloud confirms it, and its machines count toward `max_nodes` meanwhile.
machines: {least: 2, most: 6, change_every: 8s}
# Each fault covers a scale-up and a scale-down. The pause after it lets the failed requests be retried.
steps:
  - {at: 8s, fault: cloud-success-then-timeout, for: 18s}
  - {at: 44s, fault: cloud-delayed-commit, for: 18s}
  - {at: 80s, fault: cloud-rate-limited, for: 18s}
  - {at: 116s, fault: cloud-error-before, for: 18s}
  - {at: 152s, fault: cloud-error-after, for: 18s}
  - {at: 188s, fault: cloud-stale-list, for: 18s}
  - {at: 224s, fault: cloud-spurious-404, for: 18s}
  - {at: 260s, fault: cloud-slow, for: 18s}
  - {at: 296s, fault: cloud-changed-parameters, for: 18s}
  - {at: 332s, fault: cloud-cut-off, for: 18s}
  - {at: 368s, fault: cloud-no-capacity, for: 18s}
