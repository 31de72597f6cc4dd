# quarantine-needs-fault: a requested replacement quarantines the GPUs
seed: 1
level: 1
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, old_agents_percent: 0, job_gap: 3600, pools: [{min_nodes: 6, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 1, nodes: 14, max_nodes: 14, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 960, target: 0, command: {kind: repair, action: replace}},
  ]
---
# maintenance-protects: a cordoned machine is restarted during its maintenance
seed: 3
level: 1
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, old_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 11, nodes: 21, max_nodes: 22, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 5005, target: 16, command: {kind: cordon, lasts: 4800, work: firmware-update}},
  ]
---
# interruptions-are-drained: a spot notice drains nothing in a paused pool
seed: 8
level: 1
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, old_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 25, nodes: 25, max_nodes: 26, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 3199, target: 16, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3199, target: 16, command: {kind: pause, lasts: 300}},
  ]
---
# machines-are-used: one failed check keeps a node out of service
seed: 15
level: 1
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, old_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 5, nodes: 9, max_nodes: 11, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 6, nodes: 6, max_nodes: 7, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 4625, target: 6, fault: {kind: failing-check, lasts: 20, fixed_by: reboot}},
  ]
---
# disruptions-have-reasons: one error from a restart costs the machine
seed: 21
level: 1
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, old_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 7, nodes: 7, max_nodes: 9, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 770, target: 0, fault: {kind: restart-errors, error: server-error, count: 1}},
  {at: 1000, target: 28, fault: {kind: dead-machine, fixed_by: reboot}},
  ]
---
# quarantine-needs-fault: a misspelled preflight check quarantines GPUs
seed: 23
level: 1
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, old_agents_percent: 0, job_gap: 3600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: false, repairs: [reboot], preflight: misspelled, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  ]
---
# jobs-survive: a partition ends a job without a drain
seed: 32
level: 1
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: true, old_agents_percent: 0, job_gap: 600, pools: [{min_nodes: 14, nodes: 27, max_nodes: 31, spares: 2, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 852, target: 21, fault: {kind: partition, lasts: 600}},
  ]
---
# jobs-survive: a job is evicted long before the maintenance
seed: 50
level: 1
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, old_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 16, nodes: 16, max_nodes: 16, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 4497, target: 30, fault: {kind: notice, notice: maintenance, lead: 6000, withdrawn_after: null}},
  ]
