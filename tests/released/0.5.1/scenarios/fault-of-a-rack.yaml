name: fault-of-a-rack
description: >-
  All machines in a rack report the same fault within a minute, which indicates a shared cause. A breaker opens, and no
  machine is reset, rebooted or replaced.
duration: 2h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 1m, health_check_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    rack: {provider: cloud, instance_type: h100-8x, min_nodes: 16, max_nodes: 20}
timeline:
  - {at: 20m, fail: {pool: rack, percent: 100, how: xid, xid: 95}}
assertions:
  - name: no node is replaced
    at: 1h50m
    pool: {name: rack, size: 16}
  - machines_bought: 16
  - replacements: 0
