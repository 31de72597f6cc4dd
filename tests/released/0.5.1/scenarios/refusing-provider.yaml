name: refusing-provider
description: >-
  The first of two providers rejects every request for an hour, as if its API key had expired. The pool grows on the
  second provider and keeps its existing machines.
duration: 2h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 30s}
  providers: {ours: {type: fake}, other: {type: fake}}
  pools:
    training:
      providers: [{name: ours}, {name: other}]
      strategy: priority
      instance_type: h100-8x
      min_nodes: 2
      max_nodes: 8
timeline:
  - {at: 20m, cloud_fault: {provider: ours, kind: refuses}}
  - {at: 25m, scale: {pool: training, nodes: 5, hold: 2h}}
  - {at: 1h20m, cloud_fault_ends: {provider: ours}}
assertions:
  - name: the pool reaches its target while the first provider rejects requests
    at: 25m
    within: 15m
    pool: {name: training, size: 5, healthy: 5}
  - name: the pool keeps its five healthy machines
    at: 45m
    throughout: 1h15m
    pool: {name: training, size: 5, healthy: 5}
  - machines_bought: 5
  - lost_nodes: 0
  - nothing_bought_twice: true
