name: gpu-failure
description: A GPU reports a fatal XID, so its node is drained and replaced. A recoverable XID causes no replacement.
duration: 30m
config:
  server:
    heartbeat_interval: 10s
    health_check_interval: 15s
  providers:
    cloud: {type: fake}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      region: eu
      min_nodes: 4
      max_nodes: 6
      # Allows replacing half of the pool per hour. The default would allow only one of the four machines.
      health: {unhealthy_after: 2, auto_replace: true, replace_per_hour_percent: 50}
timeline:
  # XID 79: the GPU has fallen off the bus. In this scenario, a reboot does not recover it.
  - at: 3m
    fail: {pool: training, nodes: 1, how: xid, xid: 79, mended_by: replace}
  # The policy classifies this recoverable XID as degraded.
  - at: 15m
    fail: {pool: training, nodes: 1, how: xid, xid: 14}
  # This health check fails persistently.
  - at: 18m
    fail: {pool: training, nodes: 1, how: check, check: nvlink}
assertions:
  - at: 0s
    within: 2m
    pool: {name: training, healthy: 4}
  - name: the policy marks the node unhealthy immediately
    at: 3m
    within: 5s
    pool: {name: training, healthy: 3}
  - name: the node is replaced
    at: 3m
    within: 11m
    pool: {name: training, size: 4, healthy: 4}
  - name: the fatal XID causes exactly one replacement
    at: 14m
    replacements: 1
  - name: a recoverable XID causes no replacement
    at: 18m
    replacements: 1
  - name: a failing health check causes a second replacement
    at: 18m
    within: 11m
    replacements: 2
  - name: the pool ends with four healthy machines
    pool: {name: training, target: 4, size: 4, healthy: 4}
  - machines_bought: 6
  - lost_nodes: 0
  - peak: {pool: training, max: 6}
  - nothing_bought_twice: true
