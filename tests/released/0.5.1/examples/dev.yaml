# The fleet of `navarch dev`. Intervals are short, so that changes are visible quickly.
# The labels `repairs` and `fake-cloud.*` set what the simulated machines do.
server:
  heartbeat_interval: 5s
  health_check_interval: 10s
  autoscale_interval: 5s
  breaker: {window: 1m}

providers:
  fake: {type: fake, gpu_count: 8}

defaults:
  health:
    unhealthy_after: 1
    repair: [reset-gpu, reboot, replace]
    replace_per_hour_percent: 100

pools:
  training:
    provider: fake
    instance_type: h100-8x
    region: local
    min_nodes: 16
    max_nodes: 24
    spares: 2
    labels:
      <<: &simulated {repairs: "reset-gpu,reboot", fake-cloud.repair-seconds: 10}
      workload: training
      fake-cloud.utilization: 92
      fake-cloud.racks: 3
  serving:
    provider: fake
    instance_type: a100-8x
    region: local
    zones: [local-a, local-b]
    min_nodes: 10
    max_nodes: 16
    cooldown: 30s
    autoscaling: {type: reactive, scale_up_at: 80, scale_down_at: 20}
    labels: {<<: *simulated, workload: serving, fake-cloud.utilization: 58}
  batch:
    providers: [{name: fake, market: spot}]
    instance_type: a100-8x
    region: local
    min_nodes: 4
    max_nodes: 8
    budget: {dollars_a_month: 50000}
    labels: {<<: *simulated, workload: batch, fake-cloud.utilization: 35}
