name: partial-links
about: A replica cannot be called, or receives only small packets, first together with kills and then one at a time.
for: 22s
load: {clients: 3}
steps:
  - {at: 1s, fault: inbound-blocked-follower, for: 6s}
  - {at: 3s, fault: kill-leader, for: 1s}
  - {at: 11s, fault: large-packets-dropped-leader, for: 8s}
  - {at: 13s, fault: kill-follower, for: 2s}
trials:
  - inbound-blocked-leader
  - inbound-blocked-follower
  - large-packets-dropped-leader
  - large-packets-dropped-follower
