# Replica r2 of compose.yaml. The three files differ only in the replica name.
cluster:
  replica: r2
  data_dir: /var/lib/navarch
  peer_address: ":50052"
  advertise_address: "r2:50051"
  initial_replicas:
    - {name: r1, address: "r1:50052"}
    - {name: r2, address: "r2:50052"}
    - {name: r3, address: "r3:50052"}
  tls: {ca: tls/ca.pem, cert: tls/r2.pem, key: tls/r2-key.pem}
  join_key: tls/join.key

server:
  require_token: true
  tls: {cert: tls/r2.pem, key: tls/r2-key.pem}
  heartbeat_interval: 5s

providers:
  cloud: {type: http, url: "http://cloud:50101"}

pools:
  training:
    provider: cloud
    instance_type: h100-8x
    region: local
    user_data: agent
    min_nodes: 2
    max_nodes: 8
