name: kills
about: Kills one, a majority, and all replicas with SIGKILL. They must restart with their data.
for: 20s
load: {clients: 8, registers: 1}
steps:
  - {at: 1s, fault: kill-leader, for: 1s}
  - {at: 5s, fault: kill-follower, for: 1s}
  - {at: 9s, fault: kill-majority, for: 1s}
  - {at: 14s, fault: kill-all, for: 1s}
