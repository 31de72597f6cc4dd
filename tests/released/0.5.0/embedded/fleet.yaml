# The initial configuration of the embedded replica. The application supplies the provider and scheduler of type `custom`,
# the metrics source `x-jobs`, and the pool's autoscaler, which is not named in this file.
cluster:
  replica: embedded
  peer_address: "127.0.0.1:0"

server:
  address: "127.0.0.1:0"
  heartbeat_interval: 30s
  heartbeat_timeout: 90s
  autoscale_interval: 30s
  scheduler: {type: custom}

instance_manager:
  registration_timeout: 10m

providers:
  racks: {type: custom, gpu_count: 8}

pools:
  training:
    provider: racks
    instance_type: h100-8x
    min_nodes: 1
    max_nodes: 6
    cooldown: 1h
    metrics: {order: [x-jobs]}
    health: {unhealthy_after: 2, auto_replace: false}
