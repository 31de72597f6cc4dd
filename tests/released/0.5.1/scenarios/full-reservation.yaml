name: full-reservation
description: >-
  A pool uses its whole reservation, and one machine dies. The dead machine must be terminated before a replacement can
  launch.
duration: 1h
config:
  server: {heartbeat_interval: 10s, autoscale_interval: 15s}
  providers: {cloud: {type: fake}}
  pools:
    training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 6, max_nodes: 8}
clouds:
  cloud: {boot_delay: 1m, capacity: {h100-8x: 6}}
timeline:
  - at: 20m
    fail: {pool: training, nodes: 1, how: silent}
assertions:
  - name: the reservation is used in full
    at: 0s
    within: 5m
    pool: {name: training, size: 6, healthy: 6}
  - name: the dead machine is replaced in the same slot
    at: 25m
    within: 15m
    pool: {name: training, size: 6, healthy: 6}
  - machines_bought: 7
  - nothing_bought_twice: true
