name: hosts
about: Text logs fill up or are not read, signals arrive, a task panics, the peer port is flooded and a snapshot crawls, each together with a kill of the leader.
for: 14s
load: {clients: 3}
steps:
  - {at: 1s, fault: full-log-follower, for: 5s}
  - {at: 2s, fault: kill-leader, for: 1s}
  - {at: 7s, fault: unread-log-follower, for: 5s}
  - {at: 8s, fault: kill-leader, for: 1s}
cordon_trials:
  - full-log-leader
  - full-log-follower
  - unread-log-leader
  - unread-log-follower
  - hangup-leader
  - hangup-follower
  - task-panic-leader
  - task-panic-follower
  - peer-flood-leader
  - peer-flood-follower
  - slow-snapshot
