name: upgrade
about: One follower runs a newer build. Then all replicas are upgraded, downgraded, and upgraded again in turn, and the feature level is raised. A repair, a cordon and a cloud notice are in progress throughout.
for: 60s
machines: {least: 2, most: 6, change_every: 2s}
steps:
  - {at: 0s, fault: work-in-progress, for: 55s}
  - {at: 2s, fault: two-versions, for: 4s}
  - {at: 10s, fault: upgrade, for: 1s}
  - {at: 23s, fault: downgrade, for: 1s}
  - {at: 36s, fault: upgrade, for: 1s}
  - {at: 50s, fault: raise-level, for: 3s}
