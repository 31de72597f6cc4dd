name: pauses
about: The leader is paused for longer than its lease and resumes as a stale leader. Links flap.
for: 24s
load: {clients: 6, registers: 2}
steps:
  - {at: 2s, fault: pause-leader, for: 4s}
  - {at: 9s, fault: flapping-network, for: 4s}
  - {at: 16s, fault: pause-leader, for: 4s}
