name: live-smoke
description: A 90-second scenario for live mode. One provider runs out of capacity while a pool grows and loses a machine, and another takes over.
duration: 90s
config:
  server:
    heartbeat_interval: 1s
    heartbeat_timeout: 6s
    health_check_interval: 2s
    autoscale_interval: 1s
  instance_manager:
    stale_check_interval: 1s
  providers:
    first: {type: fake}
    second: {type: fake}
  pools:
    training:
      providers:
        - {name: first, priority: 1}
        - {name: second, priority: 2}
      strategy: priority
      instance_type: h100-8x
      region: eu
      min_nodes: 2
      max_nodes: 4
      cooldown: 3s
      autoscaling: {type: reactive, scale_up_at: 80, scale_down_at: 20}
      # The default disruption budget is meant for large pools, so it is raised here.
      health: {unhealthy_after: 2, auto_replace: true, replace_at_once_percent: 50, replace_per_hour_percent: 200}
clouds:
  first: {boot_delay: 1s, shutdown_delay: 1s}
  second: {boot_delay: 2s, shutdown_delay: 1s}
timeline:
  - at: 15s
    capacity_outage: {provider: first}
  - at: 16s
    load: {pool: training, to: 95}
  - at: 50s
    fail: {pool: training, nodes: 1, how: silent}
assertions:
  - name: the preferred provider supplies the first two machines
    at: 0s
    within: 15s
    instances: {provider: first, pool: training, count: 2}
  - name: the first two machines become healthy
    at: 0s
    within: 15s
    pool: {name: training, target: 2, size: 2, healthy: 2}
  - name: the second provider supplies two more machines under load
    at: 16s
    within: 34s
    instances: {provider: second, pool: training, count: 2}
  - name: the pool grows to its maximum
    at: 16s
    within: 34s
    pool: {name: training, target: 4, healthy: 4}
  - name: a machine that stops sending heartbeats is replaced
    at: 51s
    within: 39s
    machines_bought: 5
  - name: the pool ends with four healthy machines
    pool: {name: training, target: 4, size: 4, healthy: 4}
  - name: the second provider supplies the machines launched during the outage
    instances: {provider: second, count: {min: 2, max: 3}}
  - peak: {pool: training, max: 4}
  - nothing_bought_twice: true
