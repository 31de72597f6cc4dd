# Runs three replicas and a fake cloud with its agents on one host, for trying out the image. Each replica is configured
# as if on a separate host. Build the image with `deploy/image.sh`, then run:
#
#   docker-compose -f deploy/compose.yaml up -d                       # or docker compose
#   docker-compose -f deploy/compose.yaml exec r1 navarch status
#
# Every call needs a token. `navarch` in a replica's container uses the admin token that the replica generates at each start,
# and each machine gets its own join credential. To call from elsewhere, run `navarch token create` in a replica's container, or
# set NAVARCH_AUTH_TOKEN for `up`.

x-container: &container
  image: ${NAVARCH_IMAGE:-navarch:dev}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

x-replica: &replica
  <<: *container
  networks: [control]
  restart: unless-stopped
  # Allows time to transfer leadership (at most two seconds) and to flush pending writes.
  stop_grace_period: 30s
  # The replicas can start in any order once their certificates exist.
  depends_on:
    certificates: {condition: service_completed_successfully}

services:
  # Generates certificates for evaluation only: the CA key is in the same volume. In production, generate them on a
  # separate host and give each replica only its three files.
  certificates:
    <<: *container
    command: [tls, init, /etc/navarch/tls, --hosts, "r1,r2,r3"]
    network_mode: none
    healthcheck: {disable: true}
    volumes: ["tls:/etc/navarch/tls"]

  r1:
    <<: *replica
    environment: &environment
      NAVARCH_SERVER: https://r1:50051
      NAVARCH_AUTH_TOKEN:
      NAVARCH_AGENT_TOKEN:
    volumes:
      - ./compose/r1.yaml:/etc/navarch/replica.yaml:ro
      - ./compose/context.yaml:/etc/navarch/context.yaml:ro
      - tls:/etc/navarch/tls:ro
      - r1:/var/lib/navarch

  r2:
    <<: *replica
    environment:
      <<: *environment
      NAVARCH_SERVER: https://r2:50051
    volumes:
      - ./compose/r2.yaml:/etc/navarch/replica.yaml:ro
      - ./compose/context.yaml:/etc/navarch/context.yaml:ro
      - tls:/etc/navarch/tls:ro
      - r2:/var/lib/navarch

  r3:
    <<: *replica
    environment:
      <<: *environment
      NAVARCH_SERVER: https://r3:50051
    volumes:
      - ./compose/r3.yaml:/etc/navarch/replica.yaml:ro
      - ./compose/context.yaml:/etc/navarch/context.yaml:ro
      - tls:/etc/navarch/tls:ro
      - r3:/var/lib/navarch

  # A fake cloud. Each launched instance runs an agent inside this process. Unlike a real cloud, it has no TLS and no token,
  # so do not publish its port.
  cloud:
    <<: *container
    networks: [control]
    restart: unless-stopped
    command:
      - fake-cloud
      - --listen=0.0.0.0:50101
      - --ledger=/var/lib/navarch/ledger
      - --provider=cloud
      - --agents-to=https://r1:50051,https://r2:50051,https://r3:50051
      - --ca-file=/etc/navarch/tls/ca.pem
    # The image's health check is for replicas, so it is disabled here.
    healthcheck: {disable: true}
    environment:
      NAVARCH_AGENT_TOKEN:
    depends_on:
      certificates: {condition: service_completed_successfully}
    volumes:
      - tls:/etc/navarch/tls:ro
      - cloud:/var/lib/navarch

networks:
  control: {driver: bridge}

volumes:
  tls:
  r1:
  r2:
  r3:
  cloud:
