name: gpu-beyond-repair
description: >-
  Neither a reset nor a reboot repairs a GPU. The agent tries both, and then the machine is replaced exactly once.
duration: 3h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 1m, health_check_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    training: {provider: cloud, instance_type: h100-8x, min_nodes: 4, max_nodes: 5}
timeline:
  - {at: 20m, fail: {pool: training, nodes: 1, how: xid, xid: 95, mended_by: replace}}
assertions:
  - name: the agent tries a GPU reset and a reboot
    at: 20m
    within: 5m
    event: {kind: command-finished, count: 2}
  - name: the machine is terminated after both repairs fail
    at: 25m
    within: 30m
    event: {kind: instance-terminated, count: 1}
  - name: the pool has four healthy machines after the replacement
    at: 1h
    throughout: 1h
    pool: {name: training, size: 4, healthy: 4}
  - machines_bought: 5
  - replacements: 1
