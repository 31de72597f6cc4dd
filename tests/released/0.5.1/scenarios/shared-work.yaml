name: shared-work
description: Model servers share their requests. The pool launches what a higher rate needs, once, and shrinks when the rate falls.
duration: 90m
config:
  providers:
    cloud: {type: fake}
  pools:
    serving:
      provider: cloud
      instance_type: h100-8x
      min_nodes: 2
      max_nodes: 40
      scale_up_cooldown: 30s
      autoscaling: {type: predictive, scale_down: true}
clouds:
  cloud: {boot_delay: 8m}
timeline:
  - {at: 0s, scale: {pool: serving, nodes: 10, hold: 20m}}
  - {at: 10m, work: {pool: serving, rate: 215, per_node: 25}}   # 86 % of ten machines
  - {at: 60m, work: {pool: serving, rate: 50, per_node: 25}}
assertions:
  - {name: the need is met at once, at: 21m, throughout: 38m, pool: {name: serving, target: 13}}
  - {name: the pool shrinks to the lower rate, at: 75m, throughout: 15m, pool: {name: serving, target: 3}}
  - {name: no machine is launched twice, machines_bought: {max: 13}}
