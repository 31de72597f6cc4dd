# One of three replicas on separate machines. The three files differ only in `replica`,
# `advertise_address` and the certificate. `navarch tls init` creates the certificates and `join.key`.

cluster:
  replica: r1
  data_dir: /var/lib/navarch
  peer_address: ":50052"
  advertise_address: 10.0.0.1:50051
  initial_replicas:
    - {name: r1, address: "10.0.0.1:50052"}
    - {name: r2, address: "10.0.0.2:50052"}
    - {name: r3, address: "10.0.0.3:50052"}
  timings: {heartbeat: 80ms, election_min: 200ms, election_max: 400ms}
  tls: {ca: tls/ca.pem, cert: tls/10.0.0.1.pem, key: tls/10.0.0.1-key.pem}
  join_key: tls/join.key

server:
  address: ":50051"
  external_address: https://navarch.example:50051
  tls: {cert: tls/10.0.0.1.pem, key: tls/10.0.0.1-key.pem}
  require_token: true                   # create the first token with `admin.token` of the data directory
  secrets:                              # the only variables that may be sent, and where to
    RACK_TOKEN: ["https://machines.example"]

providers:
  rack:
    type: http
    url: https://machines.example/navarch
    token_env: RACK_TOKEN

pools:
  training:
    provider: rack
    instance_type: h100-8x
    min_nodes: 4
    max_nodes: 16
