# machines-are-used: after a restore, a node in maintenance that has been silent since keeps an extra machine
seed: 202382
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 0, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 0, nodes: 5, max_nodes: 8, spares: 1, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 8}},
  {at: 0, target: 1, fault: {kind: jobs, count: 10}},
  {at: 1216, target: 36, fault: {kind: partition, lasts: 120}},
  {at: 1293, target: 3, command: {kind: repeat-drain, deadline: 5400}},
  {at: 1445, target: 8, fault: {kind: vanish}},
  {at: 4542, target: 28, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 4542, target: 28, fault: {kind: unplaceable-jobs, count: 2, lasts: 10800, is_evident: false}},
  {at: 4951, target: 34, command: {kind: cordon, lasts: 4800, work: firmware-update}},
  {at: 5026, target: 19, command: {kind: restore, age: 120}},
  ]
---
# disruptions-have-reasons: the refused termination of a machine without a node is repeated although its pool needs it again
seed: 970001541
level: 4
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [1, 0], falls_back: false}}
events: [
  {at: 934, target: 0, fault: {kind: gang, nodes: 6, lasts: 3600, returns_every: 1800}},
  {at: 1560, target: 31, fault: {kind: termination-refusals, lasts: 1800}},
  ]
---
# waits-are-alerted: a lost orphan with a dead job raises no alert while it waits for a breaker that an operator has opened
seed: 970002122
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 6, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], rack_size: 5}
events: [
  {at: 1953, target: 11, fault: {kind: orphan, has_agent: true}},
  {at: 2146, target: 32, fault: {kind: dark-rack, lasts: 4800}},
  {at: 3309, target: 7, command: {kind: open-breaker, lasts: 2700}},
  {at: 4220, target: 14, fault: {kind: dead-machine, fixed_by: reboot}},
  ]
---
# pools-recover: jobs stop counting after they have waited beside nodes whose preflight check could not run
seed: 970003032
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 0, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: misspelled, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 1, fault: {kind: jobs, count: 10}},
  {at: 966, target: 0, command: {kind: cancel-operation, lasts: 4800}},
  {at: 1085, target: 0, fault: {kind: stray-job, lasts: 4800, listed_after: null}},
  {at: 1320, target: 0, command: {kind: retry-operation}},
  {at: 1567, target: 31, fault: {kind: endless-job}},
  ]
---
# pools-recover: the backoff that a returning multi-node job has caused also delays a small job
seed: 970003114
level: 4
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 4, max_nodes: 5, spares: 1, auto_replace: false, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [1, 12], falls_back: false, single_zone: true}}
events: [
  {at: 988, target: 1, fault: {kind: gang, nodes: 4, lasts: 57600, returns_every: 900}},
  {at: 4560, target: 1, fault: {kind: jobs, count: 1}},
  ]
---
# rollouts-keep-limit: after a restore, a rollout does not count the nodes that have failed since the snapshot
seed: 970004449
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 6, nodes: 6, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: karpenter, selects: false}}], site: {boot_minutes: 5, zones: [0, 3, 18], falls_back: true}}
events: [
  {at: 604, target: 1, fault: {kind: vanish}},
  {at: 612, target: 3, fault: {kind: vanish}},
  {at: 616, target: 4, fault: {kind: vanish}},
  {at: 620, target: 5, fault: {kind: vanish}},
  {at: 624, target: 6, fault: {kind: vanish}},
  {at: 1001, target: 2, command: {kind: cancel-operation, lasts: 1200}},
  {at: 1665, target: 35, command: {kind: rollout, action: replace, max_unavailable: 4, max_surge: null, deadline: 300}},
  {at: 1671, target: 34, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1675, target: 35, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1679, target: 36, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1683, target: 37, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1707, target: 33, command: {kind: restore, age: 240}},
  ]
---
# safeguards-apply: a node in maintenance whose machine is gone still counts toward an external pool's disruption budget
seed: 970007203
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 28, nodes: 28, max_nodes: 30, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: true}}]}
events: [
  {at: 1464, target: 4, command: {kind: drain, lasts: 4800, deadline: 3600}},
  {at: 1504, target: 4, fault: {kind: vanish}},
  {at: 2360, target: 1, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2376, target: 5, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2380, target: 6, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 3850, target: 1, fault: {kind: owner-scales, by: 1, announces: false}},
  ]
---
# pools-recover: a job that starts during `instance terminate` has no deadline, and its machine uses up the disruption budget
seed: 970008723
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 640, target: 0, fault: {kind: launch-refusals, error: rate-limited, lasts: 2340}},
  {at: 640, target: 0, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 875, target: 0, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 875, target: 0, fault: {kind: stopped-machine}},
  {at: 935, target: 0, command: {kind: terminate, deadline: 5400}},
  {at: 1797, target: 13, command: {kind: pause, lasts: 300}},
  {at: 1807, target: 13, command: {kind: cordon, lasts: 1200, work: driver-upgrade}},
  {at: 1994, target: 0, fault: {kind: stray-job, lasts: null, listed_after: null}},
  ]
---
# safeguards-apply: in adopt mode, the snapshot's request to replace a machine is shown as current
seed: 970009679
level: 4
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 4, nodes: 7, max_nodes: 10, spares: 1, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}], rack_size: 5}
events: [
  {at: 960, target: 0, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1333, target: 25, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 1737, target: 16, command: {kind: restore, age: 600}},
  ]
---
# faults-stop-work: a host repair that is accepted during the cloud's own maintenance clears a fault that it does not fix
seed: 104347
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 100, shared_nodes: true, resets_one_gpu: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: true, drain_deadline: 600}, {min_nodes: 0, nodes: 4, max_nodes: 6, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 6}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 3477, target: 36, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3481, target: 37, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3485, target: 38, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3592, target: 38, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 3807, target: 12, fault: {kind: jobs, count: 2}},
  {at: 4041, target: 10, command: {kind: uncordon}},
  {at: 4072, target: 38, command: {kind: uncordon}},
  {at: 4432, target: 38, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  ]
---
# pages-are-needed: a rack's breaker pages although the provider has just confirmed that its machines are gone
seed: 104363
level: 4
duration: 14400
setup: {workloads: absent, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 8, spares: 2, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 720, target: 0, command: {kind: restore, age: 900}},
  {at: 774, target: 9, fault: {kind: vanish}},
  {at: 778, target: 10, fault: {kind: vanish}},
  {at: 782, target: 11, fault: {kind: vanish}},
  {at: 786, target: 12, fault: {kind: vanish}},
  {at: 790, target: 13, fault: {kind: vanish}},
  {at: 794, target: 14, fault: {kind: vanish}},
  {at: 798, target: 15, fault: {kind: vanish}},
  {at: 802, target: 16, fault: {kind: vanish}},
  {at: 6640, target: 23, command: {kind: repair, action: repair-host}},
  {at: 6680, target: 23, fault: {kind: xid, code: 79, fixed_by: reboot}},
  ]
---
# jobs-survive: after a restore, a drain starts again with a `drain_deadline` that was lowered during it
seed: 180812458
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, strict_resets: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 12, max_nodes: 15, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 12, nodes: 12, max_nodes: 13, spares: 1, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1139, target: 39, fault: {kind: endless-job}},
  {at: 1159, target: 39, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 1951, target: 0, command: {kind: set-drain-deadline, deadline: 300}},
  {at: 2273, target: 5, command: {kind: restore, age: 780}},
  ]
---
# pages-are-needed: a breaker pages for nodes that have returned, while their scheduler is down and cannot confirm that
seed: 167920604
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, ignores_gpu_processes: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 960, target: 0, command: {kind: open-breaker, lasts: 2700}},
  {at: 1260, target: 6, fault: {kind: dark-rack, lasts: 2400}},
  {at: 3659, target: 11, fault: {kind: scheduler-outage, lasts: 960}},
  ]
---
# states-are-true: the finished drain of a node without a list of processes cannot be reopened
seed: 127
level: 4
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 8, max_nodes: 8, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1600, target: 37, command: {kind: drain, lasts: 3600, deadline: null}},
  {at: 4174, target: 16, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  ]
---
# dry-runs-are-true: a scale-down keeps a drained machine that its dry run names, if another drained one is lost
seed: 1
level: 4
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, job_gap: 3600, pools: [{min_nodes: 6, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 1, nodes: 14, max_nodes: 14, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}], site: {boot_minutes: 25, zones: [2, 10, 10], falls_back: true}}
events: [
  {at: 600, target: 0, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 960, target: 0, command: {kind: repair, action: replace}},
  {at: 970, target: 0, command: {kind: repair, action: replace}},
  {at: 1090, target: 0, command: {kind: toggle-auto-replace}},
  {at: 1100, target: 0, command: {kind: toggle-auto-replace}},
  {at: 1100, target: 0, fault: {kind: slow-agent, lasts: 120}},
  {at: 1100, target: 0, fault: {kind: termination-refusals, lasts: 600}},
  {at: 1202, target: 0, fault: {kind: stray-job, lasts: null, listed_after: null}},
  {at: 1693, target: 8, command: {kind: drain, lasts: 4800, deadline: 3600}},
  {at: 1703, target: 8, command: {kind: drain, lasts: 300, deadline: 3600}},
  {at: 1703, target: 8, fault: {kind: dead-agent, lasts: 1800}},
  {at: 1823, target: 8, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1823, target: 8, fault: {kind: slow-agent, lasts: 600}},
  {at: 2838, target: 35, command: {kind: drain, lasts: 3600, deadline: null}},
  {at: 2838, target: 35, command: {kind: drain, lasts: 3600, deadline: null}},
  {at: 2958, target: 35, command: {kind: scale, by: -2}},
  {at: 3248, target: 8, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  {at: 3756, target: 23, fault: {kind: vanish}},
  {at: 3760, target: 24, fault: {kind: vanish}},
  {at: 3764, target: 25, fault: {kind: vanish}},
  {at: 3768, target: 26, fault: {kind: vanish}},
  {at: 3772, target: 27, fault: {kind: vanish}},
  {at: 3776, target: 28, fault: {kind: vanish}},
  {at: 3780, target: 29, fault: {kind: vanish}},
  {at: 3784, target: 30, fault: {kind: vanish}},
  {at: 3831, target: 0, fault: {kind: vanish}},
  {at: 3841, target: 0, command: {kind: toggle-auto-replace}},
  {at: 4136, target: 28, fault: {kind: stray-job, lasts: 4800, listed_after: 120}},
  {at: 4140, target: 29, fault: {kind: webhook-outage, lasts: 660}},
  {at: 5284, target: 30, command: {kind: repeat-drain, deadline: null}},
  {at: 6888, target: 34, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 7070, target: 21, command: {kind: drain, lasts: 300, deadline: null}},
  ]
