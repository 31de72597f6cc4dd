name: gpu-failure
description: A GPU reports an XID; its node is unhealthy, drained and replaced. Another XID that a GPU recovers from changes nothing.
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
      # Half of the pool may be replaced an hour; the default would let one machine of four be.
      health: {unhealthy_after: 2, auto_replace: true, replace_per_hour_percent: 50}
timeline:
  # 79: the GPU has fallen off the bus, and a restart does not bring it back.
  - at: 3m
    fail: {pool: training, nodes: 1, how: xid, xid: 79, mended_by: replace}
  # A recoverable one, which the policy calls degraded.
  - at: 15m
    fail: {pool: training, nodes: 1, how: xid, xid: 14}
  # A check that goes on failing.
  - at: 18m
    fail: {pool: training, nodes: 1, how: check, check: nvlink}
assertions:
  - at: 0s
    within: 2m
    pool: {name: training, healthy: 4}
  - name: the policy calls the node unhealthy at once
    at: 3m
    within: 5s
    pool: {name: training, healthy: 3}
  - name: the node is replaced
    at: 3m
    within: 11m
    pool: {name: training, size: 4, healthy: 4}
  - name: by one machine
    at: 14m
    replacements: 1
  - name: a recoverable XID replaces nothing
    at: 18m
    replacements: 1
  - name: a failing check does
    at: 18m
    within: 11m
    replacements: 2
  - name: and the pool is whole again
    pool: {name: training, target: 4, size: 4, healthy: 4}
  - machines_bought: 6
  - lost_nodes: 0
  - peak: {pool: training, max: 6}
  - nothing_bought_twice: true
