# Configuration of each replica, and default options for `navarch` commands in its container. A StatefulSet has one
# template for all Pods, so each Pod selects its file by Pod name. The files differ only in that name. Providers, pools
# and settings are stored in the fleet state at first start; use `navarch apply` to change them afterwards.
apiVersion: v1
kind: ConfigMap
metadata:
  name: navarch
  labels: {app.kubernetes.io/name: navarch}
data:
  context.yaml: |
    ca_file: /etc/navarch-tls/ca.pem
  navarch-0.yaml: |
    cluster:
      replica: navarch-0
      data_dir: /var/lib/navarch/data
      peer_address: ":50052"
      advertise_address: "navarch-0.navarch-peers:50051"
      initial_replicas:
        - {name: navarch-0, address: "navarch-0.navarch-peers:50052"}
        - {name: navarch-1, address: "navarch-1.navarch-peers:50052"}
        - {name: navarch-2, address: "navarch-2.navarch-peers:50052"}
      join_key: /etc/navarch-tls/join.key
      tls:
        ca: /etc/navarch-tls/ca.pem
        cert: /etc/navarch-tls/navarch-0.navarch-peers.pem
        key: /etc/navarch-tls/navarch-0.navarch-peers-key.pem
    server:
      external_address: https://navarch:50051
      require_token: true
      tls: {cert: /etc/navarch-tls/navarch.pem, key: /etc/navarch-tls/navarch-key.pem}
  navarch-1.yaml: |
    cluster:
      replica: navarch-1
      data_dir: /var/lib/navarch/data
      peer_address: ":50052"
      advertise_address: "navarch-1.navarch-peers:50051"
      initial_replicas:
        - {name: navarch-0, address: "navarch-0.navarch-peers:50052"}
        - {name: navarch-1, address: "navarch-1.navarch-peers:50052"}
        - {name: navarch-2, address: "navarch-2.navarch-peers:50052"}
      join_key: /etc/navarch-tls/join.key
      tls:
        ca: /etc/navarch-tls/ca.pem
        cert: /etc/navarch-tls/navarch-1.navarch-peers.pem
        key: /etc/navarch-tls/navarch-1.navarch-peers-key.pem
    server:
      external_address: https://navarch:50051
      require_token: true
      tls: {cert: /etc/navarch-tls/navarch.pem, key: /etc/navarch-tls/navarch-key.pem}
  navarch-2.yaml: |
    cluster:
      replica: navarch-2
      data_dir: /var/lib/navarch/data
      peer_address: ":50052"
      advertise_address: "navarch-2.navarch-peers:50051"
      initial_replicas:
        - {name: navarch-0, address: "navarch-0.navarch-peers:50052"}
        - {name: navarch-1, address: "navarch-1.navarch-peers:50052"}
        - {name: navarch-2, address: "navarch-2.navarch-peers:50052"}
      join_key: /etc/navarch-tls/join.key
      tls:
        ca: /etc/navarch-tls/ca.pem
        cert: /etc/navarch-tls/navarch-2.navarch-peers.pem
        key: /etc/navarch-tls/navarch-2.navarch-peers-key.pem
    server:
      external_address: https://navarch:50051
      require_token: true
      tls: {cert: /etc/navarch-tls/navarch.pem, key: /etc/navarch-tls/navarch-key.pem}
