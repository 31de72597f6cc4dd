name: places-of-a-rack
description: >-
  A rack provider reuses instance IDs, its agents report the wrong provider name, and a third of its listings are
  unreadable. No healthy machine is terminated, and none is launched twice.
duration: 4h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 30s}
  instance_manager: {registration_timeout: 10m}
  providers: {rack: {type: fake}}
  pools:
    training: {provider: rack, instance_type: h100-8x, min_nodes: 4, max_nodes: 8}
clouds:
  rack: {boot_delay: 2m, agents_name: gcp}
timeline:
  - {at: 30m, cloud_fault: {provider: rack, kind: reuses-ids}}
  - {at: 35m, scale: {pool: training, nodes: 8, hold: 20m}}
  - {at: 1h, scale: {pool: training, nodes: 4, hold: 20m}}
  - {at: 1h30m, scale: {pool: training, nodes: 8, hold: 4h}}
  - {at: 2h, cloud_fault: {provider: rack, kind: odd-listing}}
assertions:
  - name: agents that report another provider name are matched to their machines
    at: 0s
    within: 10m
    pool: {name: training, size: 4, healthy: 4}
  - name: machines that reuse the IDs of terminated machines become healthy
    at: 1h30m
    within: 10m
    pool: {name: training, size: 8, healthy: 8}
  - name: the machines stay healthy while the provider returns unusual listings
    at: 2h
    throughout: 2h
    pool: {name: training, size: 8, healthy: 8}
  - machines_bought: 12
  - lost_nodes: 0
  - nothing_bought_twice: true
