# Scenarios that once failed, because of a bug in Navarch or in the oracle.
seed: 8
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 25, nodes: 25, max_nodes: 26, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 800, target: 20, command: {kind: scale, by: -2}},
  {at: 1258, target: 13, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1262, target: 14, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1266, target: 15, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1660, target: 17, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 1778, target: 1, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 3199, target: 16, command: {kind: scheduler-cordon, lasts: 1200, work: driver-upgrade}},
  {at: 3199, target: 16, command: {kind: scale, by: -2}},
  {at: 3199, target: 16, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3199, target: 16, command: {kind: pause, lasts: 300}},
  {at: 3200, target: 23, fault: {kind: bad-launches, defect: no-agent, count: 1}},
  {at: 3210, target: 23, fault: {kind: dead-agent, lasts: 180}},
  {at: 3330, target: 23, fault: {kind: dead-agent, lasts: null}},
  {at: 3501, target: 33, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 4072, target: 27, fault: {kind: dead-agent, lasts: 1800}},
  {at: 4076, target: 28, fault: {kind: dead-agent, lasts: 1800}},
  {at: 4080, target: 29, fault: {kind: dead-agent, lasts: 1800}},
  {at: 4084, target: 30, fault: {kind: dead-agent, lasts: 1800}},
  {at: 4088, target: 31, fault: {kind: dead-agent, lasts: 1800}},
  {at: 4244, target: 28, command: {kind: cancel-operation, lasts: 4800}},
  {at: 4742, target: 27, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: 0, deadline: 300}},
  {at: 4890, target: 36, fault: {kind: dead-agent, lasts: null}},
  {at: 5073, target: 39, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 5073, target: 39, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 5822, target: 27, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 6182, target: 27, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 6182, target: 27, fault: {kind: bad-launches, defect: slow-boot, count: 1}},
  {at: 6542, target: 27, command: {kind: pause, lasts: 1200}},
  ]
---
seed: 41
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 10, nodes: 10, max_nodes: 10, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1566, target: 37, fault: {kind: leader-change}},
  {at: 1964, target: 37, command: {kind: cancel-operation, lasts: 2700}},
  {at: 2384, target: 39, command: {kind: restore, age: 840}},
  {at: 2504, target: 39, fault: {kind: orphan, has_agent: true}},
  {at: 2719, target: 34, fault: {kind: partition, lasts: 120}},
  {at: 2723, target: 35, fault: {kind: partition, lasts: 120}},
  {at: 2727, target: 36, fault: {kind: partition, lasts: 120}},
  {at: 2731, target: 37, fault: {kind: partition, lasts: 120}},
  {at: 2735, target: 38, fault: {kind: partition, lasts: 120}},
  {at: 2739, target: 39, fault: {kind: partition, lasts: 120}},
  {at: 4235, target: 22, fault: {kind: partition, lasts: 600}},
  {at: 4235, target: 22, fault: {kind: partition, lasts: 120}},
  {at: 5364, target: 18, command: {kind: scheduler-cordon, lasts: 1200, work: firmware-update}},
  {at: 5364, target: 18, command: {kind: scheduler-cordon, lasts: 4800, work: firmware-update}},
  {at: 6043, target: 5, fault: {kind: leader-change}},
  {at: 6053, target: 5, fault: {kind: partition, lasts: 600}},
  {at: 6345, target: 24, fault: {kind: leader-change}},
  {at: 6370, target: 24, command: {kind: retry-operation}},
  {at: 6714, target: 36, command: {kind: observe, lasts: 2700}},
  ]
---
seed: 57
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 9, spares: 2, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 720, target: 0, fault: {kind: notice, notice: maintenance, lead: 1200, withdrawn_after: null}},
  {at: 760, target: 0, command: {kind: scale, by: 1}},
  {at: 1120, target: 0, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 1194, target: 0, command: {kind: cancel-operation, lasts: 4800}},
  {at: 2034, target: 29, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2044, target: 29, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2157, target: 29, command: {kind: retry-operation}},
  {at: 2163, target: 29, command: {kind: rollout, action: upgrade, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 2173, target: 29, command: {kind: retry-operation}},
  {at: 4297, target: 22, fault: {kind: orphan, has_agent: true}},
  ]
---
seed: 64
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 2484, target: 33, command: {kind: observe, lasts: 4800}},
  {at: 3102, target: 17, command: {kind: drain, lasts: 1200, deadline: 300}},
  {at: 3134, target: 19, command: {kind: observe, lasts: 1200}},
  {at: 3144, target: 19, fault: {kind: leader-change}},
  {at: 3184, target: 19, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 3544, target: 19, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 3925, target: 29, command: {kind: scale, by: -1}},
  {at: 6261, target: 30, command: {kind: toggle-auto-replace}},
  {at: 6292, target: 38, command: {kind: observe, lasts: 4800}},
  {at: 6504, target: 2, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6508, target: 3, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6512, target: 4, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6583, target: 12, command: {kind: observe, lasts: 1200}},
  {at: 6583, target: 12, fault: {kind: orphan, has_agent: true}},
  {at: 6583, target: 12, command: {kind: open-breaker, lasts: 1200}},
  {at: 6621, target: 30, command: {kind: scheduler-cordon, lasts: 1200, work: firmware-update}},
  {at: 6624, target: 2, command: {kind: drain, lasts: 300, deadline: 3600}},
  ]
---
seed: 119
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1404, target: 24, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 1641, target: 16, command: {kind: drain, lasts: 300, deadline: 3600}},
  {at: 2416, target: 24, command: {kind: scheduler-cordon, lasts: 4800, work: null}},
  {at: 2550, target: 29, fault: {kind: scheduler-outage, lasts: 600}},
  {at: 2575, target: 25, command: {kind: rollout, action: flawed-upgrade, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 2776, target: 24, fault: {kind: full-disk, lasts: 5400}},
  {at: 2877, target: 7, fault: {kind: full-disk, lasts: 1800}},
  {at: 2910, target: 29, command: {kind: drain, lasts: 1200, deadline: 300}},
  {at: 3175, target: 25, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 3175, target: 25, command: {kind: restore, age: 840}},
  {at: 3889, target: 28, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 3899, target: 28, command: {kind: drain, lasts: 1200, deadline: null}},
  {at: 4019, target: 28, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 4019, target: 28, fault: {kind: partition, lasts: 2400}},
  {at: 5726, target: 35, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 5803, target: 27, fault: {kind: partition, lasts: 120}},
  {at: 5846, target: 35, command: {kind: pause, lasts: 300}},
  {at: 6944, target: 10, command: {kind: pause, lasts: 4800}},
  {at: 7304, target: 10, command: {kind: toggle-auto-replace}},
  ]
---
seed: 253
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 600, pools: [{min_nodes: 2, nodes: 4, max_nodes: 8, spares: 2, auto_replace: false, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 717, target: 18, command: {kind: drain, lasts: 1200, deadline: 3600}},
  {at: 853, target: 15, fault: {kind: scheduler-outage, lasts: 1020}},
  {at: 893, target: 15, fault: {kind: scheduler-outage, lasts: 60}},
  {at: 903, target: 15, fault: {kind: bad-launches, defect: fails-preflight, count: 1}},
  {at: 1672, target: 8, fault: {kind: partition, lasts: 120}},
  {at: 2745, target: 18, fault: {kind: vanish}},
  {at: 2785, target: 18, command: {kind: scale, by: 2}},
  {at: 4739, target: 17, command: {kind: restore, age: 600}},
  {at: 4779, target: 17, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 4809, target: 17, command: {kind: rollout, action: replace, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 4819, target: 17, command: {kind: drain, lasts: 2700, deadline: null}},
  {at: 4829, target: 17, fault: {kind: restart-errors, error: server-error, count: 2}},
  {at: 5189, target: 17, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 5255, target: 11, command: {kind: open-breaker, lasts: 2700}},
  {at: 5375, target: 11, fault: {kind: orphan, has_agent: false}},
  {at: 5415, target: 11, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 5542, target: 14, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 5662, target: 14, command: {kind: restore, age: 420}},
  {at: 5702, target: 14, fault: {kind: vanish}},
  {at: 5706, target: 15, fault: {kind: vanish}},
  {at: 5710, target: 16, fault: {kind: vanish}},
  {at: 5714, target: 17, fault: {kind: vanish}},
  {at: 5718, target: 18, fault: {kind: vanish}},
  {at: 5722, target: 19, fault: {kind: vanish}},
  {at: 5726, target: 20, fault: {kind: vanish}},
  {at: 5772, target: 19, command: {kind: cancel-operation, lasts: 1200}},
  {at: 6020, target: 20, command: {kind: cancel-operation, lasts: 300}},
  {at: 6113, target: 16, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 6390, target: 16, command: {kind: cancel-operation, lasts: 1200}},
  ]
---
seed: 492
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 7, nodes: 7, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 4, command: {kind: rollout, action: upgrade, max_unavailable: 4, max_surge: null, deadline: 300}},
  {at: 690, target: 1, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 730, target: 1, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 734, target: 2, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 738, target: 3, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 742, target: 4, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 746, target: 5, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 750, target: 6, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 754, target: 7, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 850, target: 1, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 865, target: 6, command: {kind: retry-operation}},
  {at: 890, target: 1, command: {kind: cordon, lasts: 4800, work: null}},
  {at: 960, target: 0, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 971, target: 1, command: {kind: retry-operation}},
  {at: 1000, target: 0, command: {kind: drain, lasts: 4800, deadline: null}},
  {at: 1000, target: 0, command: {kind: drain, lasts: 300, deadline: 300}},
  {at: 1102, target: 3, command: {kind: cancel-operation, lasts: 2700}},
  {at: 2025, target: 26, command: {kind: restore, age: 300}},
  {at: 4766, target: 35, command: {kind: restore, age: 420}},
  {at: 4886, target: 35, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 5246, target: 35, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 5366, target: 35, command: {kind: drain, lasts: 4800, deadline: 3600}},
  ]
---
seed: 565
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 2, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 650, target: 19, fault: {kind: jobs, count: 3}},
  {at: 705, target: 4, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 705, target: 4, fault: {kind: jobs, count: 1}},
  {at: 1974, target: 14, command: {kind: set-spares, spares: 2}},
  {at: 1984, target: 14, command: {kind: toggle-auto-replace}},
  {at: 2169, target: 9, command: {kind: cordon, lasts: 2700, work: driver-upgrade}},
  {at: 3178, target: 25, fault: {kind: unplaceable-jobs, count: 3, lasts: 3600, is_evident: false}},
  {at: 3443, target: 23, fault: {kind: bad-launches, defect: interrupts-preflight, count: 1}},
  {at: 3685, target: 5, fault: {kind: partition, lasts: 120}},
  {at: 3809, target: 3, fault: {kind: jobs, count: 2}},
  {at: 3963, target: 15, fault: {kind: unplaceable-jobs, count: 2, lasts: 10800, is_evident: false}},
  {at: 4364, target: 13, fault: {kind: full-disk, lasts: 5400}},
  {at: 4374, target: 13, command: {kind: uncordon}},
  {at: 4572, target: 29, command: {kind: scheduler-cordon, lasts: 1200, work: driver-upgrade}},
  {at: 4734, target: 13, command: {kind: set-spares, spares: 1}},
  {at: 5715, target: 8, command: {kind: uncordon}},
  {at: 5715, target: 8, command: {kind: repair, action: reset-gpu}},
  {at: 6209, target: 5, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 6209, target: 5, fault: {kind: unplaceable-jobs, count: 3, lasts: 3600, is_evident: false}},
  {at: 6514, target: 31, command: {kind: rollout, action: reset-gpu, max_unavailable: 1, max_surge: null, deadline: 300}},
  {at: 6560, target: 30, fault: {kind: orphan, has_agent: false}},
  {at: 6570, target: 30, command: {kind: repair, action: reboot}},
  {at: 6690, target: 30, fault: {kind: full-disk, lasts: 5400}},
  {at: 6694, target: 31, fault: {kind: full-disk, lasts: 5400}},
  {at: 6698, target: 32, fault: {kind: full-disk, lasts: 5400}},
  {at: 6702, target: 33, fault: {kind: full-disk, lasts: 5400}},
  {at: 6706, target: 34, fault: {kind: full-disk, lasts: 5400}},
  {at: 6707, target: 13, fault: {kind: bad-launches, defect: interrupts-preflight, count: 2}},
  {at: 6710, target: 35, fault: {kind: full-disk, lasts: 5400}},
  {at: 6714, target: 36, fault: {kind: full-disk, lasts: 5400}},
  ]
---
seed: 765
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 600, target: 0, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 720, target: 0, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 1793, target: 33, fault: {kind: dead-agent, lasts: 1800}},
  {at: 3104, target: 19, command: {kind: repair, action: repair-host}},
  {at: 6945, target: 25, fault: {kind: launch-refusals, error: server-error, lasts: 1800}},
  {at: 6945, target: 25, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 6949, target: 26, fault: {kind: launch-refusals, error: server-error, lasts: 1800}},
  {at: 6953, target: 27, fault: {kind: launch-refusals, error: server-error, lasts: 1800}},
  {at: 6957, target: 28, fault: {kind: launch-refusals, error: server-error, lasts: 1800}},
  {at: 6961, target: 29, fault: {kind: launch-refusals, error: server-error, lasts: 1800}},
  {at: 6965, target: 30, fault: {kind: launch-refusals, error: server-error, lasts: 1800}},
  {at: 7160, target: 19, fault: {kind: dead-agent, lasts: 180}},
  {at: 7305, target: 25, fault: {kind: dead-agent, lasts: 180}},
  {at: 7520, target: 19, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  ]
---
seed: 1147
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 6, max_nodes: 8, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1193, target: 28, fault: {kind: partition, lasts: 600}},
  {at: 1894, target: 2, fault: {kind: xid, code: 119, fixed_by: reboot}},
  {at: 2398, target: 36, fault: {kind: launch-refusals, error: capacity, lasts: 180}},
  {at: 2402, target: 37, fault: {kind: launch-refusals, error: capacity, lasts: 180}},
  {at: 2406, target: 38, fault: {kind: launch-refusals, error: capacity, lasts: 180}},
  {at: 2410, target: 39, fault: {kind: launch-refusals, error: capacity, lasts: 180}},
  {at: 3894, target: 30, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 4103, target: 17, fault: {kind: partition, lasts: 2400}},
  {at: 5364, target: 10, fault: {kind: partition, lasts: 2400}},
  {at: 5368, target: 11, fault: {kind: partition, lasts: 2400}},
  {at: 5374, target: 10, fault: {kind: partition, lasts: 600}},
  {at: 5695, target: 10, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  ]
---
seed: 1327
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 4, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 874, target: 10, fault: {kind: restart-errors, error: server-error, count: 2}},
  {at: 960, target: 0, fault: {kind: dead-agent, lasts: 1800}},
  {at: 994, target: 10, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 1000, target: 0, command: {kind: scheduler-cordon, lasts: 4800, work: null}},
  {at: 1010, target: 0, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2199, target: 31, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 2239, target: 31, fault: {kind: bad-launches, defect: slow-boot, count: 1}},
  {at: 2370, target: 32, command: {kind: scheduler-cordon, lasts: 300, work: firmware-update}},
  {at: 2370, target: 32, fault: {kind: dead-agent, lasts: null}},
  {at: 2599, target: 31, fault: {kind: restart-errors, error: rate-limited, count: 8}},
  {at: 4453, target: 7, command: {kind: rollout, action: reboot, max_unavailable: 1, max_surge: null, deadline: 300}},
  {at: 4962, target: 12, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 5831, target: 36, command: {kind: scheduler-cordon, lasts: 2700, work: null}},
  {at: 5871, target: 36, fault: {kind: scheduler-outage, lasts: 300}},
  {at: 6057, target: 35, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 6253, target: 7, command: {kind: scheduler-cordon, lasts: 1200, work: firmware-update}},
  {at: 6263, target: 7, fault: {kind: bad-launches, defect: fails-preflight, count: 1}},
  {at: 6263, target: 7, fault: {kind: dead-agent, lasts: 180}},
  {at: 6267, target: 8, fault: {kind: dead-agent, lasts: 180}},
  {at: 6271, target: 9, fault: {kind: dead-agent, lasts: 180}},
  {at: 6876, target: 36, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 6990, target: 3, fault: {kind: dead-agent, lasts: 1800}},
  ]
---
seed: 1338
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 9, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 658, target: 28, fault: {kind: leader-change}},
  {at: 1109, target: 2, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  {at: 1149, target: 2, fault: {kind: orphan, has_agent: true}},
  {at: 1441, target: 10, fault: {kind: leader-change}},
  {at: 2969, target: 28, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 4175, target: 6, command: {kind: scale, by: -1}},
  {at: 4535, target: 6, command: {kind: uncordon}},
  {at: 4655, target: 6, fault: {kind: vanish}},
  {at: 4655, target: 6, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 4769, target: 28, command: {kind: set-spares, spares: 2}},
  {at: 4809, target: 28, command: {kind: scheduler-cordon, lasts: 4800, work: firmware-update}},
  {at: 6067, target: 15, command: {kind: restore, age: 1080}},
  {at: 6894, target: 7, command: {kind: restore, age: 960}},
  {at: 6904, target: 7, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 7264, target: 7, fault: {kind: orphan, has_agent: true}},
  {at: 7274, target: 7, fault: {kind: leader-change}},
  ]
---
seed: 1356
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 5, max_nodes: 5, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: true, drain_deadline: 600}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 6}},
  {at: 0, target: 1, fault: {kind: jobs, count: 10}},
  {at: 1077, target: 24, fault: {kind: scheduler-outage, lasts: 960}},
  {at: 1843, target: 19, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 1843, target: 19, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: false}},
  {at: 3559, target: 8, command: {kind: drain, lasts: 300, deadline: 3600}},
  {at: 3861, target: 14, command: {kind: scheduler-cordon, lasts: 2700, work: driver-upgrade}},
  {at: 3901, target: 14, command: {kind: scheduler-cordon, lasts: 4800, work: driver-upgrade}},
  {at: 4226, target: 29, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 4226, target: 29, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: false}},
  {at: 4624, target: 12, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 4624, target: 12, fault: {kind: scheduler-outage, lasts: 360}},
  {at: 4638, target: 10, fault: {kind: partition, lasts: 2400}},
  {at: 4642, target: 11, fault: {kind: partition, lasts: 2400}},
  {at: 4646, target: 12, fault: {kind: partition, lasts: 2400}},
  {at: 4881, target: 10, command: {kind: cancel-operation, lasts: 2700}},
  {at: 5115, target: 11, command: {kind: cancel-operation, lasts: 4800}},
  {at: 7031, target: 5, command: {kind: drain, lasts: 300, deadline: 3600}},
  {at: 7397, target: 5, command: {kind: retry-operation}},
  ]
---
seed: 1397
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 1, nodes: 7, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 600, target: 33, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 683, target: 34, command: {kind: scale, by: 2}},
  {at: 720, target: 0, command: {kind: scale, by: -1}},
  {at: 736, target: 29, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 736, target: 29, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 740, target: 30, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 744, target: 31, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 748, target: 32, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 752, target: 33, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 756, target: 34, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 760, target: 35, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 764, target: 36, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1822, target: 35, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 3391, target: 14, fault: {kind: orphan, has_agent: true}},
  {at: 4004, target: 3, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 4014, target: 3, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4024, target: 3, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 4034, target: 3, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 4038, target: 4, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 4042, target: 5, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 4046, target: 6, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 4050, target: 7, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 6891, target: 32, command: {kind: open-breaker, lasts: 300}},
  ]
---
seed: 1564
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 720, target: 0, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 772, target: 5, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 840, target: 0, command: {kind: restore, age: 300}},
  {at: 850, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 854, target: 1, fault: {kind: dead-agent, lasts: 180}},
  {at: 858, target: 2, fault: {kind: dead-agent, lasts: 180}},
  {at: 862, target: 3, fault: {kind: dead-agent, lasts: 180}},
  {at: 1132, target: 5, fault: {kind: dead-agent, lasts: 180}},
  {at: 1252, target: 5, command: {kind: scheduler-cordon, lasts: 4800, work: firmware-update}},
  {at: 1252, target: 5, fault: {kind: orphan, has_agent: true}},
  {at: 1256, target: 6, fault: {kind: orphan, has_agent: true}},
  {at: 1262, target: 5, command: {kind: repair, action: reboot}},
  {at: 1262, target: 5, command: {kind: scheduler-cordon, lasts: 4800, work: firmware-update}},
  {at: 1382, target: 5, command: {kind: cordon, lasts: 1200, work: firmware-update}},
  {at: 1382, target: 5, fault: {kind: dead-agent, lasts: 180}},
  {at: 1742, target: 5, fault: {kind: vanish}},
  {at: 2165, target: 19, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2169, target: 20, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2173, target: 21, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2175, target: 19, fault: {kind: vanish}},
  {at: 2175, target: 19, command: {kind: restore, age: 720}},
  {at: 2177, target: 22, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2181, target: 23, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2185, target: 24, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2189, target: 25, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2193, target: 26, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  ]
---
seed: 1576
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 8, nodes: 8, max_nodes: 10, spares: 1, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 863, target: 32, command: {kind: pause, lasts: 2700}},
  {at: 899, target: 15, command: {kind: repair, action: reset-gpu}},
  {at: 903, target: 32, command: {kind: pause, lasts: 1200}},
  {at: 1263, target: 32, command: {kind: pause, lasts: 4800}},
  {at: 1350, target: 32, command: {kind: cancel-operation, lasts: 2700}},
  {at: 1566, target: 22, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 1623, target: 32, command: {kind: repair, action: repair-host}},
  {at: 1884, target: 32, command: {kind: retry-operation}},
  {at: 1983, target: 32, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2103, target: 32, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2683, target: 37, command: {kind: pause, lasts: 2700}},
  {at: 3088, target: 11, command: {kind: repair, action: replace}},
  {at: 3537, target: 11, command: {kind: retry-operation}},
  {at: 4474, target: 32, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4617, target: 11, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 4737, target: 11, command: {kind: pause, lasts: 300}},
  {at: 4834, target: 32, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 5097, target: 11, command: {kind: pause, lasts: 4800}},
  {at: 5425, target: 5, command: {kind: pause, lasts: 1200}},
  ]
---
seed: 1658
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 7, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 38, command: {kind: rollout, action: replace, max_unavailable: 4, max_surge: 0, deadline: 300}},
  {at: 670, target: 37, fault: {kind: orphan, has_agent: true}},
  {at: 1314, target: 37, command: {kind: cordon, lasts: 2700, work: driver-upgrade}},
  {at: 1354, target: 37, fault: {kind: full-disk, lasts: 5400}},
  {at: 1358, target: 38, fault: {kind: full-disk, lasts: 5400}},
  {at: 1362, target: 39, fault: {kind: full-disk, lasts: 5400}},
  {at: 1366, target: 40, fault: {kind: full-disk, lasts: 5400}},
  {at: 1521, target: 6, command: {kind: cordon, lasts: 4800, work: firmware-update}},
  {at: 2363, target: 21, fault: {kind: full-disk, lasts: 300}},
  {at: 2470, target: 39, command: {kind: repair, action: replace}},
  {at: 2590, target: 39, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 3189, target: 14, command: {kind: scheduler-cordon, lasts: 1200, work: firmware-update}},
  {at: 3309, target: 14, command: {kind: repair, action: reset-gpu}},
  {at: 3429, target: 14, command: {kind: repair, action: reboot}},
  {at: 3429, target: 14, fault: {kind: restart-errors, error: rate-limited, count: 2}},
  {at: 5159, target: 38, command: {kind: cordon, lasts: 1200, work: driver-upgrade}},
  {at: 5199, target: 38, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5559, target: 38, command: {kind: scale, by: -1}},
  {at: 6214, target: 5, command: {kind: uncordon}},
  {at: 6574, target: 5, command: {kind: uncordon}},
  {at: 6574, target: 5, command: {kind: uncordon}},
  {at: 6584, target: 5, command: {kind: repair, action: reboot}},
  {at: 6624, target: 5, fault: {kind: full-disk, lasts: 5400}},
  ]
---
seed: 1927
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 11, nodes: 21, max_nodes: 23, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 15, command: {kind: rollout, action: reboot, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 819, target: 11, command: {kind: drain, lasts: 4800, deadline: 300}},
  {at: 1030, target: 27, fault: {kind: scheduler-outage, lasts: 1020}},
  {at: 1075, target: 25, fault: {kind: dead-agent, lasts: 1800}},
  {at: 1179, target: 11, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 1189, target: 11, fault: {kind: full-disk, lasts: 300}},
  {at: 1193, target: 12, fault: {kind: full-disk, lasts: 300}},
  {at: 1197, target: 13, fault: {kind: full-disk, lasts: 300}},
  {at: 1199, target: 11, command: {kind: cordon, lasts: 2700, work: null}},
  {at: 1201, target: 14, fault: {kind: full-disk, lasts: 300}},
  {at: 1205, target: 15, fault: {kind: full-disk, lasts: 300}},
  {at: 1209, target: 16, fault: {kind: full-disk, lasts: 300}},
  {at: 1435, target: 25, fault: {kind: dead-agent, lasts: null}},
  {at: 2016, target: 10, fault: {kind: partition, lasts: 2400}},
  {at: 2016, target: 10, command: {kind: pause, lasts: 1200}},
  {at: 4444, target: 5, command: {kind: cordon, lasts: 300, work: firmware-update}},
  {at: 4444, target: 5, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: 30}},
  {at: 4454, target: 5, fault: {kind: notice, notice: maintenance, lead: 1200, withdrawn_after: null}},
  {at: 4454, target: 5, fault: {kind: full-disk, lasts: 1800}},
  {at: 4454, target: 5, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 5311, target: 13, fault: {kind: orphan, has_agent: false}},
  {at: 6097, target: 33, fault: {kind: wrong-termination}},
  ]
---
seed: 1964
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 60, pools: [{min_nodes: 2, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 720, target: 0, fault: {kind: leader-change}},
  {at: 1559, target: 2, fault: {kind: vanish}},
  {at: 1640, target: 1, fault: {kind: scheduler-outage, lasts: 720}},
  {at: 1759, target: 2, command: {kind: cancel-operation, lasts: 2700}},
  {at: 1919, target: 2, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2039, target: 2, fault: {kind: leader-change}},
  {at: 2737, target: 11, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: 30}},
  {at: 2857, target: 11, fault: {kind: scheduler-outage, lasts: 360}},
  {at: 3035, target: 11, command: {kind: cancel-operation, lasts: 2700}},
  {at: 3037, target: 8, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: 900}},
  {at: 3397, target: 8, fault: {kind: leader-change}},
  {at: 4524, target: 3, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 4524, target: 3, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4528, target: 4, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4532, target: 5, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4564, target: 3, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: 180}},
  {at: 4582, target: 4, command: {kind: retry-operation}},
  {at: 4685, target: 11, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 30}},
  {at: 5702, target: 19, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 6062, target: 19, fault: {kind: vanish}},
  {at: 6391, target: 28, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 6751, target: 28, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 6751, target: 28, fault: {kind: scheduler-outage, lasts: 60}},
  {at: 7111, target: 28, fault: {kind: leader-change}},
  ]
---
seed: 2012
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 5, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 600, target: 0, command: {kind: rollout, action: upgrade, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 610, target: 0, command: {kind: cordon, lasts: 1200, work: driver-upgrade}},
  {at: 620, target: 0, command: {kind: cordon, lasts: 2700, work: driver-upgrade}},
  {at: 660, target: 0, fault: {kind: vanish}},
  {at: 671, target: 0, command: {kind: pause-rollout, lasts: 1200}},
  {at: 1269, target: 9, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 1629, target: 9, fault: {kind: full-disk, lasts: 5400}},
  {at: 3440, target: 22, fault: {kind: dead-agent, lasts: 180}},
  {at: 3444, target: 23, fault: {kind: dead-agent, lasts: 180}},
  {at: 3448, target: 24, fault: {kind: dead-agent, lasts: 180}},
  {at: 3452, target: 25, fault: {kind: dead-agent, lasts: 180}},
  {at: 3800, target: 22, fault: {kind: vanish}},
  {at: 4070, target: 18, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 4487, target: 26, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 4847, target: 26, fault: {kind: full-disk, lasts: 1800}},
  {at: 4847, target: 26, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 4847, target: 26, command: {kind: repair, action: reset-gpu}},
  {at: 4857, target: 26, fault: {kind: dead-agent, lasts: null}},
  {at: 5654, target: 2, fault: {kind: xid, code: 48, fixed_by: reboot}},
  {at: 5874, target: 34, command: {kind: repair, action: reset-gpu}},
  {at: 6694, target: 11, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 7002, target: 1, command: {kind: cordon, lasts: 4800, work: null}},
  {at: 7002, target: 1, fault: {kind: xid, code: 48, fixed_by: reboot}},
  {at: 7122, target: 1, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  ]
---
seed: 2038
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [repair-host], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 1, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 1734, target: 21, fault: {kind: leader-change}},
  {at: 1734, target: 21, command: {kind: uncordon}},
  {at: 1740, target: 20, fault: {kind: orphan, has_agent: false}},
  {at: 2062, target: 5, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2422, target: 5, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 2542, target: 5, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 2856, target: 7, fault: {kind: leader-change}},
  {at: 2866, target: 7, fault: {kind: restart-errors, error: server-error, count: 2}},
  {at: 3202, target: 7, command: {kind: cancel-operation, lasts: 300}},
  {at: 3350, target: 9, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 5535, target: 19, command: {kind: cordon, lasts: 300, work: null}},
  {at: 5895, target: 19, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5905, target: 19, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 6202, target: 19, command: {kind: retry-operation}},
  {at: 6265, target: 19, fault: {kind: orphan, has_agent: true}},
  {at: 6385, target: 19, fault: {kind: restart-errors, error: rate-limited, count: 2}},
  ]
---
seed: 2106
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 13, max_nodes: 13, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: burn-in, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 610, target: 0, fault: {kind: vanish}},
  {at: 610, target: 0, command: {kind: scale, by: -1}},
  {at: 741, target: 23, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 751, target: 23, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 871, target: 23, command: {kind: drain, lasts: 300, deadline: 300}},
  {at: 1167, target: 29, fault: {kind: bad-launches, defect: interrupts-preflight, count: 2}},
  {at: 1503, target: 7, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 1503, target: 7, command: {kind: open-breaker, lasts: 1200}},
  {at: 2279, target: 7, command: {kind: drain, lasts: 2700, deadline: null}},
  {at: 2696, target: 33, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 2700, target: 34, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 2704, target: 35, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 2708, target: 36, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 2712, target: 37, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 2884, target: 39, command: {kind: scale, by: 3}},
  {at: 3056, target: 33, fault: {kind: restart-errors, error: rate-limited, count: 2}},
  {at: 3968, target: 3, fault: {kind: bad-launches, defect: interrupts-preflight, count: 2}},
  {at: 4419, target: 26, fault: {kind: partition, lasts: 120}},
  {at: 6102, target: 15, command: {kind: open-breaker, lasts: 2700}},
  {at: 6212, target: 27, fault: {kind: vanish}},
  {at: 6216, target: 28, fault: {kind: vanish}},
  {at: 6572, target: 27, fault: {kind: bad-launches, defect: no-agent, count: 1}},
  ]
---
seed: 2121
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 4, nodes: 4, max_nodes: 4, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 1911, target: 21, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 2618, target: 3, command: {kind: rollout, action: replace, max_unavailable: 4, max_surge: 0, deadline: 300}},
  {at: 3218, target: 3, fault: {kind: partition, lasts: 600}},
  {at: 4955, target: 0, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 6424, target: 38, fault: {kind: restart-errors, error: server-error, count: 8}},
  {at: 6428, target: 39, fault: {kind: restart-errors, error: server-error, count: 8}},
  {at: 6432, target: 40, fault: {kind: restart-errors, error: server-error, count: 8}},
  {at: 6436, target: 41, fault: {kind: restart-errors, error: server-error, count: 8}},
  {at: 6440, target: 42, fault: {kind: restart-errors, error: server-error, count: 8}},
  ]
---
seed: 2273
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 640, target: 0, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5476, target: 11, fault: {kind: orphan, has_agent: true}},
  {at: 5501, target: 2, command: {kind: cordon, lasts: 4800, work: null}},
  {at: 5541, target: 2, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: 180}},
  {at: 5779, target: 2, command: {kind: cancel-operation, lasts: 300}},
  ]
---
seed: 2387
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1074, target: 21, fault: {kind: partition, lasts: 2400}},
  {at: 1074, target: 21, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 1078, target: 22, fault: {kind: partition, lasts: 2400}},
  {at: 1084, target: 21, command: {kind: restore, age: 600}},
  {at: 1094, target: 21, command: {kind: restore, age: 660}},
  {at: 1094, target: 21, command: {kind: open-breaker, lasts: 1200}},
  {at: 2073, target: 19, command: {kind: observe, lasts: 2700}},
  {at: 4212, target: 16, fault: {kind: xid, code: 79, fixed_by: repair-host}},
  {at: 4270, target: 12, command: {kind: restore, age: 60}},
  {at: 4332, target: 16, command: {kind: pause, lasts: 300}},
  {at: 4345, target: 32, command: {kind: toggle-auto-replace}},
  {at: 4372, target: 16, command: {kind: scale, by: -2}},
  {at: 4412, target: 16, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4705, target: 32, command: {kind: restore, age: 540}},
  {at: 4745, target: 32, fault: {kind: partition, lasts: 2400}},
  {at: 5758, target: 17, command: {kind: restore, age: 1200}},
  {at: 5758, target: 17, command: {kind: scale, by: 3}},
  {at: 5758, target: 17, command: {kind: scale, by: -3}},
  {at: 5883, target: 19, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 6140, target: 37, fault: {kind: dead-agent, lasts: 180}},
  {at: 6144, target: 38, fault: {kind: dead-agent, lasts: 180}},
  {at: 6148, target: 39, fault: {kind: dead-agent, lasts: 180}},
  {at: 6152, target: 40, fault: {kind: dead-agent, lasts: 180}},
  {at: 6156, target: 41, fault: {kind: dead-agent, lasts: 180}},
  {at: 6160, target: 42, fault: {kind: dead-agent, lasts: 180}},
  ]
---
seed: 2663
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 7, nodes: 7, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: full-disk, lasts: 300}},
  {at: 640, target: 0, fault: {kind: xid, code: 119, fixed_by: repair-host}},
  {at: 2078, target: 26, fault: {kind: orphan, has_agent: false}},
  {at: 2082, target: 27, fault: {kind: orphan, has_agent: false}},
  {at: 2086, target: 28, fault: {kind: orphan, has_agent: false}},
  {at: 2090, target: 29, fault: {kind: orphan, has_agent: false}},
  {at: 2094, target: 30, fault: {kind: orphan, has_agent: false}},
  {at: 2098, target: 31, fault: {kind: orphan, has_agent: false}},
  {at: 2102, target: 32, fault: {kind: orphan, has_agent: false}},
  {at: 2813, target: 18, fault: {kind: wrong-termination}},
  {at: 4764, target: 9, fault: {kind: orphan, has_agent: true}},
  {at: 5124, target: 9, fault: {kind: full-disk, lasts: 5400}},
  {at: 6647, target: 11, command: {kind: pause, lasts: 4800}},
  {at: 7007, target: 11, command: {kind: observe, lasts: 4800}},
  {at: 7088, target: 9, command: {kind: open-breaker, lasts: 2700}},
  {at: 7448, target: 9, command: {kind: restore, age: 540}},
  {at: 7448, target: 9, fault: {kind: vanish}},
  {at: 7448, target: 9, command: {kind: observe, lasts: 1200}},
  ]
---
seed: 3025
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 3, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 779, target: 10, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1505, target: 38, command: {kind: open-breaker, lasts: 4800}},
  {at: 1515, target: 38, fault: {kind: partition, lasts: 600}},
  {at: 1635, target: 38, command: {kind: open-breaker, lasts: 300}},
  {at: 2042, target: 36, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 3990, target: 28, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 3990, target: 28, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5317, target: 33, command: {kind: open-breaker, lasts: 4800}},
  {at: 5345, target: 38, command: {kind: open-breaker, lasts: 300}},
  {at: 5772, target: 30, command: {kind: open-breaker, lasts: 2700}},
  ]
---
seed: 3453
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 720, target: 0, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 724, target: 1, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 728, target: 2, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 732, target: 3, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 736, target: 4, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 740, target: 5, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 760, target: 0, fault: {kind: restart-errors, error: server-error, count: 2}},
  {at: 760, target: 0, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 903, target: 1, command: {kind: cancel-operation, lasts: 1200}},
  {at: 1620, target: 4, fault: {kind: wrong-termination}},
  {at: 4260, target: 30, fault: {kind: partition, lasts: 600}},
  {at: 4264, target: 31, fault: {kind: partition, lasts: 600}},
  {at: 4268, target: 32, fault: {kind: partition, lasts: 600}},
  {at: 4272, target: 33, fault: {kind: partition, lasts: 600}},
  {at: 4276, target: 34, fault: {kind: partition, lasts: 600}},
  {at: 4280, target: 35, fault: {kind: partition, lasts: 600}},
  {at: 4429, target: 30, command: {kind: cancel-operation, lasts: 2700}},
  {at: 5665, target: 9, fault: {kind: restart-errors, error: rate-limited, count: 8}},
  ]
---
seed: 3492
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 3, nodes: 3, max_nodes: 4, spares: 0, auto_replace: false, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 2006, target: 39, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2029, target: 39, command: {kind: cancel-operation, lasts: 300}},
  {at: 3502, target: 21, fault: {kind: notice, notice: maintenance, lead: 43200, withdrawn_after: null}},
  {at: 3515, target: 2, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 3542, target: 21, fault: {kind: scheduler-outage, lasts: 60}},
  {at: 4128, target: 25, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 4128, target: 25, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4488, target: 25, fault: {kind: orphan, has_agent: false}},
  {at: 4498, target: 25, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 4858, target: 25, fault: {kind: orphan, has_agent: true}},
  {at: 4898, target: 25, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 6672, target: 31, fault: {kind: scheduler-outage, lasts: 720}},
  {at: 6672, target: 31, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 6876, target: 31, command: {kind: retry-operation}},
  {at: 6935, target: 13, fault: {kind: orphan, has_agent: true}},
  {at: 6975, target: 13, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6975, target: 13, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 6979, target: 14, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6979, target: 14, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 6983, target: 15, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6983, target: 15, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 6987, target: 16, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6987, target: 16, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 6991, target: 17, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6991, target: 17, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 6995, target: 18, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6995, target: 18, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 6999, target: 19, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 6999, target: 19, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 7003, target: 20, fault: {kind: scheduler-outage, lasts: 180}},
  {at: 7256, target: 16, command: {kind: retry-operation}},
  {at: 7477, target: 20, command: {kind: cancel-operation, lasts: 4800}},
  ]
---
seed: 3515
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 4, nodes: 8, max_nodes: 9, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: vanish}},
  {at: 640, target: 0, fault: {kind: full-disk, lasts: 1800}},
  {at: 669, target: 0, command: {kind: retry-operation}},
  {at: 2265, target: 4, fault: {kind: dead-agent, lasts: 1800}},
  {at: 4342, target: 11, command: {kind: scale, by: -2}},
  {at: 4347, target: 11, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 5670, target: 1, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 5790, target: 1, command: {kind: repair, action: repair-host}},
  ]
---
seed: 3519
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 6}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 600, target: 0, command: {kind: rollout, action: reboot, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 640, target: 0, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 790, target: 21, fault: {kind: unplaceable-jobs, count: 3, lasts: 3600, is_evident: false}},
  {at: 2020, target: 31, fault: {kind: failing-check, lasts: 20, fixed_by: reboot}},
  {at: 2220, target: 35, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 2220, target: 35, fault: {kind: unplaceable-jobs, count: 3, lasts: 3600, is_evident: false}},
  {at: 3926, target: 10, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3930, target: 11, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3934, target: 12, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3936, target: 10, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 3938, target: 13, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 4056, target: 10, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 4066, target: 10, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 4186, target: 10, command: {kind: open-breaker, lasts: 4800}},
  {at: 4216, target: 7, fault: {kind: unplaceable-jobs, count: 1, lasts: 10800, is_evident: false}},
  {at: 4376, target: 29, fault: {kind: failing-check, lasts: 20, fixed_by: reboot}},
  {at: 4679, target: 17, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 4908, target: 29, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 180}},
  {at: 5039, target: 17, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5043, target: 18, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5047, target: 19, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5049, target: 17, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 5051, target: 20, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5053, target: 18, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 5055, target: 21, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5057, target: 19, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 5059, target: 22, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5059, target: 17, fault: {kind: notice, notice: maintenance, lead: 1200, withdrawn_after: null}},
  {at: 5061, target: 20, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 5065, target: 21, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 5411, target: 4, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: true}},
  {at: 5890, target: 3, command: {kind: open-breaker, lasts: 2700}},
  {at: 5930, target: 3, command: {kind: open-breaker, lasts: 300}},
  {at: 5940, target: 3, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5940, target: 3, fault: {kind: xid, code: 48, fixed_by: reboot}},
  {at: 5940, target: 3, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5949, target: 18, fault: {kind: jobs, count: 1}},
  {at: 6060, target: 3, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 6643, target: 30, fault: {kind: bad-launches, defect: is-rejected, count: 1}},
  {at: 6643, target: 30, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: false}},
  ]
---
seed: 3921
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 600, target: 0, fault: {kind: launch-refusals, error: unauthorized, lasts: 2160}},
  {at: 1426, target: 23, command: {kind: drain, lasts: 1200, deadline: 3600}},
  {at: 1466, target: 23, fault: {kind: leader-change}},
  {at: 1476, target: 23, fault: {kind: vanish}},
  {at: 1945, target: 23, command: {kind: cancel-operation, lasts: 300}},
  {at: 2961, target: 3, command: {kind: rollout, action: reset-gpu, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 3561, target: 3, command: {kind: scale, by: -3}},
  {at: 3601, target: 3, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  ]
---
seed: 3930
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 3, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 640, target: 0, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 803, target: 10, fault: {kind: scheduler-outage, lasts: 720}},
  {at: 1640, target: 13, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 1650, target: 13, command: {kind: toggle-auto-replace}},
  {at: 2217, target: 11, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 2337, target: 11, fault: {kind: launch-refusals, error: server-error, lasts: 1080}},
  {at: 2341, target: 12, fault: {kind: launch-refusals, error: server-error, lasts: 1080}},
  {at: 2345, target: 13, fault: {kind: launch-refusals, error: server-error, lasts: 1080}},
  {at: 2349, target: 14, fault: {kind: launch-refusals, error: server-error, lasts: 1080}},
  {at: 4917, target: 26, command: {kind: scale, by: -3}},
  {at: 4922, target: 26, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  ]
---
seed: 4067
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 15, nodes: 15, max_nodes: 15, spares: 0, auto_replace: false, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 1053, target: 10, fault: {kind: bad-launches, defect: no-agent, count: 1}},
  {at: 1053, target: 10, fault: {kind: leader-change}},
  {at: 1057, target: 11, fault: {kind: leader-change}},
  {at: 1061, target: 12, fault: {kind: leader-change}},
  {at: 2479, target: 35, fault: {kind: leader-change}},
  {at: 2536, target: 29, fault: {kind: launch-refusals, error: rate-limited, lasts: 1080}},
  {at: 3409, target: 35, command: {kind: scheduler-cordon, lasts: 4800, work: null}},
  {at: 3699, target: 6, fault: {kind: bad-launches, defect: no-agent, count: 1}},
  {at: 5325, target: 28, fault: {kind: launch-refusals, error: server-error, lasts: 1620}},
  {at: 6217, target: 26, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: 180}},
  {at: 6217, target: 26, fault: {kind: orphan, has_agent: true}},
  {at: 6593, target: 35, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 6597, target: 36, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 6601, target: 37, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 6605, target: 38, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 6751, target: 22, command: {kind: scheduler-cordon, lasts: 300, work: driver-upgrade}},
  {at: 6751, target: 22, command: {kind: scheduler-cordon, lasts: 300, work: null}},
  {at: 6953, target: 35, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 6993, target: 35, fault: {kind: leader-change}},
  {at: 7080, target: 10, fault: {kind: launch-refusals, error: unauthorized, lasts: 1020}},
  {at: 7353, target: 35, fault: {kind: orphan, has_agent: true}},
  {at: 7357, target: 36, fault: {kind: orphan, has_agent: true}},
  {at: 7361, target: 37, fault: {kind: orphan, has_agent: true}},
  {at: 7365, target: 38, fault: {kind: orphan, has_agent: true}},
  {at: 7369, target: 39, fault: {kind: orphan, has_agent: true}},
  {at: 7373, target: 40, fault: {kind: orphan, has_agent: true}},
  {at: 7377, target: 41, fault: {kind: orphan, has_agent: true}},
  ]
---
seed: 4197
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 1, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 1732, target: 18, command: {kind: scale, by: -2}},
  {at: 1737, target: 18, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 4478, target: 22, command: {kind: toggle-auto-replace}},
  {at: 4528, target: 39, command: {kind: uncordon}},
  {at: 4538, target: 39, command: {kind: repair, action: replace}},
  {at: 4750, target: 18, fault: {kind: restart-errors, error: rate-limited, count: 8}},
  {at: 4838, target: 22, fault: {kind: full-disk, lasts: 1800}},
  {at: 5110, target: 18, command: {kind: uncordon}},
  {at: 5189, target: 24, fault: {kind: full-disk, lasts: 300}},
  {at: 5230, target: 18, fault: {kind: leader-change}},
  {at: 5234, target: 19, fault: {kind: leader-change}},
  {at: 5238, target: 20, fault: {kind: leader-change}},
  {at: 5242, target: 21, fault: {kind: leader-change}},
  {at: 5246, target: 22, fault: {kind: leader-change}},
  {at: 5250, target: 23, fault: {kind: leader-change}},
  {at: 5254, target: 24, fault: {kind: leader-change}},
  {at: 5258, target: 25, fault: {kind: leader-change}},
  {at: 5309, target: 24, fault: {kind: dead-agent, lasts: 180}},
  {at: 5613, target: 35, fault: {kind: partition, lasts: 600}},
  {at: 5613, target: 35, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5617, target: 36, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5621, target: 37, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5625, target: 38, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5629, target: 39, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5633, target: 40, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5637, target: 41, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 5733, target: 35, command: {kind: set-spares, spares: 1}},
  {at: 6211, target: 11, fault: {kind: partition, lasts: 600}},
  ]
---
seed: 4221
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 16, nodes: 16, max_nodes: 18, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 3, max_nodes: 6, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1328, target: 34, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 1816, target: 27, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1820, target: 28, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1824, target: 29, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1990, target: 6, fault: {kind: partition, lasts: 600}},
  {at: 2257, target: 0, command: {kind: toggle-auto-replace}},
  {at: 3323, target: 8, fault: {kind: dead-agent, lasts: 180}},
  {at: 3616, target: 8, command: {kind: cancel-operation, lasts: 2700}},
  {at: 3665, target: 9, command: {kind: rollout, action: replace, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 4003, target: 9, command: {kind: cancel-rollout}},
  {at: 4257, target: 7, fault: {kind: partition, lasts: 600}},
  {at: 4257, target: 7, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 4261, target: 8, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 4265, target: 9, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 4679, target: 7, command: {kind: retry-operation}},
  {at: 4706, target: 2, command: {kind: toggle-auto-replace}},
  {at: 4706, target: 2, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 4820, target: 17, command: {kind: observe, lasts: 4800}},
  {at: 5002, target: 32, command: {kind: set-spares, spares: 0}},
  {at: 5913, target: 21, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6838, target: 22, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 7117, target: 32, command: {kind: observe, lasts: 4800}},
  {at: 7198, target: 22, fault: {kind: partition, lasts: 2400}},
  {at: 7237, target: 32, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 7247, target: 32, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 7257, target: 32, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  ]
---
seed: 4334
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 7, nodes: 14, max_nodes: 18, spares: 2, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 4, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 747, target: 28, command: {kind: restore, age: 480}},
  {at: 787, target: 28, command: {kind: restore, age: 1140}},
  {at: 827, target: 28, fault: {kind: orphan, has_agent: true}},
  {at: 845, target: 32, command: {kind: restore, age: 540}},
  {at: 867, target: 28, fault: {kind: orphan, has_agent: true}},
  {at: 867, target: 28, fault: {kind: orphan, has_agent: true}},
  {at: 867, target: 28, fault: {kind: orphan, has_agent: false}},
  {at: 885, target: 32, fault: {kind: orphan, has_agent: true}},
  {at: 963, target: 28, command: {kind: retry-operation}},
  {at: 1005, target: 32, command: {kind: restore, age: 660}},
  {at: 1432, target: 2, fault: {kind: orphan, has_agent: true}},
  {at: 1436, target: 3, fault: {kind: orphan, has_agent: true}},
  {at: 2118, target: 39, command: {kind: restore, age: 240}},
  {at: 3513, target: 29, command: {kind: restore, age: 120}},
  {at: 3523, target: 29, command: {kind: restore, age: 1200}},
  {at: 3810, target: 26, fault: {kind: orphan, has_agent: true}},
  {at: 3820, target: 26, command: {kind: restore, age: 900}},
  {at: 3860, target: 26, fault: {kind: orphan, has_agent: true}},
  {at: 5676, target: 34, command: {kind: restore, age: 1200}},
  {at: 5676, target: 34, command: {kind: restore, age: 180}},
  ]
---
seed: 4337
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 10, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 600, target: 0, fault: {kind: partition, lasts: 120}},
  {at: 604, target: 1, fault: {kind: partition, lasts: 120}},
  {at: 608, target: 2, fault: {kind: partition, lasts: 120}},
  {at: 612, target: 3, fault: {kind: partition, lasts: 120}},
  {at: 616, target: 4, fault: {kind: partition, lasts: 120}},
  {at: 640, target: 0, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 832, target: 0, command: {kind: retry-operation}},
  {at: 835, target: 0, command: {kind: retry-operation}},
  {at: 960, target: 26, fault: {kind: partition, lasts: 120}},
  {at: 1313, target: 26, command: {kind: retry-operation}},
  {at: 1316, target: 25, fault: {kind: bad-launches, defect: no-agent, count: 1}},
  {at: 1316, target: 25, fault: {kind: bad-launches, defect: fails-preflight, count: 1}},
  {at: 1356, target: 25, fault: {kind: bad-launches, defect: fails-preflight, count: 1}},
  {at: 1356, target: 25, fault: {kind: bad-launches, defect: no-agent, count: 1}},
  {at: 1356, target: 25, fault: {kind: bad-launches, defect: slow-boot, count: 1}},
  {at: 1401, target: 15, fault: {kind: partition, lasts: 120}},
  {at: 1441, target: 15, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 1729, target: 23, fault: {kind: xid, code: 48, fixed_by: repair-host}},
  {at: 1787, target: 11, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2777, target: 14, fault: {kind: partition, lasts: 120}},
  {at: 2817, target: 14, fault: {kind: xid, code: 48, fixed_by: repair-host}},
  {at: 3557, target: 4, fault: {kind: partition, lasts: 600}},
  {at: 4035, target: 4, command: {kind: cancel-operation, lasts: 1200}},
  {at: 5865, target: 16, fault: {kind: bad-launches, defect: fails-preflight, count: 1}},
  {at: 5875, target: 16, fault: {kind: partition, lasts: 2400}},
  ]
---
seed: 4346
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 31, nodes: 31, max_nodes: 33, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 960, target: 0, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 1229, target: 31, fault: {kind: wrong-termination}},
  {at: 1270, target: 10, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2445, target: 16, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2475, target: 19, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 2606, target: 3, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2616, target: 3, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 2626, target: 3, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2835, target: 19, command: {kind: scale, by: -1}},
  {at: 4654, target: 31, command: {kind: scale, by: -3}},
  {at: 5526, target: 37, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 5526, target: 37, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5582, target: 20, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6792, target: 22, command: {kind: scale, by: 3}},
  {at: 6792, target: 22, command: {kind: scale, by: 2}},
  {at: 6797, target: 25, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 6949, target: 13, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 7169, target: 11, command: {kind: scale, by: -3}},
  ]
---
seed: 4424
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 3061, target: 2, fault: {kind: launch-refusals, error: rate-limited, lasts: 180}},
  {at: 3061, target: 2, command: {kind: set-spares, spares: 0}},
  {at: 3194, target: 30, fault: {kind: full-disk, lasts: 5400}},
  {at: 3455, target: 29, fault: {kind: launch-refusals, error: server-error, lasts: 2040}},
  {at: 3465, target: 29, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3767, target: 29, command: {kind: cancel-operation, lasts: 300}},
  {at: 3799, target: 2, fault: {kind: vanish}},
  {at: 3809, target: 2, command: {kind: scale, by: -1}},
  {at: 3928, target: 31, fault: {kind: scheduler-outage, lasts: 600}},
  {at: 4169, target: 2, fault: {kind: leader-change}},
  {at: 4288, target: 31, fault: {kind: restart-errors, error: rate-limited, count: 8}},
  ]
---
seed: 4452
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 1, auto_replace: true, repairs: [reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 971, target: 10, command: {kind: scale, by: -2}},
  {at: 1975, target: 35, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 2294, target: 8, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 3521, target: 7, fault: {kind: launch-refusals, error: unauthorized, lasts: 2340}},
  {at: 3641, target: 7, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 3711, target: 4, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3711, target: 4, command: {kind: scale, by: 3}},
  {at: 4079, target: 4, fault: {kind: launch-refusals, error: rate-limited, lasts: 1200}},
  {at: 4083, target: 5, fault: {kind: launch-refusals, error: rate-limited, lasts: 1200}},
  {at: 4087, target: 6, fault: {kind: launch-refusals, error: rate-limited, lasts: 1200}},
  {at: 4089, target: 4, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 4091, target: 7, fault: {kind: launch-refusals, error: rate-limited, lasts: 1200}},
  {at: 4095, target: 8, fault: {kind: launch-refusals, error: rate-limited, lasts: 1200}},
  {at: 4099, target: 9, fault: {kind: launch-refusals, error: rate-limited, lasts: 1200}},
  {at: 5160, target: 28, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 5204, target: 30, command: {kind: scale, by: 3}},
  {at: 5253, target: 26, fault: {kind: launch-refusals, error: capacity, lasts: 1500}},
  {at: 5280, target: 28, fault: {kind: launch-refusals, error: server-error, lasts: 2100}},
  {at: 5280, target: 28, fault: {kind: launch-refusals, error: server-error, lasts: 2400}},
  {at: 5400, target: 28, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 5471, target: 33, command: {kind: scale, by: 1}},
  {at: 5520, target: 28, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5591, target: 33, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 5601, target: 33, fault: {kind: launch-refusals, error: capacity, lasts: 1020}},
  ]
---
seed: 4585
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 8, nodes: 16, max_nodes: 17, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 640, target: 0, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 644, target: 1, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 648, target: 2, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 652, target: 3, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 656, target: 4, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 660, target: 5, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 664, target: 6, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 733, target: 0, fault: {kind: notice, notice: maintenance, lead: 1200, withdrawn_after: null}},
  {at: 743, target: 0, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 753, target: 0, fault: {kind: scheduler-outage, lasts: 840}},
  {at: 753, target: 0, command: {kind: uncordon}},
  {at: 3182, target: 0, command: {kind: uncordon}},
  {at: 3254, target: 24, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 3374, target: 24, command: {kind: uncordon}},
  {at: 3542, target: 0, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 4016, target: 32, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 4016, target: 32, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: 180}},
  {at: 4020, target: 33, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 4024, target: 34, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 4028, target: 35, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 4032, target: 36, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 4036, target: 37, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 4123, target: 3, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: 30}},
  {at: 4177, target: 3, command: {kind: cancel-operation, lasts: 1200}},
  {at: 4898, target: 35, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5714, target: 12, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 5901, target: 2, fault: {kind: notice, notice: maintenance, lead: 43200, withdrawn_after: null}},
  {at: 5911, target: 2, command: {kind: uncordon}},
  {at: 6074, target: 12, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 6084, target: 12, fault: {kind: scheduler-outage, lasts: 1020}},
  {at: 6094, target: 12, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 6134, target: 12, command: {kind: uncordon}},
  {at: 6158, target: 8, command: {kind: scale, by: -1}},
  {at: 6198, target: 8, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  ]
---
seed: 4830
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: reactive, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 966, target: 14, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1206, target: 12, fault: {kind: dead-agent, lasts: 1800}},
  {at: 1472, target: 6, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1472, target: 6, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 1476, target: 7, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1688, target: 33, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1917, target: 6, command: {kind: restore, age: 840}},
  {at: 4019, target: 6, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 4139, target: 6, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 4179, target: 6, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 4189, target: 6, fault: {kind: bad-launches, defect: slow-boot, count: 1}},
  {at: 4199, target: 6, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 5143, target: 23, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 5147, target: 24, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 5151, target: 25, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 6901, target: 33, fault: {kind: xid, code: 48, fixed_by: reboot}},
  ]
---
seed: 187
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 8, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 7, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 640, target: 0, fault: {kind: vanish}},
  {at: 650, target: 0, fault: {kind: leader-change}},
  {at: 673, target: 15, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: true}},
  {at: 690, target: 0, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 1288, target: 18, fault: {kind: leader-change}},
  {at: 1288, target: 18, fault: {kind: vanish}},
  {at: 1328, target: 18, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 1395, target: 37, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1515, target: 37, fault: {kind: scheduler-outage, lasts: 720}},
  {at: 1688, target: 18, command: {kind: toggle-auto-replace}},
  {at: 2549, target: 6, fault: {kind: bad-launches, defect: is-rejected, count: 1}},
  {at: 2549, target: 6, fault: {kind: unplaceable-jobs, count: 4, lasts: 10800, is_evident: false}},
  {at: 4140, target: 3, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 4150, target: 3, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4221, target: 27, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 4510, target: 14, command: {kind: cordon, lasts: 4800, work: firmware-update}},
  {at: 4550, target: 14, fault: {kind: vanish}},
  {at: 4560, target: 14, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 4581, target: 27, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 4680, target: 14, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 4823, target: 36, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 4943, target: 36, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: 900}},
  {at: 5916, target: 3, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 5916, target: 3, fault: {kind: unplaceable-jobs, count: 2, lasts: 3600, is_evident: false}},
  {at: 6321, target: 16, fault: {kind: unplaceable-jobs, count: 1, lasts: 10800, is_evident: false}},
  {at: 6637, target: 33, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: true}},
  {at: 6640, target: 8, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  ]
---
seed: 1531
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 5, max_nodes: 8, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 1, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 600, target: 0, command: {kind: rollout, action: flawed-upgrade, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 610, target: 0, command: {kind: pause-rollout, lasts: 300}},
  {at: 640, target: 0, fault: {kind: vanish}},
  {at: 1000, target: 0, command: {kind: repair, action: reboot}},
  {at: 1040, target: 0, command: {kind: repair, action: reset-gpu}},
  {at: 1040, target: 0, command: {kind: repair, action: repair-host}},
  {at: 1113, target: 36, fault: {kind: wrong-termination}},
  {at: 2450, target: 37, fault: {kind: jobs, count: 2}},
  {at: 4231, target: 38, fault: {kind: unplaceable-jobs, count: 1, lasts: 10800, is_evident: true}},
  ]
---
seed: 1881
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 10, max_nodes: 10, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [0, 5, 30], falls_back: true}}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 20}},
  {at: 766, target: 37, fault: {kind: bad-launches, defect: is-rejected, count: 3}},
  {at: 766, target: 37, fault: {kind: unplaceable-jobs, count: 1, lasts: 10800, is_evident: true}},
  {at: 1115, target: 29, fault: {kind: dead-agent, lasts: 1800}},
  {at: 1322, target: 25, command: {kind: observe, lasts: 2700}},
  {at: 1442, target: 25, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 2380, target: 33, command: {kind: pause, lasts: 4800}},
  {at: 2637, target: 11, fault: {kind: orphan, has_agent: true}},
  {at: 3823, target: 32, command: {kind: scale, by: -1}},
  {at: 3863, target: 32, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 4001, target: 29, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 4001, target: 29, command: {kind: observe, lasts: 1200}},
  {at: 4711, target: 28, fault: {kind: jobs, count: 4}},
  {at: 6133, target: 34, command: {kind: scheduler-cordon, lasts: 1200, work: firmware-update}},
  {at: 6345, target: 12, fault: {kind: partition, lasts: 2400}},
  {at: 6349, target: 13, fault: {kind: partition, lasts: 2400}},
  {at: 6353, target: 14, fault: {kind: partition, lasts: 2400}},
  {at: 6581, target: 17, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6898, target: 6, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 6898, target: 6, fault: {kind: dead-agent, lasts: null}},
  {at: 6898, target: 6, command: {kind: uncordon}},
  {at: 6908, target: 6, fault: {kind: dead-agent, lasts: 180}},
  {at: 7037, target: 0, fault: {kind: orphan, has_agent: true}},
  {at: 7125, target: 32, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: 900}},
  ]
---
seed: 2126
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 16}},
  {at: 898, target: 29, fault: {kind: jobs, count: 3}},
  {at: 2569, target: 25, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: 30}},
  {at: 3693, target: 14, command: {kind: repair, action: repair-host}},
  {at: 3703, target: 14, command: {kind: restore, age: 1020}},
  {at: 3885, target: 5, fault: {kind: jobs, count: 3}},
  {at: 4745, target: 32, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 4865, target: 32, command: {kind: scheduler-cordon, lasts: 1200, work: null}},
  {at: 4905, target: 32, command: {kind: drain, lasts: 2700, deadline: null}},
  {at: 4945, target: 32, command: {kind: repair, action: repair-host}},
  {at: 5052, target: 32, command: {kind: retry-operation}},
  {at: 5462, target: 28, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 5462, target: 28, fault: {kind: jobs, count: 2}},
  {at: 5604, target: 22, command: {kind: drain, lasts: 300, deadline: null}},
  {at: 5724, target: 22, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 5734, target: 22, fault: {kind: vanish}},
  {at: 5774, target: 22, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: 900}},
  {at: 5784, target: 22, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 5863, target: 36, fault: {kind: jobs, count: 2}},
  {at: 6144, target: 22, command: {kind: repair, action: replace}},
  ]
---
seed: 2770
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 4, max_nodes: 8, spares: 2, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 8, spares: 2, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 8}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 1069, target: 18, command: {kind: restore, age: 1200}},
  {at: 1109, target: 18, command: {kind: pause, lasts: 300}},
  {at: 1109, target: 18, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 1113, target: 19, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 1117, target: 20, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 1118, target: 27, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 1118, target: 27, fault: {kind: jobs, count: 4}},
  {at: 1121, target: 21, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 1125, target: 22, fault: {kind: bad-launches, defect: slow-boot, count: 2}},
  {at: 1149, target: 18, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 1509, target: 18, fault: {kind: dead-agent, lasts: 180}},
  {at: 1851, target: 8, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2648, target: 38, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 2688, target: 38, command: {kind: set-spares, spares: 1}},
  {at: 2688, target: 38, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 3057, target: 5, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 3057, target: 5, fault: {kind: jobs, count: 1}},
  {at: 3735, target: 9, fault: {kind: full-disk, lasts: 1800}},
  {at: 5532, target: 3, fault: {kind: xid, code: 119, fixed_by: reboot}},
  {at: 5542, target: 3, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 6240, target: 28, command: {kind: uncordon}},
  {at: 6971, target: 31, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 7331, target: 31, fault: {kind: launch-refusals, error: server-error, lasts: 420}},
  {at: 7371, target: 31, command: {kind: open-breaker, lasts: 300}},
  {at: 7381, target: 31, command: {kind: observe, lasts: 4800}},
  {at: 7381, target: 31, command: {kind: set-spares, spares: 1}},
  {at: 7381, target: 31, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  ]
---
seed: 2981
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [0, 2, 3], falls_back: true}, rack_size: 4}
events: [
  {at: 1496, target: 16, fault: {kind: dark-rack, lasts: 2400}},
  {at: 2285, target: 26, command: {kind: open-breaker, lasts: 1200}},
  {at: 2325, target: 26, command: {kind: repair, action: replace}},
  {at: 2325, target: 26, command: {kind: restore, age: 1200}},
  {at: 2445, target: 26, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3730, target: 17, command: {kind: rollout, action: replace, max_unavailable: 2, max_surge: 0, deadline: null}},
  {at: 4330, target: 17, fault: {kind: orphan, has_agent: true}},
  {at: 4334, target: 18, fault: {kind: orphan, has_agent: true}},
  {at: 4370, target: 17, command: {kind: scheduler-cordon, lasts: 4800, work: firmware-update}},
  ]
---
seed: 3554
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 9, max_nodes: 10, spares: 0, auto_replace: false, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}], rack_size: 5}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 18}},
  {at: 716, target: 35, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 720, target: 0, command: {kind: drain, lasts: 1200, deadline: 300}},
  {at: 941, target: 16, fault: {kind: dark-rack, lasts: 2400}},
  {at: 1037, target: 8, command: {kind: drain, lasts: 4800, deadline: 300}},
  {at: 1157, target: 8, fault: {kind: scheduler-outage, lasts: 360}},
  {at: 1167, target: 8, command: {kind: pause, lasts: 300}},
  {at: 2197, target: 21, command: {kind: uncordon}},
  {at: 2237, target: 21, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2241, target: 22, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2245, target: 23, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2249, target: 24, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2357, target: 21, command: {kind: uncordon}},
  {at: 2477, target: 21, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 2481, target: 22, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 2485, target: 23, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 2487, target: 21, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2489, target: 24, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 2491, target: 22, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2493, target: 25, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 2495, target: 23, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2499, target: 24, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2502, target: 37, fault: {kind: leader-change}},
  {at: 2503, target: 25, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2504, target: 27, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 2507, target: 26, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2511, target: 27, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2515, target: 28, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 2544, target: 27, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 3495, target: 34, fault: {kind: unplaceable-jobs, count: 2, lasts: 3600, is_evident: false}},
  {at: 3941, target: 8, command: {kind: uncordon}},
  {at: 3981, target: 8, fault: {kind: bad-launches, defect: interrupts-preflight, count: 2}},
  {at: 4011, target: 10, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5607, target: 0, fault: {kind: leader-change}},
  {at: 5611, target: 1, fault: {kind: leader-change}},
  {at: 5615, target: 2, fault: {kind: leader-change}},
  {at: 5619, target: 3, fault: {kind: leader-change}},
  {at: 5623, target: 4, fault: {kind: leader-change}},
  {at: 5627, target: 5, fault: {kind: leader-change}},
  {at: 5631, target: 6, fault: {kind: leader-change}},
  {at: 6048, target: 26, command: {kind: repair, action: reset-gpu}},
  {at: 6124, target: 22, fault: {kind: leader-change}},
  {at: 6744, target: 21, fault: {kind: bad-launches, defect: is-rejected, count: 3}},
  {at: 6744, target: 21, fault: {kind: jobs, count: 4}},
  ]
---
seed: 3588
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 1, nodes: 32, max_nodes: 36, spares: 2, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1245, target: 32, command: {kind: pause, lasts: 300}},
  {at: 1605, target: 32, command: {kind: scale, by: -2}},
  {at: 1605, target: 32, command: {kind: scale, by: -1}},
  {at: 1797, target: 23, command: {kind: scale, by: -1}},
  {at: 2157, target: 23, command: {kind: open-breaker, lasts: 2700}},
  {at: 3880, target: 7, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5279, target: 0, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 5289, target: 0, fault: {kind: leader-change}},
  {at: 5649, target: 0, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5653, target: 1, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5657, target: 2, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5661, target: 3, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5665, target: 4, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 5896, target: 36, fault: {kind: dead-agent, lasts: 180}},
  {at: 6150, target: 25, command: {kind: pause, lasts: 2700}},
  ]
---
seed: 4674
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 2, nodes: 12, max_nodes: 14, spares: 0, auto_replace: false, repairs: [reboot], preflight: misspelled, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 12, max_nodes: 14, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 24}},
  {at: 0, target: 1, fault: {kind: jobs, count: 24}},
  {at: 1736, target: 30, command: {kind: scheduler-cordon, lasts: 2700, work: driver-upgrade}},
  {at: 2772, target: 36, fault: {kind: full-disk, lasts: 5400}},
  {at: 3231, target: 33, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 3231, target: 33, fault: {kind: jobs, count: 3}},
  {at: 3771, target: 18, command: {kind: scheduler-cordon, lasts: 1200, work: firmware-update}},
  {at: 3836, target: 5, fault: {kind: wrong-termination}},
  {at: 4131, target: 18, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4141, target: 18, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 4163, target: 31, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 4163, target: 31, fault: {kind: jobs, count: 4}},
  {at: 4751, target: 37, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 5113, target: 3, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5421, target: 5, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5579, target: 2, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 5579, target: 2, fault: {kind: unplaceable-jobs, count: 4, lasts: 10800, is_evident: false}},
  {at: 5895, target: 32, fault: {kind: bad-launches, defect: is-rejected, count: 3}},
  {at: 5895, target: 32, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: true}},
  {at: 5924, target: 27, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 5924, target: 27, fault: {kind: unplaceable-jobs, count: 4, lasts: 3600, is_evident: false}},
  {at: 6795, target: 7, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 6795, target: 7, fault: {kind: unplaceable-jobs, count: 2, lasts: 3600, is_evident: false}},
  {at: 6936, target: 39, fault: {kind: full-disk, lasts: 300}},
  {at: 7104, target: 36, command: {kind: repair, action: reset-gpu}},
  {at: 7130, target: 13, fault: {kind: xid, code: 119, fixed_by: repair-host}},
  ]
---
seed: 5302
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 9, max_nodes: 11, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 7, nodes: 14, max_nodes: 16, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 950, target: 0, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: 300}},
  {at: 960, target: 0, fault: {kind: dead-agent, lasts: null}},
  {at: 1320, target: 0, command: {kind: pause, lasts: 300}},
  {at: 2067, target: 0, command: {kind: pause-rollout, lasts: 1200}},
  {at: 3631, target: 21, fault: {kind: orphan, has_agent: false}},
  {at: 6275, target: 14, fault: {kind: dead-agent, lasts: 180}},
  ]
---
seed: 5718
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 610, target: 0, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: null}},
  {at: 1577, target: 8, fault: {kind: scheduler-outage, lasts: 660}},
  {at: 3723, target: 6, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 30}},
  {at: 4083, target: 6, fault: {kind: launch-refusals, error: server-error, lasts: 1440}},
  {at: 4153, target: 2, command: {kind: pause, lasts: 1200}},
  ]
---
seed: 6083
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 19, max_nodes: 21, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}], rack_size: 8}
events: [
  {at: 1358, target: 16, command: {kind: drain, lasts: 2700, deadline: null}},
  {at: 1358, target: 16, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  {at: 1358, target: 16, command: {kind: drain, lasts: 2700, deadline: null}},
  {at: 1608, target: 34, command: {kind: restore, age: 1200}},
  {at: 2013, target: 24, command: {kind: rollout, action: reset-gpu, max_unavailable: 1, max_surge: null, deadline: 300}},
  {at: 2193, target: 24, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2193, target: 24, command: {kind: scale, by: -3}},
  {at: 3565, target: 7, fault: {kind: dark-rack, lasts: 2400}},
  {at: 6963, target: 6, fault: {kind: dead-agent, lasts: 1800}},
  ]
---
seed: 6725
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 7, max_nodes: 11, spares: 2, auto_replace: true, repairs: [repair-host], preflight: burn-in, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 600}], site: {boot_minutes: 5, zones: [0, 4, 27], falls_back: true}, rack_size: 5}
events: [
  {at: 1167, target: 10, command: {kind: rollout, action: flawed-upgrade, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 1337, target: 10, command: {kind: open-breaker, lasts: 300}},
  {at: 1347, target: 10, fault: {kind: partition, lasts: 120}},
  {at: 1438, target: 10, command: {kind: cancel-operation, lasts: 300}},
  {at: 1934, target: 10, command: {kind: pause-rollout, lasts: 300}},
  {at: 2643, target: 35, command: {kind: uncordon}},
  {at: 2653, target: 35, command: {kind: uncordon}},
  {at: 2844, target: 35, command: {kind: cancel-operation, lasts: 2700}},
  {at: 4408, target: 16, fault: {kind: orphan, has_agent: false}},
  {at: 5089, target: 17, command: {kind: restore, age: 300}},
  {at: 7152, target: 23, command: {kind: uncordon}},
  {at: 7152, target: 23, command: {kind: open-breaker, lasts: 300}},
  ]
---
seed: 6771
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 7, spares: 1, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: true, drain_deadline: 5400}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 610, target: 0, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 614, target: 1, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 618, target: 2, fault: {kind: notice, notice: reboot, lead: 1209600, withdrawn_after: null}},
  {at: 970, target: 0, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 970, target: 0, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 974, target: 1, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1330, target: 0, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 1340, target: 0, command: {kind: scale, by: -3}},
  {at: 1854, target: 17, command: {kind: restore, age: 720}},
  {at: 1854, target: 17, fault: {kind: bad-launches, defect: slow-boot, count: 1}},
  {at: 1974, target: 17, fault: {kind: partition, lasts: 600}},
  {at: 2753, target: 9, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3648, target: 33, command: {kind: repair, action: repair-host}},
  {at: 3962, target: 30, command: {kind: scale, by: 3}},
  {at: 5906, target: 16, command: {kind: scale, by: -3}},
  {at: 5911, target: 16, command: {kind: pause, lasts: 2700}},
  {at: 5997, target: 11, command: {kind: repair, action: repair-host}},
  ]
---
seed: 7200
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 1, nodes: 7, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 920, target: 7, command: {kind: drain, lasts: 1200, deadline: null}},
  {at: 920, target: 7, command: {kind: scheduler-cordon, lasts: 1200, work: null}},
  {at: 1633, target: 8, fault: {kind: vanish}},
  {at: 1886, target: 23, command: {kind: scheduler-cordon, lasts: 2700, work: driver-upgrade}},
  {at: 1896, target: 23, command: {kind: drain, lasts: 2700, deadline: 300}},
  {at: 1896, target: 23, command: {kind: drain, lasts: 300, deadline: null}},
  {at: 2256, target: 23, command: {kind: restore, age: 840}},
  {at: 2376, target: 23, fault: {kind: vanish}},
  {at: 2647, target: 26, command: {kind: drain, lasts: 4800, deadline: 3600}},
  {at: 3944, target: 2, command: {kind: scheduler-cordon, lasts: 1200, work: null}},
  {at: 5080, target: 24, command: {kind: restore, age: 900}},
  {at: 5114, target: 10, command: {kind: rollout, action: reboot, max_unavailable: 4, max_surge: null, deadline: 300}},
  {at: 5630, target: 22, command: {kind: scheduler-cordon, lasts: 1200, work: null}},
  {at: 6222, target: 10, command: {kind: cancel-rollout}},
  {at: 6906, target: 8, fault: {kind: vanish}},
  {at: 6910, target: 9, fault: {kind: vanish}},
  {at: 6914, target: 10, fault: {kind: vanish}},
  {at: 6918, target: 11, fault: {kind: vanish}},
  {at: 6922, target: 12, fault: {kind: vanish}},
  {at: 7026, target: 8, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  ]
---
seed: 7390
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 2, nodes: 23, max_nodes: 23, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 46}},
  {at: 728, target: 15, command: {kind: drain, lasts: 300, deadline: null}},
  {at: 738, target: 15, command: {kind: scheduler-cordon, lasts: 4800, work: firmware-update}},
  {at: 1279, target: 6, command: {kind: scheduler-cordon, lasts: 2700, work: driver-upgrade}},
  {at: 1279, target: 6, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2328, target: 19, fault: {kind: unplaceable-jobs, count: 4, lasts: 3600, is_evident: false}},
  {at: 2881, target: 6, command: {kind: scheduler-cordon, lasts: 4800, work: null}},
  {at: 2881, target: 6, command: {kind: scale, by: -3}},
  {at: 3401, target: 37, command: {kind: open-breaker, lasts: 1200}},
  {at: 3555, target: 23, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 3555, target: 23, fault: {kind: jobs, count: 4}},
  {at: 3817, target: 30, command: {kind: scale, by: -3}},
  {at: 3822, target: 30, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 4415, target: 21, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: false}},
  {at: 4669, target: 11, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: false}},
  {at: 4742, target: 19, fault: {kind: jobs, count: 2}},
  {at: 4791, target: 0, fault: {kind: bad-launches, defect: interrupts-preflight, count: 2}},
  {at: 4821, target: 0, command: {kind: scheduler-cordon, lasts: 1200, work: driver-upgrade}},
  {at: 5289, target: 27, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 5649, target: 27, command: {kind: drain, lasts: 4800, deadline: null}},
  {at: 5659, target: 27, command: {kind: scale, by: 1}},
  {at: 5661, target: 29, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 5872, target: 29, command: {kind: cancel-operation, lasts: 1200}},
  {at: 5930, target: 29, command: {kind: retry-operation}},
  {at: 6596, target: 9, fault: {kind: jobs, count: 1}},
  ]
---
seed: 7707
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 60, pools: [{min_nodes: 2, nodes: 4, max_nodes: 4, spares: 0, auto_replace: false, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 9, nodes: 9, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 720, target: 0, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 1382, target: 39, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1421, target: 20, fault: {kind: vanish}},
  {at: 1587, target: 10, command: {kind: rollout, action: replace, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 1742, target: 39, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 1746, target: 40, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 1750, target: 41, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 1754, target: 42, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 1767, target: 10, fault: {kind: bad-launches, defect: no-agent, count: 2}},
  {at: 1781, target: 20, fault: {kind: launch-refusals, error: rate-limited, lasts: 1740}},
  {at: 3050, target: 9, command: {kind: scheduler-cordon, lasts: 4800, work: null}},
  {at: 3578, target: 5, fault: {kind: bad-launches, defect: interrupts-preflight, count: 1}},
  {at: 3679, target: 27, command: {kind: scale, by: -1}},
  {at: 3684, target: 27, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 5160, target: 37, command: {kind: drain, lasts: 300, deadline: null}},
  {at: 5170, target: 37, fault: {kind: orphan, has_agent: true}},
  {at: 5180, target: 37, command: {kind: observe, lasts: 1200}},
  {at: 5180, target: 37, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 5300, target: 37, command: {kind: repair, action: reboot}},
  {at: 5476, target: 37, fault: {kind: launch-refusals, error: rate-limited, lasts: 300}},
  {at: 5522, target: 24, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 5821, target: 12, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 7004, target: 32, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  ]
---
seed: 7808
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 835, target: 15, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 875, target: 15, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 1051, target: 10, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 4151, target: 23, fault: {kind: launch-refusals, error: server-error, lasts: 1500}},
  {at: 4203, target: 10, fault: {kind: full-disk, lasts: 300}},
  {at: 4323, target: 10, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4333, target: 10, fault: {kind: xid, code: 119, fixed_by: reboot}},
  {at: 4435, target: 18, fault: {kind: full-disk, lasts: 300}},
  {at: 4445, target: 18, command: {kind: drain, lasts: 1200, deadline: 3600}},
  {at: 4511, target: 23, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 4565, target: 18, command: {kind: repair, action: repair-host}},
  {at: 4685, target: 18, command: {kind: scheduler-cordon, lasts: 4800, work: driver-upgrade}},
  {at: 5655, target: 6, command: {kind: set-spares, spares: 2}},
  {at: 5724, target: 3, fault: {kind: full-disk, lasts: 5400}},
  {at: 6605, target: 30, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6609, target: 31, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6613, target: 32, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6617, target: 33, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6621, target: 34, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6625, target: 35, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6629, target: 36, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6632, target: 10, command: {kind: observe, lasts: 2700}},
  {at: 6633, target: 37, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6772, target: 29, command: {kind: toggle-auto-replace}},
  {at: 7086, target: 31, fault: {kind: leader-change}},
  ]
---
seed: 7981
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 6, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 600}], site: {boot_minutes: 16, zones: [0, 3, 3], falls_back: false}}
events: [
  {at: 1425, target: 35, command: {kind: uncordon}},
  {at: 1743, target: 13, command: {kind: cordon, lasts: 2700, work: driver-upgrade}},
  {at: 1863, target: 13, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 1863, target: 13, command: {kind: drain, lasts: 2700, deadline: 300}},
  {at: 2223, target: 13, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 3503, target: 17, command: {kind: rollout, action: reboot, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 3513, target: 17, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  {at: 3513, target: 17, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 3873, target: 17, command: {kind: scheduler-cordon, lasts: 2700, work: null}},
  {at: 4773, target: 23, command: {kind: repair, action: reset-gpu}},
  ]
---
seed: 8271
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 640, target: 0, command: {kind: set-spares, spares: 2}},
  {at: 650, target: 0, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 2266, target: 20, fault: {kind: dead-agent, lasts: 1800}},
  {at: 2626, target: 20, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2986, target: 20, command: {kind: repair, action: replace}},
  {at: 3026, target: 20, command: {kind: cordon, lasts: 300, work: firmware-update}},
  {at: 3364, target: 0, command: {kind: cordon, lasts: 4800, work: null}},
  {at: 3404, target: 0, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4566, target: 25, command: {kind: observe, lasts: 4800}},
  {at: 4566, target: 25, command: {kind: toggle-auto-replace}},
  {at: 4566, target: 25, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 4603, target: 25, command: {kind: retry-operation}},
  {at: 4926, target: 25, command: {kind: uncordon}},
  {at: 5433, target: 11, fault: {kind: scheduler-outage, lasts: 1140}},
  {at: 5503, target: 9, fault: {kind: notice, notice: maintenance, lead: 1200, withdrawn_after: null}},
  {at: 5904, target: 11, command: {kind: cancel-operation, lasts: 1200}},
  ]
---
seed: 8687
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 10, max_nodes: 12, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 5}
events: [
  {at: 610, target: 0, command: {kind: uncordon}},
  {at: 1440, target: 11, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 1440, target: 11, command: {kind: drain, lasts: 1200, deadline: 300}},
  {at: 1444, target: 12, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 1448, target: 13, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 1452, target: 14, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 1456, target: 15, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 1560, target: 11, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 1560, target: 11, command: {kind: rollout, action: replace, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 1570, target: 11, fault: {kind: dead-agent, lasts: null}},
  {at: 1837, target: 3, command: {kind: scale, by: 1}},
  {at: 1930, target: 11, fault: {kind: orphan, has_agent: true}},
  {at: 2197, target: 3, fault: {kind: dead-agent, lasts: 1800}},
  {at: 3517, target: 7, fault: {kind: scheduler-outage, lasts: 900}},
  {at: 5443, target: 2, command: {kind: drain, lasts: 1200, deadline: 3600}},
  {at: 5453, target: 2, command: {kind: uncordon}},
  {at: 5858, target: 38, command: {kind: scale, by: -1}},
  ]
---
seed: 8847
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 795, target: 20, command: {kind: drain, lasts: 300, deadline: null}},
  {at: 1525, target: 21, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: 1, deadline: 300}},
  {at: 1542, target: 18, command: {kind: drain, lasts: 2700, deadline: null}},
  {at: 1705, target: 21, fault: {kind: launch-refusals, error: capacity, lasts: 300}},
  {at: 1775, target: 9, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 2877, target: 8, command: {kind: drain, lasts: 2700, deadline: 3600}},
  {at: 4143, target: 31, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 4263, target: 31, command: {kind: drain, lasts: 2700, deadline: 3600}},
  {at: 4424, target: 1, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 4909, target: 27, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 6245, target: 6, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 6245, target: 6, fault: {kind: partition, lasts: 2400}},
  {at: 6245, target: 6, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 6249, target: 7, fault: {kind: partition, lasts: 2400}},
  {at: 6253, target: 8, fault: {kind: partition, lasts: 2400}},
  {at: 6257, target: 9, fault: {kind: partition, lasts: 2400}},
  {at: 6261, target: 10, fault: {kind: partition, lasts: 2400}},
  {at: 6265, target: 11, fault: {kind: partition, lasts: 2400}},
  {at: 6269, target: 12, fault: {kind: partition, lasts: 2400}},
  {at: 6273, target: 13, fault: {kind: partition, lasts: 2400}},
  {at: 6451, target: 0, command: {kind: drain, lasts: 4800, deadline: 300}},
  {at: 6588, target: 15, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  ]
---
seed: 8909
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 2, nodes: 5, max_nodes: 6, spares: 1, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}], site: {boot_minutes: 25, zones: [2, 5, 5], falls_back: false}, rack_size: 5}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 720, target: 0, fault: {kind: leader-change}},
  {at: 1213, target: 18, command: {kind: rollout, action: reboot, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 1215, target: 16, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1219, target: 17, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1223, target: 18, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1227, target: 19, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1231, target: 20, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1235, target: 21, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1239, target: 22, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1243, target: 23, fault: {kind: scheduler-outage, lasts: 120}},
  {at: 1255, target: 16, fault: {kind: leader-change}},
  {at: 1609, target: 18, command: {kind: cancel-rollout}},
  {at: 3301, target: 5, fault: {kind: bad-launches, defect: is-rejected, count: 1}},
  {at: 3301, target: 5, fault: {kind: unplaceable-jobs, count: 3, lasts: 3600, is_evident: true}},
  {at: 4392, target: 13, command: {kind: pause, lasts: 300}},
  {at: 4502, target: 29, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 4502, target: 29, fault: {kind: jobs, count: 4}},
  {at: 4594, target: 37, fault: {kind: unplaceable-jobs, count: 3, lasts: 3600, is_evident: false}},
  {at: 4945, target: 30, command: {kind: observe, lasts: 300}},
  {at: 5387, target: 38, fault: {kind: xid, code: 79, fixed_by: repair-host}},
  {at: 6315, target: 27, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: false}},
  {at: 6650, target: 37, command: {kind: observe, lasts: 2700}},
  {at: 6770, target: 37, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6774, target: 38, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6778, target: 39, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6782, target: 40, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 7064, target: 29, command: {kind: observe, lasts: 4800}},
  {at: 7074, target: 29, command: {kind: observe, lasts: 4800}},
  {at: 7074, target: 29, command: {kind: observe, lasts: 2700}},
  ]
---
seed: 9202
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 2, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 610, target: 0, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 620, target: 0, fault: {kind: partition, lasts: 120}},
  {at: 980, target: 0, fault: {kind: partition, lasts: 120}},
  {at: 3150, target: 5, fault: {kind: partition, lasts: 2400}},
  {at: 3792, target: 16, command: {kind: restore, age: 900}},
  {at: 4057, target: 26, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 4057, target: 26, fault: {kind: partition, lasts: 2400}},
  {at: 4152, target: 16, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 4359, target: 15, fault: {kind: partition, lasts: 2400}},
  {at: 4512, target: 16, fault: {kind: partition, lasts: 120}},
  {at: 4879, target: 16, command: {kind: open-breaker, lasts: 4800}},
  {at: 4879, target: 16, command: {kind: open-breaker, lasts: 300}},
  {at: 6125, target: 3, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6125, target: 3, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 6475, target: 3, command: {kind: rollout, action: upgrade, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 6485, target: 3, command: {kind: open-breaker, lasts: 300}},
  {at: 6485, target: 3, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6605, target: 3, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  ]
---
seed: 9406
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 0, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 5, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 6}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 693, target: 22, command: {kind: restore, age: 1140}},
  {at: 696, target: 29, fault: {kind: bad-launches, defect: is-rejected, count: 3}},
  {at: 696, target: 29, fault: {kind: unplaceable-jobs, count: 4, lasts: 10800, is_evident: true}},
  {at: 1053, target: 22, fault: {kind: notice, notice: maintenance, lead: 1200, withdrawn_after: null}},
  {at: 1872, target: 35, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 1872, target: 35, fault: {kind: jobs, count: 3}},
  {at: 3944, target: 23, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: true}},
  {at: 4066, target: 4, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 4066, target: 4, fault: {kind: jobs, count: 4}},
  {at: 4452, target: 12, command: {kind: scheduler-cordon, lasts: 2700, work: null}},
  {at: 5803, target: 36, fault: {kind: scheduler-outage, lasts: 300}},
  {at: 5960, target: 29, fault: {kind: bad-launches, defect: is-rejected, count: 1}},
  {at: 5960, target: 29, fault: {kind: jobs, count: 4}},
  {at: 6204, target: 34, command: {kind: uncordon}},
  {at: 6239, target: 18, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6349, target: 18, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: 300}},
  {at: 6359, target: 18, fault: {kind: orphan, has_agent: true}},
  {at: 6359, target: 18, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 6479, target: 18, fault: {kind: full-disk, lasts: 5400}},
  {at: 6636, target: 27, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 6636, target: 27, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: false}},
  {at: 7468, target: 18, command: {kind: pause-rollout, lasts: 300}},
  ]
---
seed: 9616
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 20}},
  {at: 1257, target: 0, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 1270, target: 17, fault: {kind: unplaceable-jobs, count: 2, lasts: 10800, is_evident: false}},
  {at: 1437, target: 0, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 1617, target: 0, command: {kind: observe, lasts: 4800}},
  {at: 1627, target: 0, fault: {kind: partition, lasts: 120}},
  {at: 1631, target: 1, fault: {kind: partition, lasts: 120}},
  {at: 1635, target: 2, fault: {kind: partition, lasts: 120}},
  {at: 1639, target: 3, fault: {kind: partition, lasts: 120}},
  {at: 1643, target: 4, fault: {kind: partition, lasts: 120}},
  {at: 1647, target: 5, fault: {kind: partition, lasts: 120}},
  {at: 1651, target: 6, fault: {kind: partition, lasts: 120}},
  {at: 1655, target: 7, fault: {kind: partition, lasts: 120}},
  {at: 1747, target: 0, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 2219, target: 0, command: {kind: cancel-rollout}},
  {at: 3969, target: 35, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: true}},
  {at: 4532, target: 16, command: {kind: scale, by: 2}},
  {at: 5131, target: 35, command: {kind: toggle-auto-replace}},
  {at: 5235, target: 18, command: {kind: toggle-auto-replace}},
  {at: 5636, target: 2, fault: {kind: partition, lasts: 2400}},
  {at: 5796, target: 28, fault: {kind: partition, lasts: 2400}},
  {at: 5796, target: 28, command: {kind: toggle-auto-replace}},
  {at: 6949, target: 8, command: {kind: observe, lasts: 300}},
  {at: 6949, target: 8, fault: {kind: orphan, has_agent: true}},
  {at: 7027, target: 22, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 7045, target: 39, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 7045, target: 39, fault: {kind: jobs, count: 1}},
  {at: 7069, target: 8, command: {kind: scale, by: 3}},
  {at: 7429, target: 8, fault: {kind: notice, notice: maintenance, lead: 43200, withdrawn_after: null}},
  ]
---
seed: 89
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 8, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [2, 4, 4], falls_back: false}, rack_size: 4}
events: [
  {at: 1320, target: 0, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 2460, target: 0, command: {kind: terminate, deadline: 300}},
  ]
---
seed: 225
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 15, nodes: 15, max_nodes: 16, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 1, nodes: 16, max_nodes: 18, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [2, 16, 16], falls_back: false}}
events: [
  {at: 1556, target: 36, fault: {kind: dead-agent, lasts: 1800}},
  {at: 2220, target: 0, fault: {kind: stray-job, lasts: 4800, listed_after: 120}},
  ]
---
seed: 513
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 60, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 1, nodes: 3, max_nodes: 3, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [0, 4, 4], falls_back: true}}
events: [
  {at: 1419, target: 16, command: {kind: retry-operation}},
  {at: 2367, target: 18, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2371, target: 19, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2375, target: 20, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  ]
---
seed: 707
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 4989, target: 25, command: {kind: restore, age: 900}},
  {at: 5588, target: 4, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5592, target: 5, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5596, target: 6, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5859, target: 14, fault: {kind: dead-agent, lasts: null}},
  ]
---
seed: 747
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 2, nodes: 10, max_nodes: 12, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 20}},
  {at: 2173, target: 20, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2190, target: 29, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 2617, target: 13, fault: {kind: xid, code: 79, fixed_by: repair-host}},
  ]
---
seed: 1104
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 2, nodes: 5, max_nodes: 6, spares: 1, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 0, target: 1, fault: {kind: jobs, count: 10}},
  {at: 1027, target: 13, command: {kind: scale, by: -3}},
  {at: 4154, target: 28, fault: {kind: dead-agent, lasts: null}},
  {at: 4462, target: 28, fault: {kind: partition, lasts: 600}},
  {at: 4778, target: 39, fault: {kind: stray-job, lasts: null, listed_after: null}},
  ]
---
seed: 1236
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1549, target: 6, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1589, target: 6, command: {kind: pause, lasts: 4800}},
  {at: 3997, target: 19, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 4001, target: 20, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: 900}},
  {at: 4961, target: 8, fault: {kind: orphan, has_agent: true}},
  {at: 5095, target: 3, fault: {kind: notice, notice: maintenance, lead: 43200, withdrawn_after: null}},
  {at: 6518, target: 37, command: {kind: rollout, action: replace, max_unavailable: 2, max_surge: null, deadline: 300}},
  {at: 6698, target: 37, fault: {kind: orphan, has_agent: true}},
  {at: 7058, target: 37, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  ]
---
seed: 2707
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 1, nodes: 10, max_nodes: 14, spares: 2, auto_replace: true, repairs: [reboot, repair-host], preflight: burn-in, reserved: true, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 20}},
  {at: 1874, target: 2, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 3566, target: 28, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 5013, target: 36, command: {kind: repair, action: replace}},
  {at: 5373, target: 36, fault: {kind: stray-job, lasts: 4800, listed_after: 120}},
  ]
---
seed: 2858
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 4, nodes: 8, max_nodes: 10, spares: 0, auto_replace: false, repairs: [repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 1571, target: 3, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: 0, deadline: null}},
  {at: 1743, target: 1, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1747, target: 2, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1751, target: 3, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1755, target: 4, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 2103, target: 1, command: {kind: scale, by: -1}},
  {at: 6556, target: 16, command: {kind: cordon, lasts: 2700, work: driver-upgrade}},
  ]
---
seed: 4092
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 2062, target: 14, fault: {kind: stray-job, lasts: null, listed_after: null}},
  {at: 5080, target: 1, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5250, target: 1, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  ]
---
seed: 4196
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 60, pools: [{min_nodes: 6, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}], rack_size: 4}
events: [
  {at: 4636, target: 24, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 4996, target: 24, fault: {kind: xid, code: 119, fixed_by: reboot}},
  ]
---
seed: 4526
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: true, drain_deadline: null}], rack_size: 8}
events: [
  {at: 3627, target: 11, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4168, target: 18, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  {at: 4268, target: 18, fault: {kind: stray-job, lasts: 4800, listed_after: 120}},
  ]
---
seed: 11
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 3, nodes: 6, max_nodes: 8, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 3307, target: 25, fault: {kind: leader-change}},
  {at: 5609, target: 16, command: {kind: scale, by: -3}},
  {at: 5614, target: 16, command: {kind: pause, lasts: 4800}},
  ]
---
seed: 17
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: reactive, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 9, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [0, 6, 36], falls_back: false}, rack_size: 4}
events: [
  {at: 3428, target: 31, fault: {kind: xid, code: 79, fixed_by: reboot}},
  ]
---
seed: 24
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 8, nodes: 8, max_nodes: 12, spares: 2, auto_replace: true, repairs: [repair-host], preflight: burn-in, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1382, target: 2, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  {at: 1390, target: 4, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  {at: 2918, target: 18, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6308, target: 6, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 6442, target: 7, fault: {kind: xid, code: 48, fixed_by: repair-host}},
  {at: 6446, target: 8, fault: {kind: xid, code: 48, fixed_by: repair-host}},
  {at: 6454, target: 30, command: {kind: uncordon}},
  {at: 6668, target: 6, fault: {kind: stray-job, lasts: 4800, listed_after: null}},
  ]
---
seed: 32
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 14, nodes: 27, max_nodes: 31, spares: 2, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 1524, target: 18, command: {kind: terminate, deadline: 300}},
  ]
---
seed: 42
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  ]
---
seed: 43
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: true, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1377, target: 5, fault: {kind: orphan, has_agent: true}},
  ]
---
seed: 58
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1195, target: 10, command: {kind: terminate, deadline: 3600}},
  ]
---
seed: 7
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 8, max_nodes: 11, spares: 2, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: 600}]}
events: [
  {at: 3481, target: 34, fault: {kind: partition, lasts: 2400}},
  ]
---
seed: 194
level: 5
duration: 7500
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], reserved: false, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 300, external: {mode: repair, replace: label, selects: false}}]}
events: [
  {at: 400, target: 0, fault: {kind: xid, code: 48, fixed_by: reboot}},
  {at: 405, target: 0, fault: {kind: dead-agent}},
  ]
---
seed: 124
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 4, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: true, drain_deadline: 600}], site: {boot_minutes: 5, zones: [2, 0], falls_back: false}}
events: [
  {at: 3743, target: 18, fault: {kind: jobs, count: 4}},
  {at: 3772, target: 0, fault: {kind: gang, nodes: 3, lasts: 57600, returns_every: null}},
  ]
---
seed: 431
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 5, nodes: 9, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 600, target: 39, command: {kind: rollout, action: reset-gpu, max_unavailable: 4, max_surge: null, deadline: null}},
  ]
---
seed: 463
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 8, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: manual, selects: false}}, {min_nodes: 4, nodes: 4, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}]}
events: [
  {at: 5723, target: 17, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 5763, target: 17, fault: {kind: dead-machine, fixed_by: reboot}},
  ]
---
seed: 246
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: observe, replace: karpenter, selects: false}}, {min_nodes: 1, nodes: 16, max_nodes: 17, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1423, target: 39, fault: {kind: owner-scales, by: -3, announces: false}},
  {at: 1433, target: 39, fault: {kind: orphan, has_agent: true}},
  {at: 7122, target: 17, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  ]
---
seed: 586
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 9, max_nodes: 11, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}], site: {boot_minutes: 5, zones: [1, 2], falls_back: false}}
events: [
  {at: 4031, target: 0, fault: {kind: gang, nodes: 6, lasts: 57600, returns_every: null}},
  {at: 4168, target: 23, fault: {kind: bad-launches, defect: is-rejected, count: 2}},
  {at: 4168, target: 23, fault: {kind: jobs, count: 3}},
  {at: 4717, target: 16, command: {kind: restore, age: 600}},
  {at: 5680, target: 22, command: {kind: restore, age: 1200}},
  {at: 5700, target: 22, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6235, target: 13, fault: {kind: dead-machine, fixed_by: reboot}},
  ]
---
seed: 1099
level: 5
duration: 36000
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}]}
events: [
  {at: 10894, target: 18, fault: {kind: owner-scales, by: -3, announces: true}},
  {at: 28312, target: 0, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: 0, deadline: null}},
  ]
---
seed: 1293
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 4, nodes: 7, max_nodes: 11, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: true, drain_deadline: 600}]}
events: [
  {at: 2567, target: 30, command: {kind: repair, action: reset-gpu}},
  ]
---
seed: 1488
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: misspelled, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 5, max_nodes: 5, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [1, 12], falls_back: false}}
events: [
  {at: 1090, target: 23, command: {kind: cancel-operation, lasts: 300}},
  {at: 2240, target: 0, fault: {kind: gang, nodes: 2, lasts: 57600, returns_every: null}},
  {at: 3972, target: 0, fault: {kind: jobs, count: 2}},
  ]
---
seed: 95228313
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 5, max_nodes: 7, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [0, 2, 3], falls_back: false}}
events: [
  {at: 668, target: 10, fault: {kind: bad-launches, defect: never-joins, count: 2}},
  {at: 2285, target: 24, command: {kind: pause, lasts: 1200}},
  {at: 2861, target: 36, fault: {kind: orphan, has_agent: true}},
  ]
---
seed: 95228368
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 9, nodes: 9, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 7015, target: 26, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 7119, target: 27, fault: {kind: endless-job}},
  {at: 7139, target: 27, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 7255, target: 26, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 7375, target: 26, command: {kind: set-drain-deadline, deadline: 5400}},
  ]
---
seed: 1917
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 2, zones: [2, 12], falls_back: false, single_zone: true}}
events: [
  {at: 738, target: 2, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 930, target: 0, fault: {kind: jobs, count: 3}},
  {at: 1036, target: 1, command: {kind: cancel-operation, lasts: 2700}},
  {at: 1074, target: 33, fault: {kind: vanish}},
  {at: 1081, target: 0, fault: {kind: gang, nodes: 5, lasts: 57600, returns_every: null}},
  {at: 1269, target: 0, fault: {kind: gang, nodes: 6, lasts: 3600, returns_every: null}},
  {at: 3766, target: 0, fault: {kind: leader-change}},
  {at: 4407, target: 5, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 4641, target: 0, fault: {kind: gang, nodes: 5, lasts: 3600, returns_every: null}},
  {at: 4844, target: 5, command: {kind: cancel-operation, lasts: 300}},
  {at: 4920, target: 2, fault: {kind: vanish}},
  {at: 7229, target: 9, command: {kind: scheduler-cordon, lasts: 1200, work: driver-upgrade}},
  {at: 7589, target: 9, fault: {kind: stray-job, lasts: 4800, listed_after: null}},
  ]
---
seed: 6915522
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 8, spares: 1, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 13, max_nodes: 13, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1279, target: 35, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 1279, target: 35, fault: {kind: jobs, count: 3}},
  {at: 5432, target: 38, fault: {kind: stray-job, lasts: 4800, listed_after: null}},
  {at: 5596, target: 11, fault: {kind: jobs, count: 2}},
  ]
---
seed: 6915582
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 11, max_nodes: 13, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [2, 0], falls_back: false, single_zone: true}}
events: [
  {at: 2452, target: 0, fault: {kind: jobs, count: 2}},
  {at: 3245, target: 5, fault: {kind: scheduler-outage, lasts: 660}},
  {at: 3545, target: 5, command: {kind: rollout, action: upgrade, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 3605, target: 5, fault: {kind: scheduler-outage, lasts: 1020}},
  {at: 3953, target: 5, command: {kind: terminate, deadline: 300}},
  ]
---
seed: 6915825
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 16, nodes: 31, max_nodes: 33, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 640, target: 0, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 1475, target: 0, command: {kind: terminate, deadline: 5400}},
  ]
---
seed: 81313919
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 2, nodes: 3, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 5, nodes: 5, max_nodes: 8, spares: 1, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 718, target: 2, command: {kind: rollout, action: upgrade, max_unavailable: 1, max_surge: null, deadline: null}},
  {at: 720, target: 0, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 1311, target: 2, command: {kind: pause-rollout, lasts: 300}},
  ]
---
seed: 81313998
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 788, target: 22, command: {kind: observe, lasts: 4800}},
  {at: 1061, target: 35, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2715, target: 11, command: {kind: terminate, deadline: 5400}},
  ]
---
seed: 0
level: 5
duration: 5715
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 0, scripted_jobs: true, pools: [{min_nodes: 0, nodes: 1, max_nodes: 2, spares: 0, auto_replace: true, repairs: [reboot], reserved: false, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 300, target: 0, command: {kind: scale, by: -1}},
  {at: 315, target: 0, fault: {kind: dead-agent, lasts: 45}},
  {at: 315, target: 0, fault: {kind: stray-job, listed_after: 0}},
  ]
---
seed: 64837831
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 7, max_nodes: 11, spares: 2, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 7, max_nodes: 9, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 640, target: 0, command: {kind: repair, action: reset-gpu}},
  {at: 640, target: 0, command: {kind: open-breaker, lasts: 2700}},
  {at: 678, target: 0, command: {kind: retry-operation}},
  {at: 999, target: 14, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  {at: 1000, target: 0, command: {kind: terminate, deadline: 5400}},
  ]
---
seed: 129601821
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: reactive, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1243, target: 5, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: 180}},
  {at: 1363, target: 5, command: {kind: scheduler-cordon, lasts: 4800, work: driver-upgrade}},
  ]
---
seed: 129601803
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}, {min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 2580, target: 31, fault: {kind: owner-scales, by: 1, announces: false}},
  {at: 2590, target: 31, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 3282, target: 24, fault: {kind: dead-agent, lasts: null}},
  ]
---
seed: 129602089
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 10, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}, {min_nodes: 2, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: burn-in, reserved: true, autoscaling: reactive, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}], site: {boot_minutes: 5, zones: [0, 7, 42], falls_back: true}}
events: [
  {at: 4074, target: 18, fault: {kind: xid, code: 119, fixed_by: repair-host}},
  {at: 4434, target: 18, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  ]
---
seed: 129602143
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 4, nodes: 7, max_nodes: 9, spares: 0, auto_replace: false, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 3158, target: 11, command: {kind: set-spares, spares: 1}},
  {at: 3342, target: 12, command: {kind: rollout, action: replace, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 4574, target: 35, command: {kind: set-spares, spares: 2}},
  {at: 4632, target: 15, fault: {kind: launch-refusals, error: capacity, lasts: 600}},
  ]
---
seed: 200261
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 2, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}, {min_nodes: 2, nodes: 5, max_nodes: 9, spares: 2, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [2, 5, 33], falls_back: false}, rack_size: 5}
events: [
  {at: 2526, target: 5, command: {kind: rollout, action: flawed-upgrade, max_unavailable: 4, max_surge: null, deadline: 300}},
  {at: 2706, target: 5, command: {kind: toggle-auto-replace}},
  {at: 2731, target: 28, command: {kind: restore, age: 780}},
  ]
---
seed: 200412
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 10, nodes: 10, max_nodes: 13, spares: 1, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 2459, target: 20, command: {kind: drain, lasts: 2700, deadline: 3600}},
  {at: 2819, target: 20, command: {kind: drain, lasts: 4800, deadline: null}},
  ]
---
seed: 200423
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 0, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}], site: {boot_minutes: 2, zones: [2, 2], falls_back: false}, rack_size: 5}
events: [
  {at: 1688, target: 1, fault: {kind: gang, nodes: 3, lasts: 57600, returns_every: null}},
  {at: 1694, target: 0, fault: {kind: jobs, count: 3}},
  {at: 2711, target: 1, fault: {kind: jobs, count: 2}},
  {at: 3750, target: 0, fault: {kind: gang, nodes: 3, lasts: 57600, returns_every: null}},
  {at: 5161, target: 16, command: {kind: rollout, action: replace, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 5325, target: 17, fault: {kind: endless-job}},
  {at: 5333, target: 19, fault: {kind: endless-job}},
  ]
---
seed: 200796
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 10, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1212, target: 26, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 1389, target: 26, command: {kind: uncordon}},
  {at: 1969, target: 17, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  ]
---
seed: 200933
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 4, nodes: 8, max_nodes: 10, spares: 2, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: manual, selects: false}}, {min_nodes: 8, nodes: 8, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}], site: {boot_minutes: 25, zones: [0, 9, 9], falls_back: true}, rack_size: 8}
events: [
  {at: 2710, target: 5, fault: {kind: orphan, has_agent: true}},
  {at: 4118, target: 18, fault: {kind: dark-rack, lasts: 4800}},
  ]
---
seed: 201394
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 15, nodes: 15, max_nodes: 16, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: false}}, {min_nodes: 1, nodes: 16, max_nodes: 18, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 4453, target: 37, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 4513, target: 37, fault: {kind: stray-job, lasts: 4800, listed_after: 120}},
  ]
---
seed: 201429
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 60, pools: [{min_nodes: 3, nodes: 6, max_nodes: 6, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400, external: {mode: cordon, replace: label, selects: true}}], site: {boot_minutes: 16, zones: [0, 3, 3], falls_back: false}}
events: [
  {at: 832, target: 19, fault: {kind: scheduler-outage, lasts: 960}},
  {at: 1342, target: 19, fault: {kind: owner-scales, by: -1, announces: false}},
  ]
---
seed: 201444
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 0, nodes: 4, max_nodes: 6, spares: 2, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 4, spares: 0, auto_replace: false, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 2753, target: 7, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: false}},
  {at: 3014, target: 18, command: {kind: terminate, deadline: 3600}},
  {at: 3183, target: 2, fault: {kind: unplaceable-jobs, count: 4, lasts: 10800, is_evident: false}},
  {at: 3496, target: 37, fault: {kind: unplaceable-jobs, count: 4, lasts: 10800, is_evident: false}},
  {at: 5714, target: 26, command: {kind: rollout, action: upgrade, max_unavailable: 2, max_surge: null, deadline: null}},
  {at: 5890, target: 25, fault: {kind: failing-check, lasts: 300, fixed_by: reboot}},
  {at: 5900, target: 25, command: {kind: restore, age: 1140}},
  ]
---
seed: 201463
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 600, target: 0, command: {kind: restore, age: 240}},
  {at: 810, target: 0, fault: {kind: orphan, has_agent: true}},
  ]
---
seed: 201556
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 3, max_nodes: 5, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 5, max_nodes: 9, spares: 2, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}], site: {boot_minutes: 5, zones: [2, 2], falls_back: false, single_zone: true}}
events: [
  {at: 4264, target: 38, fault: {kind: vanish}},
  {at: 4503, target: 27, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 5808, target: 38, command: {kind: restore, age: 540}},
  ]
---
seed: 201563
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: manual, selects: false}}], rack_size: 5}
events: [
  {at: 6209, target: 10, command: {kind: set-mode, mode: observe}},
  {at: 6211, target: 11, fault: {kind: leader-change}},
  ]
---
seed: 201978
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 60, pools: [{min_nodes: 1, nodes: 7, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1721, target: 2, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2453, target: 18, command: {kind: pause, lasts: 1200}},
  {at: 3004, target: 21, command: {kind: restore, age: 1020}},
  ]
---
seed: 400181
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 2, nodes: 4, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 4, max_nodes: 6, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [0, 4, 24], falls_back: true}, rack_size: 4}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 8}},
  {at: 0, target: 1, fault: {kind: jobs, count: 8}},
  {at: 1995, target: 19, fault: {kind: stray-job, lasts: null, listed_after: null}},
  {at: 2073, target: 34, fault: {kind: jobs, count: 4}},
  {at: 2186, target: 27, command: {kind: set-drain-deadline, deadline: 5400}},
  {at: 3398, target: 15, fault: {kind: xid, code: 79, fixed_by: repair-host}},
  {at: 3724, target: 29, fault: {kind: dark-rack, lasts: 4800}},
  ]
---
seed: 400192
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 5, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 1327, target: 27, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 3641, target: 25, command: {kind: restore, age: 960}},
  ]
---
seed: 400512
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 28, max_nodes: 28, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1729, target: 16, fault: {kind: full-disk, lasts: 1800}},
  {at: 1729, target: 16, command: {kind: repair, action: reboot}},
  {at: 4065, target: 26, command: {kind: scale, by: -2}},
  ]
---
seed: 202233
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 9, nodes: 9, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 610, target: 0, fault: {kind: dead-agent, lasts: null}},
  {at: 1474, target: 7, fault: {kind: dead-agent, lasts: null}},
  ]
---
seed: 202293
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 0, nodes: 13, max_nodes: 15, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 0, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [3, 12], falls_back: false, single_zone: true}}
events: [
  {at: 1242, target: 24, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 2349, target: 1, fault: {kind: gang, nodes: 3, lasts: 57600, returns_every: 1140}},
  {at: 4671, target: 1, fault: {kind: jobs, count: 3}},
  {at: 5541, target: 1, fault: {kind: gang, nodes: 5, lasts: 57600, returns_every: null}},
  ]
---
seed: 202400
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 1, nodes: 7, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: true}}], rack_size: 8}
events: [
  {at: 610, target: 0, command: {kind: restore, age: 840}},
  {at: 970, target: 0, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  ]
---
seed: 202773
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 4, nodes: 4, max_nodes: 7, spares: 1, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 3865, target: 39, command: {kind: scale, by: -1}},
  {at: 3870, target: 39, command: {kind: pause, lasts: 4800}},
  {at: 6029, target: 10, fault: {kind: stray-job, lasts: 4800, listed_after: 0}},
  ]
---
seed: 770000729
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 0, nodes: 11, max_nodes: 12, spares: 0, auto_replace: true, repairs: [], preflight: misspelled, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 16, max_nodes: 18, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 2, zones: [3, 0], falls_back: false, single_zone: true}, rack_size: 4}
events: [
  {at: 1773, target: 1, fault: {kind: gang, nodes: 3, lasts: 3600, returns_every: null}},
  {at: 3086, target: 1, fault: {kind: jobs, count: 3}},
  {at: 4844, target: 39, fault: {kind: endless-job}},
  {at: 4874, target: 39, command: {kind: drain, lasts: 4800, deadline: null}},
  {at: 5000, target: 35, fault: {kind: dark-rack, lasts: 4800}},
  ]
---
seed: 770000885
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 4, nodes: 8, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 7, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 1335, target: 8, command: {kind: open-breaker, lasts: 300}},
  {at: 1495, target: 8, command: {kind: toggle-auto-replace}},
  {at: 1500, target: 8, command: {kind: terminate, deadline: 3600}},
  {at: 1677, target: 37, fault: {kind: dark-rack, lasts: 4800}},
  {at: 4895, target: 25, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  ]
---
seed: 770000936
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 23, max_nodes: 23, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}], rack_size: 4}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 46}},
  {at: 2138, target: 25, fault: {kind: dark-rack, lasts: 2400}},
  {at: 2777, target: 30, command: {kind: scheduler-cordon, lasts: 4800, work: driver-upgrade}},
  {at: 2897, target: 30, fault: {kind: partition, lasts: 2400}},
  {at: 3017, target: 30, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  ]
---
seed: 770000940
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 5, nodes: 10, max_nodes: 13, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, command: {kind: drain, lasts: 300, deadline: 300}},
  {at: 600, target: 0, fault: {kind: orphan, has_agent: true}},
  {at: 720, target: 0, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  ]
---
seed: 770001355
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 6104, target: 11, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6108, target: 12, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6112, target: 13, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6116, target: 14, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6120, target: 15, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6124, target: 16, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6128, target: 17, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 6144, target: 11, fault: {kind: dead-machine, fixed_by: reboot}},
  ]
---
seed: 770001423
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 720, target: 0, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5239, target: 19, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  {at: 5249, target: 19, fault: {kind: xid, code: 79, fixed_by: repair-host}},
  {at: 5387, target: 18, command: {kind: set-spares, spares: 1}},
  {at: 6492, target: 30, command: {kind: scale, by: -3}},
  {at: 6892, target: 30, fault: {kind: dead-agent, lasts: null}},
  {at: 6912, target: 30, command: {kind: uncordon}},
  ]
---
seed: 770002547
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 1, nodes: 11, max_nodes: 13, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: false}}], rack_size: 4}
events: [
  {at: 4308, target: 21, command: {kind: toggle-auto-replace}},
  {at: 4604, target: 20, fault: {kind: dead-agent, lasts: null}},
  {at: 4644, target: 20, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  ]
---
seed: 770003021
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 3, nodes: 3, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [2, 4, 24], falls_back: true}, rack_size: 5}
events: [
  {at: 964, target: 1, fault: {kind: stray-job, lasts: 4800, listed_after: 0}},
  ]
---
seed: 770003211
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 0, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: true, drain_deadline: 5400}, {min_nodes: 0, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 6}},
  {at: 0, target: 1, fault: {kind: jobs, count: 6}},
  {at: 1085, target: 34, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 1085, target: 34, fault: {kind: unplaceable-jobs, count: 3, lasts: 10800, is_evident: false}},
  {at: 3630, target: 0, command: {kind: pause-fleet, lasts: 2700, expires: false}},
  {at: 5958, target: 31, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 6179, target: 28, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  ]
---
seed: 770003365
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 600, pools: [{min_nodes: 9, nodes: 9, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 851, target: 3, fault: {kind: xid, code: 79, fixed_by: reboot}},
  ]
---
seed: 0
level: 5
duration: 10800
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 0, scripted_jobs: true, pools: [{min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], reserved: false, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: stray-job}},
  {at: 900, target: 0, fault: {kind: failing-check, lasts: 600, fixed_by: reboot}},
]
---
seed: 0
level: 5
duration: 46800
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, job_gap: 0, scripted_jobs: true, pools: [{min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], reserved: false, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: stray-job, listed_after: 0}},
  {at: 900, target: 0, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 3900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 6900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 9900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 12900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 15900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 18900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 21900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 24900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 27900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 30900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 33900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 36900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 39900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 42900, target: 0, fault: {kind: dead-agent, lasts: 180}},
  {at: 45900, target: 0, fault: {kind: dead-agent, lasts: 180}},
]
---
seed: 970000060
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 15, nodes: 29, max_nodes: 31, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 3777, target: 27, command: {kind: repair, action: replace}},
  {at: 4925, target: 27, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 4990, target: 31, command: {kind: scale, by: -2}},
  {at: 5010, target: 31, fault: {kind: stray-job, lasts: 4800, listed_after: 120}},
  {at: 7031, target: 34, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 7031, target: 34, command: {kind: open-breaker, lasts: 4800}},
  {at: 7155, target: 35, fault: {kind: full-disk, lasts: 1800}},
  ]
---
seed: 970000393
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 0, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: burn-in, reserved: true, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}], site: {boot_minutes: 16, zones: [0, 8, 48], falls_back: false}}
events: [
  {at: 2786, target: 2, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 3688, target: 33, fault: {kind: orphan, has_agent: true}},
  {at: 4492, target: 38, command: {kind: pause-fleet, lasts: 4800, expires: true}},
  ]
---
seed: 970000400
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: true, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 9, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: true, drain_deadline: null}], rack_size: 8}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 20}},
  {at: 0, target: 1, fault: {kind: jobs, count: 18}},
  {at: 660, target: 1, command: {kind: terminate, deadline: 3600}},
  {at: 914, target: 13, command: {kind: scale, by: -3}},
  {at: 1370, target: 25, command: {kind: rollout, action: upgrade, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 4393, target: 4, fault: {kind: endless-job}},
  {at: 4507, target: 15, fault: {kind: stray-job, lasts: 4800, listed_after: null}},
  ]
---
seed: 970000449
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 2, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: true, drain_deadline: null}], site: {boot_minutes: 5, zones: [2, 3, 4], falls_back: false}}
events: [
  {at: 0, target: 1, fault: {kind: jobs, count: 6}},
  {at: 1526, target: 28, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 2773, target: 7, command: {kind: observe, lasts: 2700}},
  {at: 3497, target: 13, fault: {kind: unplaceable-jobs, count: 1, lasts: 10800, is_evident: false}},
  {at: 3682, target: 11, fault: {kind: unplaceable-jobs, count: 1, lasts: 10800, is_evident: false}},
  ]
---
seed: 970000589
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 2, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: burn-in, reserved: true, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 25, zones: [0, 2, 3], falls_back: false}, rack_size: 8}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 1129, target: 20, fault: {kind: orphan, has_agent: false}},
  {at: 1133, target: 21, fault: {kind: orphan, has_agent: false}},
  {at: 1137, target: 22, fault: {kind: orphan, has_agent: false}},
  {at: 1141, target: 23, fault: {kind: orphan, has_agent: false}},
  {at: 1145, target: 24, fault: {kind: orphan, has_agent: false}},
  {at: 1149, target: 25, fault: {kind: orphan, has_agent: false}},
  {at: 1153, target: 26, fault: {kind: orphan, has_agent: false}},
  {at: 1209, target: 28, command: {kind: restore, age: 1200}},
  {at: 2179, target: 28, fault: {kind: dark-rack, lasts: 600}},
  ]
---
seed: 970000819
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, strict_resets: true, job_gap: 60, pools: [{min_nodes: 2, nodes: 4, max_nodes: 5, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 2, nodes: 4, max_nodes: 6, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: burn-in, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1434, target: 23, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 1491, target: 0, fault: {kind: vanish}},
  {at: 1495, target: 1, fault: {kind: vanish}},
  {at: 1499, target: 2, fault: {kind: vanish}},
  {at: 1503, target: 3, fault: {kind: vanish}},
  {at: 1511, target: 5, fault: {kind: vanish}},
  {at: 1782, target: 20, fault: {kind: scheduler-outage, lasts: 960}},
  {at: 1851, target: 0, fault: {kind: vanish}},
  ]
---
seed: 970001253
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 610, target: 0, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  ]
---
seed: 970001384
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 1023, target: 8, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 1828, target: 7, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  ]
---
seed: 970001707
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 4, nodes: 8, max_nodes: 10, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 640, target: 0, command: {kind: repair, action: repair-host}},
  {at: 700, target: 0, command: {kind: set-drain-deadline, deadline: 5400}},
  ]
---
seed: 970001882
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, strict_resets: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 8, max_nodes: 10, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [3, 0], falls_back: false, single_zone: true}, rack_size: 4}
events: [
  {at: 5364, target: 38, fault: {kind: bad-launches, defect: fails-preflight, count: 1}},
  {at: 6144, target: 32, command: {kind: cordon, lasts: 1200, work: driver-upgrade}},
  {at: 6467, target: 9, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  {at: 6765, target: 6, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 6765, target: 6, fault: {kind: stopped-machine}},
  {at: 6885, target: 6, command: {kind: scale, by: -1}},
  ]
---
seed: 202349
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 4, nodes: 7, max_nodes: 11, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [0, 4, 27], falls_back: false}, rack_size: 4}
events: [
  {at: 3366, target: 39, command: {kind: repair, action: replace}},
  {at: 3496, target: 39, command: {kind: pause-fleet, lasts: 2700, expires: false}},
  {at: 3817, target: 3, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 5445, target: 35, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 5815, target: 35, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6472, target: 9, fault: {kind: dark-rack, lasts: 4800}},
  {at: 6892, target: 14, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 6992, target: 9, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 7112, target: 9, command: {kind: repair, action: reboot}},
  ]
---
seed: 970002580
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: true}}, {min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: false}}]}
events: [
  {at: 2647, target: 35, command: {kind: repair, action: reset-gpu}},
  {at: 2657, target: 35, fault: {kind: stopped-machine}},
  ]
---
seed: 970004206
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 600, pools: [{min_nodes: 7, nodes: 7, max_nodes: 9, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 6847, target: 5, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 6867, target: 5, fault: {kind: orphan, has_agent: true}},
  {at: 8147, target: 5, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  ]
---
seed: 970004562
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, ignores_gpu_processes: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 7, max_nodes: 9, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: observe, replace: manual, selects: false}}]}
events: [
  {at: 2167, target: 37, command: {kind: toggle-auto-replace}},
  {at: 3227, target: 2, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3231, target: 3, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3235, target: 4, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3239, target: 5, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3243, target: 6, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 4725, target: 4, command: {kind: set-mode, mode: repair}},
  {at: 4757, target: 2, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4792, target: 37, fault: {kind: notice, notice: maintenance, lead: 1209600, withdrawn_after: null}},
  {at: 5109, target: 7, command: {kind: restore, age: 1140}},
  ]
---
seed: 970004667
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 3, nodes: 6, max_nodes: 10, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: false}}]}
events: [
  {at: 3087, target: 23, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 3107, target: 23, command: {kind: repair, action: replace}},
  {at: 3117, target: 23, command: {kind: scheduler-cordon, lasts: 300, work: firmware-update}},
  ]
---
seed: 970004659
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: true, drain_deadline: 5400}]}
events: [
  {at: 801, target: 16, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1112, target: 15, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1143, target: 23, command: {kind: scale, by: 1}},
  {at: 1742, target: 34, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1746, target: 35, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1750, target: 36, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1754, target: 37, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1758, target: 38, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1762, target: 39, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 1782, target: 34, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  {at: 1828, target: 31, command: {kind: uncordon}},
  {at: 1828, target: 31, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  ]
---
seed: 970004838
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, strict_resets: true, ignores_gpu_processes: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 8}},
  {at: 1647, target: 37, command: {kind: scale, by: 2}},
  {at: 2678, target: 31, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  {at: 3434, target: 30, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5002, target: 0, command: {kind: terminate, deadline: 3600}},
  ]
---
seed: 970005446
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 10, max_nodes: 14, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [1, 0], falls_back: false, single_zone: true}, rack_size: 4}
events: [
  {at: 2560, target: 9, fault: {kind: termination-refusals, lasts: 600}},
  {at: 2712, target: 7, fault: {kind: orphan, has_agent: true}},
  {at: 2993, target: 9, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  ]
---
seed: 970005466
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 10, max_nodes: 11, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1902, target: 39, fault: {kind: orphan, has_agent: false}},
  {at: 1902, target: 39, command: {kind: restore, age: 300}},
  {at: 2421, target: 13, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 2596, target: 23, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 3612, target: 36, fault: {kind: orphan, has_agent: true}},
  {at: 3902, target: 36, fault: {kind: stray-job, lasts: null, listed_after: null}},
  {at: 4136, target: 13, fault: {kind: stray-job, lasts: null, listed_after: null}},
  ]
---
seed: 970009881
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 1, nodes: 5, max_nodes: 8, spares: 1, auto_replace: false, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [2, 3, 18], falls_back: true}}
events: [
  {at: 5416, target: 19, fault: {kind: partition, lasts: 120}},
  {at: 6513, target: 35, fault: {kind: partition, lasts: 120}},
  {at: 6633, target: 35, fault: {kind: partition, lasts: 2400}},
  ]
---
seed: 970001511
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, strict_resets: true, ignores_gpu_processes: true, job_gap: 3600, pools: [{min_nodes: 15, nodes: 15, max_nodes: 17, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 678, target: 12, fault: {kind: orphan, has_agent: false}},
  {at: 688, target: 12, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 2182, target: 13, command: {kind: pause-fleet, lasts: 2700, expires: false}},
  ]
---
seed: 970007525
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 2, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 1805, target: 26, command: {kind: drain, lasts: 4800, deadline: 300}},
  {at: 3736, target: 22, fault: {kind: scheduler-outage, lasts: 960}},
  {at: 3835, target: 0, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  ]
---
seed: 970009591
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 30, max_nodes: 30, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 647, target: 1, command: {kind: scheduler-cordon, lasts: 2700, work: driver-upgrade}},
  {at: 1067, target: 2, fault: {kind: jobs, count: 2}},
  {at: 1623, target: 33, command: {kind: open-breaker, lasts: 4800}},
  {at: 2006, target: 35, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2010, target: 36, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2014, target: 37, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 2495, target: 10, fault: {kind: stray-job, lasts: null, listed_after: null}},
  {at: 3506, target: 35, fault: {kind: webhook-outage, lasts: 300}},
  {at: 6515, target: 0, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 7070, target: 37, command: {kind: open-breaker, lasts: 4800}},
  {at: 7070, target: 37, fault: {kind: leader-change}},
  ]
---
seed: 970009857
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 9, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [2, 2], falls_back: false, single_zone: true}}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 18}},
  {at: 5030, target: 10, fault: {kind: bad-launches, defect: never-joins, count: 1}},
  {at: 5785, target: 17, fault: {kind: vanish}},
  {at: 5789, target: 18, fault: {kind: vanish}},
  {at: 6553, target: 0, fault: {kind: leader-change}},
  {at: 6945, target: 17, command: {kind: pause, lasts: 300}},
  ]
---
seed: 970004314
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, strict_resets: true, job_gap: 60, pools: [{min_nodes: 8, nodes: 8, max_nodes: 9, spares: 1, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600, external: {mode: observe, replace: manual, selects: false}}]}
events: [
  {at: 640, target: 0, fault: {kind: failing-check, lasts: 20, fixed_by: reboot}},
  {at: 640, target: 0, command: {kind: open-breaker, lasts: 2700}},
  {at: 670, target: 0, fault: {kind: owner-scales, by: -1, announces: false}},
  ]
---
seed: 970006462
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 8, nodes: 8, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 5923, target: 27, command: {kind: open-breaker, lasts: 4800}},
  {at: 6043, target: 27, command: {kind: scheduler-cordon, lasts: 1200, work: driver-upgrade}},
  {at: 6657, target: 9, fault: {kind: vanish}},
  {at: 6657, target: 9, fault: {kind: stopped-machine}},
  ]
---
seed: 970002806
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 3600, pools: [{min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [2, 0], falls_back: false}, rack_size: 4}
events: [
  {at: 719, target: 16, command: {kind: restore, age: 900}},
  {at: 719, target: 16, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 1079, target: 16, fault: {kind: launch-refusals, error: rate-limited, lasts: 2400}},
  {at: 1525, target: 36, fault: {kind: orphan, has_agent: true}},
  {at: 1879, target: 1, fault: {kind: gang, nodes: 2, lasts: 3600, returns_every: 1560}},
  {at: 2299, target: 0, fault: {kind: gang, nodes: 3, lasts: 3600, returns_every: null}},
  ]
---
seed: 970002696
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, strict_resets: true, ignores_gpu_processes: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 0, nodes: 3, max_nodes: 4, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [1, 0], falls_back: false, single_zone: true}}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 8}},
  {at: 740, target: 0, fault: {kind: launch-refusals, error: rate-limited, lasts: 2400}},
  {at: 970, target: 0, command: {kind: terminate, deadline: 300}},
  {at: 2958, target: 27, fault: {kind: bad-launches, defect: never-joins, count: 3}},
  {at: 4627, target: 30, fault: {kind: stopped-machine}},
  ]
---
seed: 970007260
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, strict_resets: true, ignores_gpu_processes: true, job_gap: 60, pools: [{min_nodes: 5, nodes: 10, max_nodes: 14, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 4, max_nodes: 7, spares: 1, auto_replace: false, repairs: [reboot, repair-host], preflight: null, reserved: true, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 4803, target: 17, command: {kind: rollout, action: reset-gpu, max_unavailable: 4, max_surge: null, deadline: null}},
  {at: 5814, target: 19, fault: {kind: leader-change}},
  ]
---
seed: 970007853
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, ignores_gpu_processes: true, job_gap: 600, pools: [{min_nodes: 4, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: observe, replace: manual, selects: false}}], site: {boot_minutes: 5, zones: [2, 3, 4], falls_back: false}}
events: [
  {at: 3003, target: 22, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: 30}},
  {at: 3103, target: 22, fault: {kind: endless-job}},
  {at: 6027, target: 8, fault: {kind: notice, notice: reboot, lead: 6000, withdrawn_after: null}},
  {at: 6365, target: 5, command: {kind: set-mode, mode: cordon}},
  ]
---
seed: 665
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, shared_nodes: true, resets_one_gpu: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 13, max_nodes: 14, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: karpenter, selects: true}}], site: {boot_minutes: 5, zones: [0, 6, 7], falls_back: false}, rack_size: 4}
events: [
  {at: 4154, target: 7, fault: {kind: scheduler-outage, lasts: 900}},
  {at: 4875, target: 0, fault: {kind: owner-scales, by: -20, announces: false}},
  {at: 4885, target: 0, fault: {kind: dead-machine, fixed_by: replace}},
  ]
---
seed: 884
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 10, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 2896, target: 35, fault: {kind: endless-job}},
  {at: 2916, target: 35, fault: {kind: dark-rack, lasts: 2400}},
  {at: 3251, target: 3, fault: {kind: failing-check, lasts: 300, fixed_by: repair-host}},
  ]
---
seed: 1730
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, strict_resets: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 0, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [1, 0], falls_back: false, single_zone: true}, rack_size: 5}
events: [
  {at: 5018, target: 20, fault: {kind: termination-refusals, lasts: 1800}},
  {at: 6325, target: 1, fault: {kind: gang, nodes: 2, lasts: 57600, returns_every: null}},
  ]
---
seed: 238322353
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 100, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 3, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 638, target: 24, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 998, target: 24, command: {kind: terminate, deadline: 300}},
  {at: 1515, target: 22, command: {kind: repair, action: repair-host}},
  {at: 3332, target: 0, fault: {kind: partition, lasts: 120}},
  {at: 3336, target: 1, fault: {kind: partition, lasts: 120}},
  {at: 3340, target: 2, fault: {kind: partition, lasts: 120}},
  ]
---
seed: 238322494
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, ignores_gpu_processes: true, shared_nodes: true, job_gap: 3600, pools: [{min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: misspelled, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 0, nodes: 3, max_nodes: 5, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 5, zones: [2, 12], falls_back: false, single_zone: true}}
events: [
  {at: 5353, target: 0, fault: {kind: jobs, count: 3}},
  {at: 5400, target: 0, fault: {kind: gang, nodes: 4, lasts: 57600, returns_every: 660}},
  ]
---
# A scale-down after a cordon withdrew the termination of the cordoned machine, and removed another.
seed: 0
level: 5
duration: 3600
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 0, scripted_jobs: true, pools: [{min_nodes: 0, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 900, target: 2, command: {kind: cordon, lasts: 1800, work: null}},
  {at: 1020, target: 0, command: {kind: scale, by: -1}},
  ]
---
# machines-are-used: after a restore, a node in maintenance that has been silent since keeps an extra machine
seed: 202382
level: 5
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
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [1, 0], falls_back: false}}
events: [
  {at: 934, target: 0, fault: {kind: gang, nodes: 6, lasts: 3600, returns_every: 1800}},
  {at: 1560, target: 31, fault: {kind: termination-refusals, lasts: 1800}},
  ]
---
# rollouts-keep-limit: after a restore, a rollout does not count the nodes that have failed since the snapshot
seed: 970004449
level: 5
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
level: 5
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
level: 5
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
level: 5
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
level: 5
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
level: 5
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
level: 5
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
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, ignores_gpu_processes: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 10}},
  {at: 960, target: 0, command: {kind: open-breaker, lasts: 2700}},
  {at: 1260, target: 6, fault: {kind: dark-rack, lasts: 2400}},
  {at: 3659, target: 11, fault: {kind: scheduler-outage, lasts: 960}},
  ]
---
# dry-runs-are-true: a scale-down keeps a drained machine that its dry run names, if another drained one is lost
seed: 1
level: 5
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
---
# machines-are-used: after a restore, a silent node in maintenance keeps a pool from shrinking
seed: 820826977
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 600, pools: [{min_nodes: 0, nodes: 5, max_nodes: 5, spares: 0, auto_replace: false, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 0, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}], site: {boot_minutes: 2, zones: [3, 12], falls_back: false, single_zone: true}}
events: [
  {at: 1183, target: 0, fault: {kind: gang, nodes: 3, lasts: 3600, returns_every: null}},
  {at: 2189, target: 0, fault: {kind: gang, nodes: 4, lasts: 3600, returns_every: null}},
  {at: 2806, target: 0, fault: {kind: gang, nodes: 5, lasts: 3600, returns_every: null}},
  {at: 3471, target: 8, command: {kind: restore, age: 780}},
  {at: 4646, target: 1, fault: {kind: stopped-machine}},
  {at: 4781, target: 3, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 5068, target: 15, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  {at: 5168, target: 3, command: {kind: cancel-operation, lasts: 4800}},
  {at: 5206, target: 39, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 5326, target: 39, command: {kind: restore, age: 660}},
  ]
---
# states-are-true: a restore makes a node a spare again, and its webhook is not notified
seed: 500000039
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, mute_webhook: true, job_gap: 60, pools: [{min_nodes: 3, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}, {min_nodes: 5, nodes: 5, max_nodes: 8, spares: 2, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: predictive, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}], rack_size: 4}
events: [
  {at: 631, target: 28, command: {kind: restore, age: 120}},
  {at: 641, target: 33, fault: {kind: bad-launches, defect: slow-boot, count: 1}},
  ]
---
# outages-are-listed: a memo brings back a cordon that an operator has ended since the restore
seed: 510000212
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, job_gap: 60, pools: [{min_nodes: 5, nodes: 9, max_nodes: 12, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: manual, selects: false}}], rack_size: 8}
events: [
  {at: 2143, target: 0, command: {kind: drain, lasts: 4800, deadline: null}},
  {at: 6345, target: 18, command: {kind: restore, age: 1200}},
  {at: 7160, target: 2, fault: {kind: dark-rack, lasts: 4800}},
  ]
---
# safeguards-apply: lost nodes whose machines are gone count toward an external pool's disruption budget
seed: 510000464
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}], rack_size: 5}
events: [
  {at: 2600, target: 6, command: {kind: cordon, lasts: 300, work: null}},
  {at: 2660, target: 6, fault: {kind: owner-scales, by: -3, announces: false}},
  {at: 5087, target: 38, fault: {kind: owner-scales, by: 20, announces: true}},
  {at: 5097, target: 38, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 5881, target: 17, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  ]
---
# dry-runs-are-true: a scale-down keeps the cordoned machine that its dry run names
seed: 510000827
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 0, job_gap: 600, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 621, target: 19, command: {kind: cordon, lasts: 3600, work: null}},
  {at: 741, target: 19, command: {kind: scale, by: -1}},
  ]
---
# jobs-survive: the wait for the job of a lost node counts from a silence that ended while the scheduler was down
seed: 530000266
level: 4
duration: 14400
rises_at: 3993
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 4, max_nodes: 5, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 3, max_nodes: 3, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 0, target: 0, fault: {kind: jobs, count: 8}},
  {at: 0, target: 1, fault: {kind: jobs, count: 6}},
  {at: 2705, target: 14, fault: {kind: unplaceable-jobs, count: 1, lasts: 3600, is_evident: false}},
  {at: 3338, target: 0, fault: {kind: jobs, count: 3}},
  {at: 5571, target: 11, fault: {kind: partition, lasts: 120}},
  {at: 5687, target: 10, fault: {kind: scheduler-outage, lasts: 420}},
  {at: 5718, target: 19, fault: {kind: partition, lasts: 2400}},
  ]
---
# dry-runs-are-true: a cordoned machine is removed before one with a full disk
seed: 530000072
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 1, nodes: 12, max_nodes: 12, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 3, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 720, target: 0, fault: {kind: orphan, has_agent: false}},
  {at: 1261, target: 10, fault: {kind: dead-machine, fixed_by: reboot}},
  {at: 1621, target: 10, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 2411, target: 29, fault: {kind: full-disk, lasts: 1800}},
  {at: 3322, target: 16, command: {kind: cordon, lasts: 3600, work: null}},
  {at: 3442, target: 16, command: {kind: scale, by: -1}},
  ]
---
# outages-are-listed: after a restore, the cordon of a failed manual repair returns without its problem
seed: 540003183
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 4, nodes: 7, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: queue, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 3298, target: 1, command: {kind: repair, action: reset-gpu}},
  {at: 3461, target: 9, command: {kind: restore, age: 840}},
  ]
---
# removals-are-not-failures: after a restore, a failed preflight check's cordon keeps a removed node listed
seed: 540009325
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, shared_nodes: true, resets_one_gpu: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: karpenter, selects: true}}, {min_nodes: 3, nodes: 5, max_nodes: 7, spares: 2, auto_replace: true, repairs: [repair-host], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}], site: {boot_minutes: 5, zones: [2, 6, 36], falls_back: false}}
events: [
  {at: 4314, target: 23, fault: {kind: bad-launches, defect: fails-preflight, count: 2}},
  {at: 4378, target: 14, command: {kind: restore, age: 540}},
  {at: 4408, target: 14, fault: {kind: owner-scales, by: 20, announces: false}},
  {at: 5428, target: 14, fault: {kind: owner-scales, by: -20, announces: false}},
  ]
---
# states-are-true: a node that was lost after the snapshot returns, and stays cordoned behind its webhook
seed: 540009524
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, mute_webhook: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 8, max_nodes: 10, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: queue, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 3481, target: 45, fault: {kind: launch-refusals, error: capacity, lasts: 2100}},
  {at: 3969, target: 23, command: {kind: set-spares, spares: 1}},
  {at: 3969, target: 23, fault: {kind: vanish}},
  {at: 5629, target: 11, fault: {kind: notice, notice: maintenance, lead: 43200, withdrawn_after: null}},
  {at: 5948, target: 9, command: {kind: restore, age: 1200}},
  {at: 6138, target: 19, fault: {kind: dark-rack, lasts: 4800}},
  ]
---
# machines-are-used: after a restore, an agent handed back the XID of a GPU that had been exchanged
seed: 540003190
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, shared_nodes: true, resets_one_gpu: true, job_gap: 3600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 6, spares: 1, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: observe, replace: label, selects: false}}, {min_nodes: 1, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: label, selects: true}}]}
events: [
  {at: 770, target: 0, fault: {kind: owner-scales, by: -20, announces: false}},
  {at: 3868, target: 37, command: {kind: set-mode, mode: repair}},
  {at: 3868, target: 37, fault: {kind: stopped-machine}},
  {at: 4114, target: 22, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4398, target: 37, command: {kind: restore, age: 660}},
  {at: 4960, target: 37, fault: {kind: dead-machine, fixed_by: reboot}},
  ]
---
# pools-recover: jobs stopped counting beside a node with a process that the scheduler did not know
seed: 970003032
level: 5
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
# pools-recover: the backoff that a returning multi-node job had caused also delayed a small job
seed: 970003114
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 4, max_nodes: 5, spares: 1, auto_replace: false, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [1, 12], falls_back: false, single_zone: true}}
events: [
  {at: 988, target: 1, fault: {kind: gang, nodes: 4, lasts: 57600, returns_every: 900}},
  {at: 4560, target: 1, fault: {kind: jobs, count: 1}},
  ]
---
# rollouts-progress: a rollout waited for a lost node of an external pool, although its machine was reclaimed
seed: 540004080
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, mute_webhook: true, job_gap: 3600, pools: [{min_nodes: 3, nodes: 5, max_nodes: 8, spares: 2, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}, {min_nodes: 3, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1610, target: 24, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2401, target: 24, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 4198, target: 24, command: {kind: rollout, action: upgrade, max_unavailable: 4, max_surge: null, deadline: 300}},
  ]
---
# a cloud repairs the host of a machine that has just been power-cycled
seed: 1200000181
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, shared_nodes: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 3, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [2, 5, 30], falls_back: false}}
events: [
  {at: 980, target: 29, command: {kind: scheduler-cordon, lasts: 2700, work: firmware-update}},
  {at: 1340, target: 29, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 1440, target: 29, fault: {kind: endless-job}},
  {at: 1460, target: 29, command: {kind: scheduler-cordon, lasts: 1200, work: driver-upgrade}},
  {at: 2564, target: 17, fault: {kind: power-cycle}},
  {at: 3464, target: 17, fault: {kind: power-cycle}},
  ]
---
# a job that keeps returning within the scale-down cooldown keeps no idle machines
seed: 1200000299
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}], site: {boot_minutes: 5, zones: [2, 12], falls_back: false, single_zone: true}, rack_size: 5}
events: [
  {at: 2574, target: 0, fault: {kind: gang, nodes: 5, lasts: 57600, returns_every: 480}},
  {at: 3232, target: 0, fault: {kind: jobs, count: 3}},
  ]
---
# After a restore, the exchange of one GPU ended a later fault of another.
seed: 1300001187
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, shared_nodes: true, serves_models: true, consolidates: true, job_gap: 3600, pools: [{min_nodes: 4, nodes: 4, max_nodes: 5, spares: 0, auto_replace: false, repairs: [], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: label, selects: true}}, {min_nodes: 1, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: true, drain_deadline: 600}]}
events: [
  {at: 2076, target: 4, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 2328, target: 20, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2342, target: 29, fault: {kind: dead-machine, fixed_by: replace}},
  {at: 2394, target: 23, fault: {kind: restart-errors, error: server-error, count: 8}},
  {at: 2394, target: 23, command: {kind: restore, age: 1140}},
  {at: 2399, target: 23, fault: {kind: stray-job, lasts: null, listed_after: 0}},
  {at: 2429, target: 11, fault: {kind: notice, notice: reboot, lead: 1200, withdrawn_after: 900}},
  {at: 3048, target: 20, fault: {kind: exchange-gpu}},
  {at: 3457, target: 34, fault: {kind: owner-scales, by: -1, announces: true}},
  {at: 3602, target: 38, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 3947, target: 31, fault: {kind: notice, notice: reboot, lead: 3600, withdrawn_after: null}},
  ]
---
# A repair that ended after `--clear-faults` was missing from the history of its GPU.
seed: 1300002508
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 1, nodes: 32, max_nodes: 33, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1825, target: 38, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3512, target: 26, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4597, target: 12, fault: {kind: xid, code: 48, fixed_by: reboot}},
  {at: 7168, target: 39, command: {kind: uncordon}},
  ]
---
# The simulated cloud kept a failed request for a host repair in progress.
seed: 1300001699
level: 5
duration: 345600
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 600, pools: [{min_nodes: 1, nodes: 9, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], rack_size: 8}
events: [
  {at: 19386, target: 35, fault: {kind: restart-errors, error: rate-limited, count: 1}},
  {at: 47410, target: 37, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 57220, target: 11, fault: {kind: xid, code: 79, fixed_by: reboot}},
  ]
---
# After a restore, the boot that ended a host repair did not count.
seed: 1500002675
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], rack_size: 4}
events: [
  {at: 2900, target: 11, command: {kind: restore, age: 120}},
  {at: 3435, target: 3, fault: {kind: xid, code: 54, fixed_by: repair-host}},
  {at: 4540, target: 27, command: {kind: observe, lasts: 1200}},
  ]
---
# The same for a power cycle.
seed: 1500002868
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 0, power_cycles: true, tests_returns: true, job_gap: 3600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot, restart], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: manual, selects: false}}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot, restart], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 670, target: 0, fault: {kind: owner-scales, by: -3, announces: false}},
  {at: 880, target: 0, command: {kind: restore, age: 840}},
  {at: 920, target: 0, fault: {kind: vanish}},
  {at: 2456, target: 24, fault: {kind: vanish}},
  {at: 2643, target: 15, fault: {kind: vanish}},
  {at: 2707, target: 21, command: {kind: report, fixed_by: reset-gpu, names_gpu: false, names_repair: false}},
  {at: 3163, target: 15, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  ]
---
# A boot during a hand-over ended the drain of the site's health check.
seed: 1500000928
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 10, nodes: 10, max_nodes: 13, spares: 1, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null, external: {mode: repair, replace: manual, selects: false}}]}
events: [
  {at: 1682, target: 32, fault: {kind: site-drain, lasts: 2400}},
  {at: 1802, target: 32, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1922, target: 32, fault: {kind: power-cycle}},
  ]
---
# A brief fault during a test kept its sweep from ending.
seed: 1500003412
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, power_cycles: true, tests_returns: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 16, max_nodes: 18, spares: 0, auto_replace: true, repairs: [reboot, restart], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: true, drain_deadline: null}, {min_nodes: 2, nodes: 4, max_nodes: 5, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot, restart], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 1951, target: 37, command: {kind: report, fixed_by: reboot, names_gpu: false, names_repair: true}},
  {at: 2232, target: 37, fault: {kind: failing-check, lasts: 20, fixed_by: repair-host}},
  ]
