name: paused-replacement
description: >-
  A pool is paused while the replacement for an unhealthy machine boots. The unhealthy machine is kept until the pool is
  resumed.
duration: 2h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 30s, health_check_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      min_nodes: 8
      max_nodes: 10
      health: {auto_replace: true}
clouds:
  cloud: {boot_delay: 5m}
timeline:
  - {at: 20m, fail: {pool: training, nodes: 1, how: xid, xid: 79, mended_by: replace}}
  - {at: 23m, pause: {pool: training}}
  - {at: 1h20m, resume: {pool: training}}
assertions:
  - name: the unhealthy machine is not terminated while the pool is paused
    at: 30m
    throughout: 45m
    instances: {provider: cloud, pool: training, count: 9}
  - name: the unhealthy machine is terminated after the pool is resumed
    at: 1h20m
    within: 30m
    pool: {name: training, size: 8, healthy: 8}
  - machines_bought: 9
