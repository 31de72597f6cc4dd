name: basic-fleet
description: Two pools start. One scales up under load and then scales down.
duration: 20m
config:
  server:
    heartbeat_interval: 10s
    autoscale_interval: 15s
  providers:
    cloud: {type: fake}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      region: eu
      min_nodes: 4
      max_nodes: 8
      cooldown: 1m
      autoscaling: {type: reactive, scale_up_at: 80, scale_down_at: 20}
    inference:
      provider: cloud
      instance_type: a100-1x
      region: eu
      min_nodes: 2
      max_nodes: 4
timeline:
  - at: 3m
    load: {pool: training, to: 95, over: 1m}
  - at: 10m
    load: {pool: training, to: 10, over: 1m}
assertions:
  - name: the training pool starts with four healthy machines
    at: 0s
    within: 2m
    pool: {name: training, size: 4, healthy: 4}
  - name: the inference pool starts with two healthy machines
    at: 0s
    within: 2m
    pool: {name: inference, healthy: 2}
  - name: the training pool grows to its maximum under load
    at: 3m
    within: 6m
    pool: {name: training, target: 8, healthy: 8}
  - name: the inference pool keeps its size
    at: 3m
    throughout: 17m
    pool: {name: inference, target: 2, size: 2, healthy: 2}
  - name: the training pool shrinks to its minimum when the load drops
    at: 10m
    within: 9m
    pool: {name: training, target: 4, size: 4}
  - lost_nodes: 0
  - replacements: 0
  - name: only the ten machines that are needed are launched
    machines_bought: 10
  - peak: {pool: training, max: 8}
  - nothing_bought_twice: true
