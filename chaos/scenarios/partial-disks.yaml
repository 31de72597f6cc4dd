name: partial-disks
about: Disks slow down and hang, and data directories are deleted or rolled back, first together with kills and then one at a time.
for: 25s
load: {clients: 3}
steps:
  - {at: 1s, fault: hung-disk-follower, for: 6s}
  - {at: 3s, fault: kill-leader, for: 1s}
  - {at: 11s, fault: very-slow-disk-all, for: 10s}
  - {at: 12s, fault: kill-leader, for: 6s}
trials:
  - very-slow-disk-all
  - slow-disk-follower
  - hung-disk-leader
  - hung-disk-follower
  - outdated-directory-leader
  - outdated-directory-follower
  - deleted-directory-leader
  - deleted-directory-follower
