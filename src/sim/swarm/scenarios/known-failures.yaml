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
# states-are-true: the finished drain of a node without a list of processes cannot be reopened
seed: 127
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: false, blind_agents_percent: 100, job_gap: 60, pools: [{min_nodes: 1, nodes: 8, max_nodes: 8, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: reactive, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 1600, target: 37, command: {kind: drain, lasts: 3600, deadline: null}},
  {at: 4174, target: 16, fault: {kind: stray-job, lasts: 600, listed_after: null}},
  ]
---
# dry-runs-are-true: a machine that the dry run names becomes a missing spare, and another one is removed
seed: 540002941
level: 5
duration: 14400
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 50, job_gap: 600, pools: [{min_nodes: 5, nodes: 10, max_nodes: 12, spares: 0, auto_replace: true, repairs: [], preflight: null, reserved: false, autoscaling: null, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: true, drain_deadline: 600}], site: {boot_minutes: 5, zones: [0, 5, 30], falls_back: true}}
events: [
  {at: 610, target: 0, command: {kind: set-spares, spares: 2}},
  {at: 2058, target: 24, fault: {kind: wrong-termination}},
  {at: 2744, target: 4, command: {kind: drain, lasts: 3600, deadline: null}},
  {at: 2864, target: 4, command: {kind: scale, by: -2}},
  ]
---
# pages-are-needed: full disks count toward a breaker, which then pages
seed: 540004461
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, job_gap: 60, pools: [{min_nodes: 2, nodes: 4, max_nodes: 5, spares: 0, auto_replace: false, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 600, external: {mode: repair, replace: manual, selects: false}}, {min_nodes: 1, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reboot], preflight: burn-in, reserved: false, autoscaling: null, at_once_percent: 20, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null, external: {mode: cordon, replace: manual, selects: false}}], site: {boot_minutes: 25, zones: [0, 4, 27], falls_back: false}}
events: [
  {at: 2540, target: 5, fault: {kind: full-disk, lasts: 1800}},
  {at: 2548, target: 7, fault: {kind: full-disk, lasts: 1800}},
  {at: 2947, target: 6, fault: {kind: xid, code: 119, fixed_by: reset-gpu}},
  ]
---
# machines-are-used: a pool of Go daemons takes hours to shrink
seed: 4
level: 5
duration: 14400
setup: {workloads: absent, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 3600, pools: [{min_nodes: 1, nodes: 30, max_nodes: 30, spares: 0, auto_replace: false, repairs: [], preflight: burn-in, reserved: false, autoscaling: scheduled, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: true, drain_deadline: null}]}
events: [
  ]
---
# operations-progress: a repair that waits for a silent node behind a breaker is not listed
seed: 540002588
level: 5
duration: 14400
setup: {workloads: webhook, observe: false, two_providers: true, default_timeouts: false, cloud_restarts: false, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, job_gap: 60, pools: [{min_nodes: 3, nodes: 5, max_nodes: 5, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false, drain_deadline: null}, {min_nodes: 1, nodes: 4, max_nodes: 7, spares: 1, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: scheduled, at_once_percent: 100, per_hour_percent: 100, has_cost_budget: false, drain_deadline: 5400}], rack_size: 5}
events: [
  {at: 600, target: 0, fault: {kind: failing-check, lasts: null, fixed_by: repair-host}},
  {at: 960, target: 0, command: {kind: pause, lasts: 1200}},
  {at: 1450, target: 2, command: {kind: scale, by: -1}},
  {at: 1600, target: 0, fault: {kind: notice, notice: reclaim, lead: 120, withdrawn_after: null}},
  {at: 1650, target: 0, fault: {kind: xid, code: 48, fixed_by: reset-gpu}},
  {at: 2100, target: 0, command: {kind: set-drain-deadline, deadline: 5400}},
  {at: 6628, target: 38, fault: {kind: dark-rack, lasts: 4800}},
  ]
---
# waits-are-alerted: a scale-down that takes over a drain restarts the delay of its alert
seed: 540009196
level: 4
duration: 14400
rises_at: 3848
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 0, strict_resets: true, job_gap: 3600, pools: [{min_nodes: 1, nodes: 18, max_nodes: 18, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot, repair-host], preflight: null, reserved: true, autoscaling: null, at_once_percent: 10, per_hour_percent: 50, has_cost_budget: false, drain_deadline: 5400}]}
events: [
  {at: 600, target: 0, fault: {kind: cpu-job}},
  {at: 720, target: 0, command: {kind: drain, lasts: 4800, deadline: null}},
  {at: 3645, target: 39, command: {kind: scale, by: -1}},
  {at: 3652, target: 39, fault: {kind: leader-change}},
  ]
