# Without the rule suspended: safeguards-apply
seed: 154
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 5, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 4, nodes: 4, max_nodes: 7, spares: 2, auto_replace: false, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 6101, target: 37, command: {kind: restore, age: 840}},
  {at: 6960, target: 8, fault: {kind: xid, code: 79, fixed_by: reboot}},
  ]
---
# Without the rule observe: observe-mode-only-observes
seed: 10
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 9, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 1320, target: 0, command: {kind: observe, lasts: 1200}},
  {at: 1320, target: 0, fault: {kind: dead-agent, lasts: null}},
  ]
---
# Without the rule pause: safeguards-apply
seed: 13
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 4, nodes: 4, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}, {min_nodes: 2, nodes: 3, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: false, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 2958, target: 37, command: {kind: pause, lasts: 2700}},
  {at: 3266, target: 38, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 3814, target: 38, fault: {kind: partition, lasts: 2400}},
  ]
---
# Without the rule breaker: safeguards-apply
seed: 46
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, job_gap: 600, pools: [{min_nodes: 1, nodes: 4, max_nodes: 4, spares: 0, auto_replace: true, repairs: [reboot, repair-host], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 1, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 630, target: 2, command: {kind: scheduler-cordon, lasts: 2700, work: null}},
  {at: 750, target: 2, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  {at: 2549, target: 26, command: {kind: open-breaker, lasts: 4800}},
  ]
---
# Without the rule backoff: safeguards-apply
seed: 48
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 5, nodes: 10, max_nodes: 11, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: misspelled, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  ]
---
# Without the rule not-near: jobs-survive
seed: 0
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 3600, pools: [{min_nodes: 3, nodes: 3, max_nodes: 7, spares: 2, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 100, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 3, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 1155, target: 1, fault: {kind: notice, notice: reboot, lead: 43200, withdrawn_after: null}},
  ]
---
# Without the rule rollout: rollouts-keep-limit
seed: 15
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 5, nodes: 9, max_nodes: 11, spares: 0, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}, {min_nodes: 6, nodes: 6, max_nodes: 7, spares: 0, auto_replace: true, repairs: [repair-host], preflight: null, reserved: true, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 10, has_cost_budget: true, drain_deadline: null}]}
events: [
  {at: 600, target: 21, command: {kind: rollout, action: replace, max_unavailable: 1, max_surge: null, deadline: null}},
  ]
---
# Without the rule budget: safeguards-apply
seed: 20
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: false, agent_repairs: false, blind_agents_percent: 100, job_gap: 600, pools: [{min_nodes: 1, nodes: 14, max_nodes: 15, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}]}
events: [
  {at: 3672, target: 18, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  {at: 3676, target: 19, fault: {kind: failing-check, lasts: null, fixed_by: reboot}},
  ]
---
# Without the rule needed: disruptions-have-reasons
seed: 612
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 60, pools: [{min_nodes: 3, nodes: 6, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 13, max_nodes: 16, spares: 1, auto_replace: true, repairs: [], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 2820, target: 11, command: {kind: scale, by: -2}},
  {at: 2860, target: 11, fault: {kind: notice, notice: maintenance, lead: 3600, withdrawn_after: null}},
  ]
---
# Without the rule not-drained: jobs-survive
seed: 18
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, job_gap: 60, pools: [{min_nodes: 3, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1814, target: 2, fault: {kind: wrong-termination}},
  ]
