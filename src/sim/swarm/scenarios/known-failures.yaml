# waits-are-alerted: a lost orphan with a dead job raises no alert while it waits for a breaker that an operator has opened
seed: 970002122
level: 5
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
# pools-recover: the backoff that a returning multi-node job has caused also delays a small job
seed: 970003114
level: 5
duration: 57600
setup: {workloads: scheduler, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, strict_resets: true, job_gap: 60, pools: [{min_nodes: 0, nodes: 4, max_nodes: 5, spares: 1, auto_replace: false, repairs: [reboot], preflight: null, reserved: false, autoscaling: demand, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}, {min_nodes: 0, nodes: 4, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: burn-in, reserved: false, autoscaling: demand, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}], site: {boot_minutes: 16, zones: [1, 12], falls_back: false, single_zone: true}}
events: [
  {at: 988, target: 1, fault: {kind: gang, nodes: 4, lasts: 57600, returns_every: 900}},
  {at: 4560, target: 1, fault: {kind: jobs, count: 1}},
  ]
---
# states-are-true: the finished drain of a node without a list of processes cannot be reopened
seed: 127
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 8, max_nodes: 8, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1600, target: 37, command: {kind: drain, lasts: 3600, deadline: null}},
  {at: 4174, target: 16, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  ]
