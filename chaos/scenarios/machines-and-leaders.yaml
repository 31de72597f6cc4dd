name: machines-and-leaders
about: Leaders are killed during launches, paused, and partitioned, while a pool scales and nodes send heartbeats.
for: 60s
machines: {least: 2, most: 6, change_every: 2s}
steps:
  - {at: 8s, fault: kill-leader, for: 1s}
  - {at: 14s, fault: crash-point, for: 4s}
  - {at: 22s, fault: pause-leader, for: 4s}
  - {at: 30s, fault: leader-in-minority, for: 4s}
  - {at: 38s, fault: crash-point, for: 4s}
  - {at: 46s, fault: nodes-cut-off, for: 2s}
  - {at: 52s, fault: kill-all, for: 1s}
