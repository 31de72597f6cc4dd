name: bad-health-check
description: >-
  A health check fails on every machine simultaneously. No machine is replaced and the pool does not grow. After the
  check is fixed, the pool recovers.
duration: 4h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 30s, health_check_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      min_nodes: 10
      max_nodes: 60
      autoscaling: {type: reactive, scale_up_at: 80, scale_down_at: 20}
timeline:
  - {at: 0s, load: {pool: training, to: 50}}
  - {at: 30m, fail: {pool: training, how: check, check: gpu}}
  - {at: 3h, revive: {pool: training}}
assertions:
  - name: the faulty check marks every machine unhealthy
    at: 30m
    within: 10m
    pool: {name: training, healthy: 0}
  - name: all ten machines are healthy again once the check passes
    at: 3h
    within: 10m
    pool: {name: training, size: 10, healthy: 10}
  - peak: {pool: training, max: 10}
  - machines_bought: 10
