# A fault clears while an agent that reports no processes waits for a job to end before a reboot.
seed: 0
level: 5
duration: 10800
setup: {workloads: webhook, observe: false, two_providers: false, default_timeouts: true, cloud_restarts: true, agent_repairs: true, blind_agents_percent: 100, job_gap: 0, scripted_jobs: true, pools: [{min_nodes: 5, nodes: 5, max_nodes: 6, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], reserved: false, at_once_percent: 20, per_hour_percent: 10, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 600, target: 0, fault: {kind: stray-job}},
  {at: 900, target: 0, fault: {kind: failing-check, lasts: 600, fixed_by: reboot}},
]
