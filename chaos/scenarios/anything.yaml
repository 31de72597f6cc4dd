name: anything
about: Injects a random sequence of faults, chosen by the seed.
for: 120s
load: {clients: 6, registers: 2}
random:
  every: 3s
  for: 3s
  faults:
    - kill-leader
    - kill-follower
    - kill-majority
    - kill-all
    - pause-leader
    - isolate-leader
    - leader-in-minority
    - bridge
    - one-way-leader-mute
    - one-way-leader-deaf
    - leader-follower
    - slow-network
    - flapping-network
    - reset-connections
    - half-open-connections
    - fsync-error-leader
    - full-disk-leader
    - slow-disk-leader
    - power-loss-one
    - power-loss-two
    - power-loss-all
    - torn-tail
    - clock-forward
    - clock-back
    - wiped-replica
