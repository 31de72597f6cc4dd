# Two pools on the fake provider, autoscaled on GPU utilization.
#
#   navarch config validate deploy/examples/two-pools.yaml
#   navarch dev --config deploy/examples/two-pools.yaml

server:
  address: ":50051"
  heartbeat_interval: 30s
  health_check_interval: 60s
  autoscale_interval: 30s

providers:
  fake:
    type: fake
    gpu_count: 8

pools:
  training:
    provider: fake
    instance_type: h100-8x
    region: local
    min_nodes: 2
    max_nodes: 8
    cooldown: 5m
    autoscaling:
      type: reactive
      scale_up_at: 75
      scale_down_at: 25
    health:
      unhealthy_after: 2
      auto_replace: true
    labels:
      workload: training

  inference:
    provider: fake
    instance_type: a100-1x
    region: local
    min_nodes: 3
    max_nodes: 12
    cooldown: 2m
    autoscaling:
      type: reactive
      scale_up_at: 70
      scale_down_at: 30
    labels:
      workload: inference

defaults:
  ssh_keys: [ops-team]
  health:
    unhealthy_after: 2
    auto_replace: true
