seed: 1
level: 5
duration: 3600
setup: {workloads: scheduler, observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, shared_nodes: true, serves_models: true, job_gap: 1, pools: [{min_nodes: 8, nodes: 8, max_nodes: 8, spares: 0, auto_replace: true, repairs: [reset-gpu, reboot], preflight: null, reserved: false, autoscaling: null, at_once_percent: 50, per_hour_percent: 100, has_cost_budget: false, drain_deadline: null}]}
events: [
  {at: 900, target: 0, command: {kind: rollout, action: upgrade, max_unavailable: 3, max_surge: null, deadline: null}},
  ]
