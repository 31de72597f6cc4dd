# A production fleet: a Slurm partition on AWS, with repairs, spares, a cost budget, alerts and single sign-on.
# `navarch init` writes each replica's own settings: addresses, TLS, tokens and backups. Add the URLs of Slurm and of
# the identity provider to `server.secrets` there, under SLURM_JWT and OIDC_SECRET.
# docs/configuration.md lists what this file needs. All names, IDs and prices are examples.

server:
  scheduler:
    type: slurm
    slurm: {url: "https://slurm:6820", jwt_key_file: /etc/navarch/jwt.key}
  notifications:                        # alerts for operators
    url_env: SLACK_URL
    template: '{"text": "{{status}}: {{text_escaped}}"}'

identity:
  issuers:
    corp:
      url: https://id.example
      audience: navarch
      client_secret_env: OIDC_SECRET
      rules:
        - {claim: groups, has: gpu-admins, role: admin}
        - {claim: groups, has: research, role: viewer}

providers:
  aws:
    type: aws
    mode: observe                       # launches and terminates nothing until you remove this line
    region: us-east-1
    subnets: {us-east-1a: subnet-0a}    # private, with a NAT gateway
    security_groups: [sg-0efa]          # allows all traffic from and to itself
    prices: {p5.48xlarge: {on-demand: 55.04, capacity-block: 31.46}}

pools:
  training:
    instance_type: h100-8x
    image: ami-0abc
    disk_gb: 500
    efa: true
    providers:
      - {name: aws, priority: 1, market: capacity-block, reservation: cr-0abc}
      - {name: aws, priority: 2}        # on demand

    min_nodes: 8
    max_nodes: 20                       # includes spares and replacements
    spares: 2
    autoscaling: {type: demand}
    scale_up_cooldown: 30s
    scale_down_cooldown: 20m
    budget: {dollars_a_month: 400000, then: hold}

    scheduler: {partition: train}
    health: {preflight: check-gpus}
    maintenance_windows:                # for rollouts; repairs do not wait
      - {days: [saturday, sunday], start: 22, end: 6, time_zone: America/New_York}

    join_script_text: |
      #!/bin/sh
      set -eu
      cat >/etc/default/slurmd <<END
      SLURMD_OPTIONS="-Z --instance-id=$NAVARCH_NODE_ID --conf 'Gres=gpu:h100:8 Feature=training State=DRAIN Reason=\"navarch: joining\"'"
      END
      systemctl enable slurmd
      systemctl restart slurmd
