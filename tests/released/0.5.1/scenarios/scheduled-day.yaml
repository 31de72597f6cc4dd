name: scheduled-day
description: A pool follows a schedule for one Monday, in Berlin time. It scales on load, within limits set by working hours.
start: "2026-03-02T00:00:00+01:00"
duration: 24h
config:
  server:
    heartbeat_interval: 60s
    heartbeat_timeout: 3m
    autoscale_interval: 1m
    health_check_interval: 5m
  providers:
    cloud: {type: fake}
  pools:
    office:
      provider: cloud
      instance_type: a100-1x
      region: eu
      min_nodes: 1
      max_nodes: 12
      cooldown: 10m
      autoscaling:
        type: scheduled
        time_zone: Europe/Berlin
        schedule:
          - {days: [monday, tuesday, wednesday, thursday, friday], start: 8, end: 18, min_nodes: 4, max_nodes: 12}
          - {start: 22, end: 24, min_nodes: 1, max_nodes: 2}
        fallback: {type: reactive, scale_up_at: 80, scale_down_at: 20}
clouds:
  cloud: {boot_delay: 3m}
timeline:
  - {at: 0s, load: {pool: office, to: 40}}
  - {at: 9h, load: {pool: office, to: 95, over: 30m}}
  - {at: 12h, load: {pool: office, to: 50, over: 10m}}
  - {at: 17h, load: {pool: office, to: 5, over: 30m}}
assertions:
  - name: the pool has one machine at night
    at: 10m
    throughout: 7h
    pool: {name: office, target: 1, size: 1, healthy: 1}
  - name: the pool grows to four machines at eight in the morning
    at: 8h
    within: 10m
    pool: {name: office, target: 4, healthy: 4}
  - name: the morning load grows the pool to between eight and twelve machines
    at: 9h
    within: 2h30m
    pool: {name: office, target: {min: 8, max: 12}, healthy: {min: 8}}
  - name: the pool shrinks to at most two machines in the evening
    at: 18h
    within: 4h
    pool: {name: office, target: {max: 2}, size: {max: 2}}
  - name: the pool stays at one or two machines late at night
    at: 23h
    throughout: 1h
    pool: {name: office, size: {min: 1, max: 2}}
  - name: the day costs at most half as much as running twelve machines all day
    spending: {max: 288}
  - lost_nodes: 0
  - peak: {pool: office, max: 12}
  - nothing_bought_twice: true
