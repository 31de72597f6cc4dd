name: five-replicas
about: Partitions five replicas so that each sees a different majority, then isolates the leader with one follower.
for: 24s
replicas: 5
load: {clients: 5}
steps:
  - {at: 2s, fault: bridge, for: 6s}
  - {at: 11s, fault: leader-in-minority, for: 4s}
  - {at: 18s, fault: kill-majority, for: 1s}
