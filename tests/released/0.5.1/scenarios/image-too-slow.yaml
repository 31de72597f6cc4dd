name: image-too-slow
description: >-
  Machines take 12 minutes to boot, but `boot_timeout` is 10 minutes. Launch backoff limits the number of failed
  launches. With the default of 45 minutes, the pool becomes ready.
duration: 5h
config:
  server: {heartbeat_interval: 30s, autoscale_interval: 1m}
  instance_manager: {boot_timeout: 10m}
  providers: {cloud: {type: fake}}
  pools:
    training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 2, max_nodes: 4}
clouds:
  cloud: {boot_delay: 12m}
timeline:
  - at: 2h
    apply:
      config:
        server: {heartbeat_interval: 30s, autoscale_interval: 1m}
        providers: {cloud: {type: fake}}
        pools:
          training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 2, max_nodes: 4}
assertions:
  - name: at most eight machines are launched in the first two hours
    at: 2h
    machines_bought: {max: 8}
  - name: the event log records a launch backoff
    at: 0s
    within: 1h
    event: {kind: launch-backoff}
  - name: the pool becomes healthy once the timeout is longer
    at: 2h
    within: 2h
    pool: {name: training, size: 2, healthy: 2}
