name: members
about: Replicas are restarted in turn, wiped, added, and removed, all under load.
for: 60s
load: {clients: 6, registers: 1}
steps:
  - {at: 1s, fault: rolling-restart, for: 10s}
  - {at: 15s, fault: wiped-replica, for: 1s}
  - {at: 25s, fault: membership-change, for: 6s}
  # This time includes a restart of each replica.
  - {at: 40s, fault: frequent-snapshots, for: 16s}
