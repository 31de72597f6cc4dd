name: thousand-nodes
description: Of 1,000 nodes from two providers, some stop sending heartbeats, vanish or report XIDs. Only those are replaced, within the disruption budget.
duration: 30m
config:
  server:
    heartbeat_interval: 30s
    heartbeat_timeout: 90s
    health_check_interval: 2m
  providers:
    north: {type: fake, max_calls_per_second: 50}
    south: {type: fake, max_calls_per_second: 50}
  pools:
    training:
      providers:
        - {name: north, priority: 1}
        - {name: south, priority: 2}
      strategy: round-robin
      instance_type: h100-8x
      region: eu
      min_nodes: 1000
      max_nodes: 1050
      health: {unhealthy_after: 2, auto_replace: true}
timeline:
  - at: 6m
    fail: {pool: training, percent: 1, how: silent}
  - at: 8m
    fail: {pool: training, nodes: 10, how: vanish}
  - at: 9m
    fail: {pool: training, nodes: 5, how: xid, xid: 79, mended_by: replace}
assertions:
  - name: a thousand machines are healthy within five minutes
    at: 0s
    within: 5m
    pool: {name: training, size: 1000, healthy: 1000}
  - name: each provider supplies about half of the machines
    at: 5m
    instances: {provider: south, count: {min: 450, max: 550}}
  - name: every failed machine is replaced
    at: 9m
    within: 20m
    pool: {name: training, size: 1000, healthy: 1000}
  - name: only silent and vanished nodes are marked as lost
    lost_nodes: {min: 10, max: 20}
  - name: exactly one replacement is launched for each failed machine
    machines_bought: 1025
  - peak: {pool: training, max: 1050}
  - nothing_bought_twice: true
