name: cordon-and-drain
description: An operator cordons, drains and uncordons nodes. No machine is launched or terminated as a result.
duration: 15m
config:
  server:
    heartbeat_interval: 10s
  providers:
    cloud: {type: fake}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      region: eu
      min_nodes: 6
      max_nodes: 8
timeline:
  - at: 3m
    cordon: {pool: training, nodes: 2}
  - at: 5m
    drain: {pool: training, nodes: 1, deadline: 2m}
  - at: 10m
    uncordon: {pool: training}
assertions:
  - at: 0s
    within: 2m
    pool: {name: training, healthy: 6}
  - name: two nodes are cordoned
    at: 3m
    event: {kind: node-cordoned, count: 2}
  - name: one node is drained
    at: 5m
    within: 3m
    event: {kind: node-drained, count: 1}
  - name: the pool keeps its size while nodes are cordoned or drained
    at: 2m
    throughout: 13m
    pool: {name: training, target: 6, size: 6}
  - name: the cordoned and drained nodes are uncordoned
    event: {kind: node-uncordoned, count: {min: 2, max: 3}}
  - machines_bought: 6
  - replacements: 0
  - lost_nodes: 0
