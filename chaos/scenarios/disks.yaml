name: disks
about: Disks fail to sync, fill up, slow down, and flip a bit. A replica with an unreliable disk must exit.
for: 45s
load: {clients: 6, registers: 1}
steps:
  - {at: 2s, fault: fsync-error-leader, for: 2s}
  - {at: 9s, fault: fsync-error-follower, for: 2s}
  - {at: 15s, fault: full-disk-leader, for: 2s}
  - {at: 22s, fault: full-disk-follower, for: 2s}
  - {at: 28s, fault: slow-disk-leader, for: 4s}
  - {at: 36s, fault: flipped-bit, for: 1s}
