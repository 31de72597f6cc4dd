# The health policy that holds where none is configured. What XIDs mean: xid/catalogue.tsv.
version: v1

metadata:
  name: built-in
  description: What GPU errors mean where no health policy is configured.

rules:
  - name: cloud-takes-machine
    description: The cloud has told that it takes the machine back, or maintains its host.
    condition: has(event.metrics.notice)
    result: unhealthy

  - name: driver-wants-reboot
    description: The driver requests a reboot. As a rule of its own, it also takes effect after an XID that needs only a reset.
    condition: event.xid.action == "reboot" && event.metrics.xid_code == 154
    result: unhealthy

  - name: fatal-xid
    description: The GPU does not work again without a repair.
    condition: event.event_type == "xid" && event.xid.action in ["reset-gpu", "reboot", "replace"]
    result: unhealthy

  - name: other-xid
    description: An error of the program that ran, or one that the GPU recovers from.
    condition: event.event_type == "xid"
    result: degraded

  - name: fatal-switch-error
    description: An NVSwitch has failed, and with it the links between the GPUs.
    condition: |
      event.system == "DCGM_HEALTH_WATCH_NVSWITCH" && has(event.metrics.fatal) && event.metrics.fatal == true
    result: unhealthy

  - name: dcgm-failure
    description: DCGM reports a recognized hardware failure. XIDs that DCGM reports are XID events instead.
    condition: has(event.metrics.dcgm_health) && event.metrics.dcgm_health == "failure"
    result: unhealthy

  - name: driver-lost-gpu
    description: The driver cannot start a GPU.
    condition: |
      event.event_type == "driver_error" && has(event.metrics.gpu_lost) && event.metrics.gpu_lost == true
    result: unhealthy

  - name: gpu-wants-repair
    description: The driver says that a GPU needs a reset or the machine a restart, or a broken memory row stays in use.
    condition: |
      (has(event.metrics.recovery_action) && event.metrics.recovery_action in [1, 2, 4, 6, 7])
        || has(event.metrics.row_remap_failed)
    result: unhealthy

  - name: repair-at-next-reset
    description: Memory that is replaced at the next reset; the GPU works on.
    condition: |
      has(event.metrics.recovery_action) || has(event.metrics.row_remap_pending)
        || has(event.metrics.page_retirement_pending)
    result: degraded

  - name: double-bit-ecc
    description: Memory errors that cannot be corrected.
    condition: |
      event.event_type == "ecc_dbe"
        || (event.system == "DCGM_HEALTH_WATCH_MEM"
          && has(event.metrics.ecc_dbe_count) && event.metrics.ecc_dbe_count > 0)
    result: unhealthy

  - name: many-single-bit-ecc
    description: Corrected memory errors, but too many of them.
    condition: has(event.metrics.ecc_sbe_count) && event.metrics.ecc_sbe_count > 100
    result: degraded

  - name: critical-temperature
    description: The GPU is about to shut down.
    condition: |
      (event.event_type == "thermal" || event.system == "DCGM_HEALTH_WATCH_THERMAL")
        && has(event.metrics.temperature) && event.metrics.temperature >= 95
    result: unhealthy

  - name: high-temperature
    description: The GPU is slowing itself down.
    condition: |
      (event.event_type == "thermal" || event.system == "DCGM_HEALTH_WATCH_THERMAL")
        && has(event.metrics.temperature) && event.metrics.temperature >= 85
    result: degraded

  - name: nvlink
    description: Trouble between GPUs.
    condition: event.event_type == "nvlink" || event.system == "DCGM_HEALTH_WATCH_NVLINK"
    result: degraded

  - name: pcie
    description: Trouble on the bus.
    condition: event.event_type == "pcie" || event.system == "DCGM_HEALTH_WATCH_PCIE"
    result: degraded

  - name: power
    description: Trouble with power.
    condition: event.event_type == "power" || event.system == "DCGM_HEALTH_WATCH_POWER"
    result: degraded

  - name: dcgm-warning
    description: DCGM reports a warning, or a failure that is not recognized.
    condition: has(event.metrics.dcgm_health)
    result: degraded

  - name: nothing-known
    description: Everything else.
    condition: "true"
    result: healthy
