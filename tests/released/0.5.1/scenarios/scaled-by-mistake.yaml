name: scaled-by-mistake
description: >-
  An operator scales a pool to 200 instead of 20 and corrects it ten seconds later. Launch requests are recorded no
  faster than they are sent, and unsent requests are canceled.
duration: 30m
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 30s}
  providers: {cloud: {type: fake, max_calls_per_second: 1, max_concurrent_calls: 4}}
  pools:
    training: {provider: cloud, instance_type: h100-8x, min_nodes: 2, max_nodes: 200}
timeline:
  - {at: 5m, scale: {pool: training, nodes: 200}}
  - {at: 5m10s, scale: {pool: training, nodes: 20}}
assertions:
  - name: the pool reaches the corrected size
    at: 6m
    within: 15m
    pool: {name: training, size: 20, healthy: 20}
  - machines_bought: 20
  - nothing_bought_twice: true
