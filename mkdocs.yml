# The documentation as a website: tests/docs.sh builds it in target/site.
site_name: Navarch
site_description: A control plane for GPU fleets without a single point of failure
docs_dir: docs
site_dir: target/site
hooks: [tests/docs_site.py]

theme:
  name: material
  font: false          # avoids requests to external hosts
  features: [navigation.sections, navigation.top, content.code.copy, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

markdown_extensions:
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences

nav:
  - Overview: README.md
  - Guide:
      - How Navarch works: how-it-works.md
      - Quick start: quick-start.md
      - Deploy a production group: deploy.md
      - Kubernetes: kubernetes.md
      - Slurm: slurm.md
      - Clouds: clouds.md
      - Scaling: scaling.md
      - On call: on-call.md
      - Planned maintenance: maintenance.md
      - Send a machine back: send-back.md
      - Upgrade: upgrade.md
  - Reference:
      - Setup:
          - Known limits: limits.md
          - Install: install.md
          - Replicas: replicas.md
          - Configuration: configuration.md
          - Security: security.md
          - Coming from Navarch in Go: coming-from-navarch-go.md
      - Machines:
          - Existing fleet: existing-fleet.md
          - Agent: agent.md
          - Providers: providers.md
          - Cloud credentials: cloud-credentials.md
          - Autoscaling reference: autoscaling.md
          - Costs: costs.md
          - Topology: topology.md
      - Schedulers:
          - Schedulers: workload-system.md
          - Kubernetes reference: kubernetes-reference.md
          - Slurm reference: slurm-reference.md
          - Autoscalers and other owners: owners.md
          - Other controllers: other-controllers.md
      - Faults:
          - Jobs: jobs.md
          - Repairs: repairs.md
          - Spares: spares.md
          - Safeguards: safeguards.md
          - GPU faults: health-policy.md
          - Checks of the whole machine: checks.md
          - Active checks: active-checks.md
      - Operations:
          - Runbook: runbook.md
          - Monitoring: monitoring.md
          - Rollouts: rollouts.md
          - Incidents and reliability: incidents.md
          - Simulation: simulation.md
      - Interfaces:
          - Command line: cli.md
          - Commands: commands.md
          - Configuration keys: configuration-keys.md
          - Web UI: pages.md
          - API: api.md
          - API methods and events: api-methods.md
          - Provider protocol: provider-protocol.md
          - Embedding: embedding.md
      - Design and measurements:
          - Architecture: architecture.md
          - Formats and releases: formats.md
          - Testing: testing.md
          - Benchmarks: benchmarks.md
          - GPU-hours lost to failures: gpu-hours.md

validation:
  nav: {omitted_files: warn}
  links: {anchors: warn, unrecognized_links: warn}
