name: window-ends
description: >-
  A schedule raises the minimum size during working hours. When the window ends, the machines launched for it are
  terminated.
start: "2026-03-06T12:00:00Z"
duration: 12h
config:
  server: {heartbeat_interval: 60s, heartbeat_timeout: 3m, autoscale_interval: 1m}
  providers: {cloud: {type: fake}}
  pools:
    office:
      provider: cloud
      instance_type: a100-1x
      min_nodes: 0
      max_nodes: 10
      autoscaling:
        type: scheduled
        schedule:
          - {days: [monday, tuesday, wednesday, thursday, friday], start: 8, end: 18, min_nodes: 6, max_nodes: 10}
assertions:
  - name: the pool has six machines on Friday afternoon
    at: 0s
    within: 10m
    pool: {name: office, size: 6, healthy: 6}
  - name: the pool shrinks to zero machines on Friday evening
    at: 6h
    within: 1h
    pool: {name: office, size: 0}
  - name: the pool stays empty at night
    at: 8h
    throughout: 4h
    pool: {name: office, size: 0}
