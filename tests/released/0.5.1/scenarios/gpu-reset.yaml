name: gpu-reset
description: >-
  Nodes whose GPUs need a reset are drained and reset without launching a machine. If the fault recurs, the machine is
  rebooted, and after the third fault it is replaced.
duration: 4h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 1m, health_check_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    training: {provider: cloud, instance_type: h100-8x, min_nodes: 4, max_nodes: 5}
    single: {provider: cloud, instance_type: h100-1x, min_nodes: 1, max_nodes: 2}
timeline:
  - {at: 20m, fail: {pool: training, nodes: 1, how: xid, xid: 95}}
  - {at: 30m, fail: {pool: single, how: xid, xid: 109}}
  - {at: 1h, fail: {pool: single, how: xid, xid: 109}}
  - {at: 1h30m, fail: {pool: single, how: xid, xid: 109}}
assertions:
  - name: the agent resets the GPUs within minutes
    at: 20m
    within: 5m
    event: {kind: command-finished, count: 1}
  - name: the node returns to service after the reset
    at: 25m
    pool: {name: training, size: 4, healthy: 4}
  - name: the reset and the reboot cause no additional launch
    at: 1h20m
    machines_bought: 5
  - name: the machine is terminated after its third fault
    at: 1h30m
    within: 1h
    event: {kind: instance-terminated, count: 1}
  - name: the replacement machine stays healthy
    at: 3h
    throughout: 1h
    pool: {name: single, size: 1, healthy: 1}
  - machines_bought: 6
  - replacements: 1
