name: warm-spares
description: Two pools share two spares, which replace a node with a failed GPU and a dead node. A scale-down keeps spares.
duration: 1h
config:
  server: {heartbeat_interval: 10s, heartbeat_timeout: 30s}
  providers: {cloud: {type: fake}}
  pools:
    training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 6, max_nodes: 12, spares: 2}
    tuning: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 3, max_nodes: 3, spares_from: training}
clouds:
  cloud: {boot_delay: 3m}
timeline:
  - {at: 10m, fail: {pool: tuning, nodes: 1, how: xid, xid: 79, mended_by: replace}}
  - {at: 20m, fail: {pool: tuning, nodes: 1, how: silent}}
  - {at: 30m, scale: {pool: training, nodes: 8}}
  - {at: 45m, scale: {pool: training, nodes: 6}}
assertions:
  - name: spares wait
    at: 9m
    event: {kind: spare-activated, count: 0}
  - name: one steps in within seconds of a verdict
    at: 10m5s
    event: {kind: spare-activated, count: 1}
  - name: and one within a heartbeat time-out and 5 s of a death
    at: 20m35s
    event: {kind: spare-activated, count: 2}
  - name: the full pool is whole
    at: 20m35s
    throughout: 30m
    pool: {name: tuning, size: 3, healthy: 3}
  - name: the scale-down leaves the spares
    pool: {name: training, target: 6, size: 8, healthy: 8}
  - nothing_bought_twice: true
