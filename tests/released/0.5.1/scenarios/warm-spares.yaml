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
  - name: no spare is activated before a failure
    at: 9m
    event: {kind: spare-activated, count: 0}
  - name: a spare is activated within seconds of a fatal XID
    at: 10m5s
    event: {kind: spare-activated, count: 1}
  - name: a second spare is activated within the heartbeat timeout plus 5 s after a node goes silent
    at: 20m35s
    event: {kind: spare-activated, count: 2}
  - name: the tuning pool keeps three healthy machines
    at: 20m35s
    throughout: 30m
    pool: {name: tuning, size: 3, healthy: 3}
  - name: the training pool keeps its spares after scaling down
    pool: {name: training, target: 6, size: 8, healthy: 8}
  - nothing_bought_twice: true
