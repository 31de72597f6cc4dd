name: queue-burst
description: A burst of jobs fills a queue. The pool scales up with the job count, within its limits, and scales down when the queue is empty.
duration: 40m
config:
  server:
    heartbeat_interval: 10s
    autoscale_interval: 15s
  providers:
    cloud: {type: fake, gpu_count: 8}
  pools:
    batch:
      provider: cloud
      instance_type: a100-8x
      region: eu
      min_nodes: 2
      max_nodes: 20
      cooldown: 2m
      autoscaling: {type: queue, jobs_per_node: 10}
timeline:
  - {at: 0s, queue: {pool: batch, depth: 15, pending: 0, ttl: 1h}}
  - {at: 5m, queue: {pool: batch, depth: 120, pending: 100, ttl: 1h}}
  - {at: 10m, queue: {pool: batch, depth: 300, pending: 180, ttl: 1h}}
  - {at: 20m, queue: {pool: batch, depth: 40, pending: 0, ttl: 1h}}
  - {at: 28m, queue: {pool: batch, depth: 0, pending: 0, ttl: 1h}}
assertions:
  - at: 0s
    within: 2m
    pool: {name: batch, target: 2, healthy: 2}
  - name: the pool grows to the twelve nodes that the jobs need
    at: 5m
    within: 3m
    pool: {name: batch, target: 12, healthy: 12}
  - name: the pool stops growing at its maximum
    at: 10m
    within: 4m
    pool: {name: batch, target: 20, healthy: 20}
  - name: the pool shrinks when the queue gets shorter
    at: 20m
    within: 5m
    pool: {name: batch, target: 4, size: 4}
  - name: the pool keeps its minimum size when the queue is empty
    pool: {name: batch, target: 2, size: 2, healthy: 2}
  - machines_bought: 20
  - peak: {pool: batch, max: 20}
  - name: the run costs at most 200 dollars
    spending: {max: 200}
  - nothing_bought_twice: true
