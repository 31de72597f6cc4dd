name: power
about: One, two, and all replicas lose power. Synced writes survive, along with an arbitrary part of the unsynced writes.
for: 30s
load: {clients: 8, registers: 1}
steps:
  - {at: 2s, fault: torn-tail, for: 500ms}
  - {at: 8s, fault: power-loss-one, for: 500ms}
  - {at: 14s, fault: power-loss-two, for: 500ms}
  - {at: 20s, fault: power-loss-all, for: 500ms}
