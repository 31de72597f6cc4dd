name: clocks
about: The leader's wall clock jumps forward and back by an hour, then jitters. Event timestamps must not decrease.
for: 30s
load: {clients: 6, registers: 1}
steps:
  - {at: 2s, fault: clock-forward, for: 3s}
  - {at: 7s, fault: kill-leader, for: 1s}
  - {at: 12s, fault: clock-back, for: 3s}
  - {at: 18s, fault: clock-strobe, for: 3s}
  - {at: 24s, fault: kill-leader, for: 1s}
invariants: [time-forward]
