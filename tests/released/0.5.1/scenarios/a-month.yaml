name: a-month
description: >-
  20 training jobs on 10,000 reserved GPUs for 30 days, with published failure rates. --compare runs four strategies.
duration: 720h
config:
  providers: {cloud: {type: fake}}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      region: eu
      min_nodes: 1250
      max_nodes: 1266
      health: {repair: [reset-gpu, reboot, repair-host, replace], host_repair_timeout: 72h}
clouds:
  cloud: {boot_delay: 8m, shutdown_delay: 1m}
# Every strategy pays for the same hosts. Without spares, 16 hosts are idle and available for replacements.
# The repair times and `invisible_percent` are based on the 298 hardware faults in stepfun-ai/InfiniteHBD-Trace.
reservation: {machines: 1266, host_repair_time: {median: 33h, mean: 189h}}
spares: 16
jobs:
  - {pool: training, count: 2, machines: 256, checkpoint_interval: 30m, restart_time: 5m}
  - {pool: training, count: 6, machines: 64, checkpoint_interval: 30m, restart_time: 5m}
  - {pool: training, count: 11, machines: 32, checkpoint_interval: 30m, restart_time: 5m}
  - {pool: training, count: 1, machines: 2, checkpoint_interval: 30m, restart_time: 5m}
failures:
  # Meta's clusters RSC-1 and RSC-2: arXiv 2410.21680.
  per_1000_node_days: [6.5, 2.3]
  by_hand: 60m
  invisible_percent: 24
  time_to_find: 60m
  # The weights are the 419 unexpected interruptions in table 5 of the Llama 3 report, arXiv 2407.21783. The report
  # gives neither symptoms nor repairs, so `how`, `mended_by` and the even split of its 148 faulty GPUs are assumptions.
  kinds:
    faulty-gpu: {weight: 74, how: xid, xid: 79, mended_by: reboot}
    faulty-gpu-for-good: {weight: 74, how: xid, xid: 79, mended_by: repair-host}
    gpu-memory: {weight: 91, how: xid, xid: 48, mended_by: reset-gpu}  # HBM3 72, SRAM 19
    gpu-system-processor: {weight: 17, how: xid, xid: 119, mended_by: reset-gpu}
    gpu-thermal-or-corrupt: {weight: 12, how: xid, xid: 79, mended_by: repair-host}
    network: {weight: 35, how: silent, mended_by: reboot}
    host-maintenance: {weight: 32, how: silent, mended_by: reboot}
    host-hardware: {weight: 21, how: silent, mended_by: repair-host}  # NIC, SSD, power, chassis, board, CPU, memory
    software: {weight: 63, how: job}  # bugs 54, NCCL time-outs 7, dependencies 2
assertions:
  - name: jobs lose less than 4 % of their 7,200,000 GPU-hours
    gpu_hours_lost: {total: {min: 1, max: 288000}}
  - name: less than 1,000 of those GPU-hours are spent waiting for a decision
    gpu_hours_lost: {decision: {max: 1000}}
  - name: the operator is paged at most once a week
    pages: {max: 4}
  - peak: {pool: training, max: 1266}
  - nothing_bought_twice: true
