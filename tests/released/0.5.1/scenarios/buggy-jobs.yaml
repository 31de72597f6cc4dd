name: buggy-jobs
description: >-
  Buggy jobs crash on several machines in turn, and one crashes on four machines simultaneously. The GPUs are healthy,
  so no machine is replaced.
duration: 3h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 1m, health_check_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      min_nodes: 8
      max_nodes: 10
      health: {auto_replace: true, unhealthy_after: 2}
timeline:
  - {at: 10m, fail: {pool: training, nodes: 1, how: xid, xid: 13}}
  - {at: 25m, fail: {pool: training, nodes: 1, how: xid, xid: 31}}
  - {at: 40m, fail: {pool: training, nodes: 1, how: xid, xid: 31}}
  - {at: 55m, fail: {pool: training, nodes: 1, how: xid, xid: 94}}
  - {at: 1h10m, fail: {pool: training, nodes: 4, how: xid, xid: 45}}
  - {at: 1h30m, fail: {pool: training, nodes: 1, how: xid, xid: 43}}
assertions:
  - name: every machine stays in service
    at: 5m
    throughout: 2h55m
    pool: {name: training, size: 8, healthy: 8}
  - machines_bought: 8
  - replacements: 0
