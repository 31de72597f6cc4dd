name: partitions
about: Injects each kind of network fault in turn.
for: 60s
load: {clients: 6, registers: 1}
steps:
  - {at: 1s, fault: bridge, for: 4s}
  - {at: 7s, fault: one-way-leader-mute, for: 4s}
  - {at: 14s, fault: one-way-leader-deaf, for: 4s}
  - {at: 21s, fault: leader-follower, for: 4s}
  - {at: 27s, fault: clients-cut-off, for: 2s}
  - {at: 31s, fault: slow-network, for: 4s}
  - {at: 37s, fault: narrow-network, for: 4s}
  - {at: 43s, fault: reset-connections, for: 2s}
  - {at: 48s, fault: half-open-connections, for: 4s}
  - {at: 54s, fault: leader-in-minority, for: 3s}
