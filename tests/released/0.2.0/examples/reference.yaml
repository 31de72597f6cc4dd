# Every key of a replica's configuration file, with its default where one is given as `default`. Durations are like 30s, 1m30s or
# 24h; relative paths are taken from this file's folder; an unknown key is an error that names the nearest one.
# `navarch config validate FILE` checks a file.
#
# `cluster` is this replica's own, and so are the keys `address`, `external_address`, `tls`, `require_token`, `metrics`, `secrets` and
# `backup` of `server`. All the rest is the fleet's: it enters the log when the group is formed, and `navarch apply -f FILE` changes it from then on.

cluster:
  replica: r1                             # default r1: 1 to 63 letters, digits, `-`, `_` and `.`
  data_dir: /var/lib/navarch              # log and snapshots; default navarch-data in the working folder
  peer_address: ":50052"                  # where it listens for the other replicas; default 127.0.0.1:50052
  advertise_peer_address: 10.0.0.1:50052  # where they reach it; default its entry below, else `peer_address`
  advertise_address: 10.0.0.1:50051       # where clients reach it; default `server.external_address`
  initial_replicas:                       # of a new group, the same in every file; none for one that is added later
    - {name: r1, address: "10.0.0.1:50052"}
    - {name: r2, address: "10.0.0.2:50052"}
    - {name: r3, address: "10.0.0.3:50052"}
  timings:                                # a killed leader is replaced after `election_max`, its lease, and a random part of the two
    heartbeat: 80ms                       # default
    election_min: 200ms                   # default
    election_max: 400ms                   # default
  snapshot_every: 200000                  # default; entries of the log between two snapshots, and up to 1.8 times as many
  tls: {ca: tls/ca.pem, cert: tls/10.0.0.1.pem, key: tls/10.0.0.1-key.pem}  # needed unless all peers are on loopback
  join_key: tls/join.key                  # by which machines prove that they were bought; the same file on all replicas

server:
  address: ":50051"                       # default
  external_address: https://navarch.example:50051  # what agents are told to call; default `address`
  tls: {cert: tls/10.0.0.1.pem, key: tls/10.0.0.1-key.pem}  # the public port then speaks TLS alone
  heartbeat_interval: 30s                 # default; nodes are told a longer one where all beats would be more than allowed below
  heartbeat_timeout: 90s                  # default three intervals: a node that is silent for longer may be declared lost
  health_check_interval: 60s              # default
  autoscale_interval: 30s                 # default
  enabled_health_checks: [boot, nvml, xid]  # default
  # health_policy: policy.yaml            # rules in CEL; default the built-in policy (`navarch policy validate`)
  max_registered_nodes: 200000            # default
  max_heartbeats_per_second: 20000        # default, of the whole fleet
  max_registrations_per_second: 1000      # default: the pace at which unknown nodes are told to register
  require_token: false                    # default; true: nobody is answered without a token, but for probes
  metrics: open                           # default; anonymous: without series that name nodes; token: for those who may read the whole fleet
  secrets:                                # which variable of the environment may be sent where; default any anywhere, but our own tokens
    BMC_PASSWORD: ["https://10.1.0.8"]
    RACK_TOKEN: ["https://machines.example"]
    LAMBDA_API_KEY: ["https://cloud.lambda.ai"]
    SLURM_TOKEN: ["https://slurm.example"]
    SLURM_JWT: ["http://slurm.example:6820"]
    PROMETHEUS_TOKEN: ["http://127.0.0.1:9090"]
  shared_agent_token: accept              # default; refuse: NAVARCH_AGENT_TOKEN admits nobody, each node has a secret of its own
  backup:                                 # the leader saves snapshots by its own file: give all replicas the same
    every: 1h                             # required, at least 1s; 1h is on the hour, UTC
    keep: 48                              # default; files in the directory, of which only older backups of this cluster are removed
    directory: /var/lib/navarch-backups   # default `cluster.data_dir` with -backups after it
    command: [/usr/local/bin/copy-backup, --to, "s3://bucket"]  # run with each finished file's path as its last argument
  breaker:                                # stops losses and replacements while too many nodes are in trouble at once
    window: 10m                           # default, or `heartbeat_timeout` if that is longer
    open_above_percent: 55                # default; and more than two nodes
    close_below_percent: 30               # default
    losses_a_minute_percent: 10           # default; of a pool, at least one node
  notifier:
    type: webhook                         # default noop: nobody is told; slurm; kubernetes; custom: of an embedding program
    webhook:
      cordon_url: https://slurm.example/cordon
      uncordon_url: https://slurm.example/uncordon
      drain_url: https://slurm.example/drain         # a 4xx but 408 and 429 refuses the drain
      drain_status_url: https://slurm.example/drained  # GET with ?node_id=, until {"drained": true}
      health_url: https://slurm.example/health       # each change of a node's health, at least once
      timeout: 30s                                   # default
      headers: {Authorization: "Bearer ${SLURM_TOKEN}"}  # from the leader's environment
    # kubernetes: {kubeconfig: cluster.yaml, context: gpus}  # default: the cluster that the replicas run in
  notifications:                          # none: nobody is told of what wants a person
    url_env: SLACK_URL                    # or url: https://... where it is no secret
    template: '{"text": "{{status}}: {{text_escaped}}"}'  # default: all places, as fields
    headers: {X-Team: gpus}
    timeout: 10s                          # default

instance_manager:
  registration_timeout: 10m               # default: a machine whose agent does not register is given up
  stale_check_interval: 1m                # default
  retain_terminated: 24h                  # default: how long records of what is gone stay
  launch_timeout: 5m                      # default: how long an order may have no answer before `explain` says so
  orphan_sweep_interval: 2m               # default: how often providers are searched for machines without a record
  orphan_min_age: 5m                      # default
  orphans: terminate                      # default; or report
  min_ready_time: 5m                      # default, half of registration_timeout: a machine that is of no use earlier never served
  launch_backoff: 2m                      # default, a fifth of it: first pause after such machines; it doubles, up to 60 times as long

providers:
  rack:                                   # docs/provider-protocol.md is the protocol
    type: http                            # http, fake (`navarch fake-cloud`), custom, or a cloud of docs/clouds.md
    url: https://machines.example/navarch
    token_env: RACK_TOKEN                 # a variable of every replica's environment
    ca_file: rack-ca.pem                  # default the system's authorities
    region: eu                            # for pools that name none
    zone: eu-1
    max_calls_per_second: 50              # default
    max_concurrent_calls: 32              # default, of ordering and of giving back each
    launches_per_minute: 600              # default what the cloud's documents allow
    mode: buy                             # default; observe: nothing is bought or terminated
  toy: {type: fake, url: "http://127.0.0.1:9000", gpu_count: 8}
  lambda:
    type: lambda
    region: us-east-1
    api_key_env: LAMBDA_API_KEY           # default
    image: lambda-stack-24-04             # a family or an id; default Lambda's own choice
    file_systems: [datasets]              # attached to each machine
  aws:
    type: aws
    region: us-east-1
    regions: [us-east-1, us-west-2]       # default `region`; pools may use these
    credentials: environment              # default: AWS_ACCESS_KEY_ID ..., else the file of the AWS CLI; instance: the machine's role
    profile: gpu                          # of the file of the AWS CLI
    metadata_url: http://169.254.169.254  # default; asked only with `credentials: instance`
    image: ami-0abc                       # default the newest Deep Learning Base AMI
    images: {us-west-2: ami-0def}         # by region
    disk_gb: 500                          # default the image's
    subnets: {us-east-1a: subnet-0a, us-east-1b: subnet-0b}  # by zone; default the default VPC's
    security_groups: [sg-0a]
    instance_profile: gpu-node            # the machine's role
    prices: {p5.48xlarge: 55.04}          # US dollars an hour, which AWS and Google do not tell; for `strategy: cost`
  gcp:
    type: gcp
    project: my-project                   # default that of the credentials
    zone: us-central1-a
    credentials_file: /etc/navarch/gcp.json  # default GOOGLE_APPLICATION_CREDENTIALS; `credentials: instance` asks the machine
    image: projects/my-project/global/images/family/gpu  # default Ubuntu with NVIDIA's driver
    disk_type: hyperdisk-balanced         # default what the machine type takes
    network: global/networks/default      # default
    subnetwork: regions/us-central1/subnetworks/gpu
    service_account: gpu-node@my-project.iam.gserviceaccount.com
  racks:
    type: static                          # machines of your own, over SSH
    hosts:
      - {address: 10.0.0.7, ssh_port: 22, instance_type: h100-8x, zone: row-1, gpu_count: 8, price_per_hour: 9.5}  # port: default
      - {address: 10.0.0.8, instance_type: h100-8x, bmc_url: "https://10.1.0.8", bmc_user: navarch, bmc_password_env: BMC_PASSWORD}
      - {address: 10.0.0.9, instance_type: h100-8x, out_of_service: true}  # neither asked nor used
    ssh_user: root                        # default; another one needs `sudo` without a password
    ssh_private_key_path: /etc/navarch/racks_key  # on every replica; default the keys of the replica's user
    ssh_known_hosts_path: /etc/navarch/racks_known_hosts  # default: a host's key is trusted at first contact
    wipe_command: /usr/local/sbin/wipe-scratch  # run on a host before it is free again
  trial:
    type: docker                          # containers of the leading replica's machine
    image: navarch:dev                    # required; one that has the agent, like that of deploy/image.sh
    socket: /var/run/docker.sock          # default
    network: host                         # default Docker's own
    gpus: fake                            # default: agents pretend to have them; nvidia: those of the machine
  pods:
    type: kubernetes
    image: registry.example/navarch:1     # required; one that has the agent
    kubeconfig: /etc/navarch/kubeconfig   # on every replica; default the cluster that the replicas are Pods of
    context: gpus                         # default the file's current one
    namespace: training                   # default the context's
    kind: pod                             # default, and all that there is
    gpus: nvidia                          # default; or fake
    gpu_count: 8                          # of types that are no abstract ones
    node_selectors: {h100-8x: "gpu.nvidia.com/class=H100"}  # by instance type; default the nodes' own type, unless it is an abstract one
    schedule_timeout: 2m                  # default: a Pod that has no node by then is deleted, and others are asked

pools:
  training:
    provider: rack                        # or `providers`, as below
    instance_type: h100-8x                # required; the provider's own name, or an abstract one
    region: eu                            # default the provider's
    zones: [eu-1, eu-2]                   # machines are spread over them; default the provider's
    ssh_keys: [ops]                       # default those of `defaults`
    labels: {team: research}              # on every machine, at most 64
    user_data: agent                      # default at clouds: machines boot with a cloud-config that starts the agent; or none
    # user_data_file: machine.yaml        # or a text of your own, in which ${NAVARCH_JOIN} becomes the agent's token
    agent_package: https://packages.example/navarch.deb  # default: the program of a replica
    min_nodes: 2                          # default 0
    max_nodes: 8                          # required
    spares: 1                             # default 0: machines beyond the target that wait to step in, within max_nodes
    # spares_from: other-pool             # a pool of the same machines whose spares step in here, too
    max_repurchases_per_hour: 10          # default: the target, and at least 10; machines that are bought again, not growth
    notifier:                             # default `server.notifier`
      type: slurm
      slurm:
        url: http://slurm.example:6820    # of slurmrestd
        jwt_key_file: /etc/navarch/jwt.key  # on every replica; or token_env: SLURM_JWT
        user: root                        # default
    workload:                             # which jobs are for this pool
      partition: train                    # default the pool's name; Kubernetes: node_labels: {gpu: h100}
      drain_deadline: 48h                 # default none: a scale-down waits as long as jobs run
    budget:                               # none: it may cost whatever it does
      dollars_a_month: 50000
      at: [80%, 100%]                     # default: people are told at these marks
      then: hold                          # default tell; hold: above it only lost machines are bought again
    cooldown: 5m                          # default: how long after a change by load the next one waits
    scale_up_cooldown: 30s                # default `cooldown`
    scale_down_cooldown: 20m              # default `cooldown`
    autoscaling:                          # none: the pool keeps the size that it is scaled to
      type: queue                         # by the jobs that wait or run; demand: as Slurm or Kubernetes list them
      jobs_per_node: 10                   # default
    metrics:
      order: [pushed, prometheus, heartbeats]  # default: each figure from the first that has it
      prometheus:
        url: http://127.0.0.1:9090
        queries:
          queue_depth: sum(slurm_jobs{partition="training"})
          pending_jobs: sum(slurm_pending{partition="training"})
          utilization: avg(gpu_utilization)    # percent, 0 to 100
        timeout: 5s                       # default, at most 1m
        token_env: PROMETHEUS_TOKEN       # or `username` and `password_env` for basic authentication
    health:
      unhealthy_after: 2                  # default: unhealthy reports in a row
      auto_replace: true                  # default true without a `health` block, false in one that does not say it
      repair: [reset-gpu, reboot, replace] # default with `auto_replace`; the agents have to allow the first two
      host_repair_timeout: 24h              # default: how long `repair-host` may take
      preflight: check-gpus               # what a new machine has to pass before it takes work; default: nothing
      replace_at_once_percent: 20         # default, of the target, at least one machine
      replace_per_hour_percent: 10        # default
    setup_commands:                       # run over SSH on each new machine, in this order; default none. See docs/configuration.md
      - curl -fsSLo /tmp/navarch https://files.example/navarch && sudo install /tmp/navarch /usr/local/bin/
      - sudo navarch agent --server {{.ControlPlane}} --node-id {{.NodeID}} --pool {{.Pool}} &
    ssh_user: ubuntu                      # default that of `defaults`
    ssh_private_key_path: ~/.ssh/navarch  # required with setup_commands; a file on each replica; default that of `defaults`
    ip_wait_timeout: 15m                  # default: until the provider tells the machine's address
    ssh_timeout: 10m                      # default: until the machine lets the replica in
    ssh_connect_timeout: 30s              # default, of one attempt
    command_timeout: 5m                   # default, of each command
  inference:
    providers:
      - {name: rack, priority: 1, regions: [eu, us]}
      - {name: toy, priority: 2, weight: 3, instance_type: h100-8x}
      - {name: aws, priority: 3, market: spot, on_demand_base: 2}  # two on demand, the others on the spot market
      - {name: aws, priority: 4, market: reserved, reservation: cr-0abc}  # or on-demand, reservation-bound, capacity-block, flex
    strategy: priority                    # default; or cost, availability, round-robin
    instance_type: h100-8x
    max_nodes: 20
    autoscaling:
      type: composite                     # several strategies
      mode: max                           # default; or min, avg
      strategies:                         # also spelled `autoscalers`
        - {type: reactive, scale_up_at: 80, scale_down_at: 20}  # default; percent of utilisation
        - type: scheduled
          time_zone: Europe/Berlin        # default UTC
          schedule:
            - {days: [monday, friday], start: 9, end: 18, min_nodes: 4, max_nodes: 20}  # hours, `end` exclusive, 24 allowed
          fallback:
            type: predictive
            lookback_window: 10           # default; samples, one an `autoscale_interval` of the last 5 minutes
            growth_factor: 1.2            # default
            fallback: {type: reactive}

defaults:                                 # for pools that do not say
  ssh_keys: [ops]
  ssh_user: ubuntu                        # default
  ssh_private_key_path: /etc/navarch/id
  health: {unhealthy_after: 2, auto_replace: true}
