name: capacity-drought
description: The preferred provider runs out of capacity while a pool grows. The second provider is used until capacity returns.
duration: 40m
config:
  server:
    heartbeat_interval: 10s
    autoscale_interval: 15s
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
      min_nodes: 3
      max_nodes: 12
      cooldown: 1m
      autoscaling: {type: reactive, scale_up_at: 80, scale_down_at: 20}
      health: {auto_replace: true}
clouds:
  second: {boot_delay: 90s, capacity: {h100-8x: 5}}
timeline:
  - at: 4m
    capacity_outage: {provider: first, instance_type: h100-8x}
  - at: 5m
    scale: {pool: training, nodes: 6, hold: 5m}
  # The replacement for a vanished machine must also come from the second provider.
  - at: 12m
    fail: {pool: training, nodes: 1, how: vanish}
  - at: 20m
    capacity_outage_ends: {provider: first, instance_type: h100-8x}
  - at: 22m
    scale: {pool: training, nodes: 10, hold: 1h}
assertions:
  - at: 0s
    within: 2m
    instances: {provider: first, pool: training, count: 3}
  - at: 4m
    instances: {provider: second, count: 0}
  - name: the second provider takes over within five minutes
    at: 5m
    within: 5m
    pool: {name: training, target: 6, healthy: 6}
  - name: the second provider supplies the three machines that the first cannot
    at: 10m
    instances: {provider: second, pool: training, count: 3}
  - name: launches at the first provider back off after its capacity error
    at: 5m
    within: 1m
    event: {kind: capacity-backoff, subject: provider/first}
  - name: a vanished machine is replaced
    at: 12m
    within: 8m
    pool: {name: training, size: 6, healthy: 6}
  - name: the pool grows to ten machines after the outage ends
    pool: {name: training, size: 10, healthy: 10}
  - name: the first provider is preferred again after the outage ends
    instances: {provider: first, count: {min: 5}}
  - name: the second provider ends with at most five machines
    instances: {provider: second, count: {max: 5}}
  - peak: {pool: training, max: 12}
  - nothing_bought_twice: true
