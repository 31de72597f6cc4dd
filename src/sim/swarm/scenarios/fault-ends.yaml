# A power cycle follows the reboot that has not fixed a GPU.
seed: 1
level: 5
duration: 7200
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 900, target: 0, fault: {kind: xid, code: 79, fixed_by: repair-host}},
  {at: 3000, target: 0, fault: {kind: power-cycle}},
  ]
---
# An operator's reboot fixes a GPU in a pool that can only replace machines.
seed: 1
level: 5
duration: 7200
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 880, target: 0, command: {kind: cordon, lasts: 1800}},
  {at: 900, target: 0, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 1200, target: 0, fault: {kind: power-cycle}},
  ]
---
# An operator clears a fault in a pool with a test.
seed: 1
level: 5
duration: 7200
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: false, agent_repairs: true, tests_returns: true, job_gap: 60, pools: [{min_nodes: 4, nodes: 4, max_nodes: 6, spares: 0, auto_replace: false, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 900, target: 0, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 1200, target: 0, command: {kind: uncordon}},
  ]
