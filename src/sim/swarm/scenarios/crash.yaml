seed: 1
level: 5
duration: 1800
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, scripted_jobs: true, job_gap: 600, pools: [{min_nodes: 5, nodes: 5, max_nodes: 7, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: stray-job, lasts: null, listed_after: 0}},
  {at: 700, target: 0, fault: {kind: xid, code: 79, fixed_by: reboot}},
  {at: 700, target: 0, fault: {kind: slow-agent, lasts: 300}},
  {at: 705, target: 0, fault: {kind: job-exits, exit: error}},
  ]
