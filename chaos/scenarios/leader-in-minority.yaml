name: leader-in-minority
about: The leader is partitioned into a minority while clients can still reach it. It must not serve stale reads.
for: 20s
load: {clients: 6, registers: 2}
steps:
  - {at: 2s, fault: leader-in-minority, for: 4s}
  - {at: 8s, fault: isolate-leader, for: 4s}
  - {at: 14s, fault: leader-in-minority, for: 3s}
