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
  - Getting started:
      - Quick start: quick-start.md
      - Command line: cli.md
      - Install: install.md
      - Deploy: deploy.md
      - Coming from Navarch in Go: coming-from-navarch-go.md
      - Configuration: configuration.md
      - Existing fleet: existing-fleet.md
  - Operations:
      - Runbook: runbook.md
      - Upgrade: upgrade.md
      - Web UI: pages.md
      - Monitoring: monitoring.md
      - Costs and notifications: notifications.md
      - Clouds: clouds.md
      - Cloud credentials: cloud-credentials.md
      - Scaling: scaling.md
      - Health policy: health-policy.md
      - Checks of the whole machine: checks.md
      - Active checks: active-checks.md
      - Topology: topology.md
      - Jobs: jobs.md
      - Repairs and maintenance: repairs.md
      - Planned maintenance: maintenance.md
      - Spares: spares.md
      - Mass failures: mass-failures.md
      - Security: security.md
      - Single sign-on: sign-in.md
      - Agent: agent.md
      - Slurm: slurm.md
      - Kubernetes: kubernetes.md
      - Scaling by demand: demand.md
      - Workload system: workload-system.md
      - Simulation: simulation.md
  - Integration:
      - API: api.md
      - Provider protocol: provider-protocol.md
      - Embedding: embedding.md
  - Reference:
      - Commands: commands.md
      - Configuration keys: configuration-keys.md
      - API methods and events: api-methods.md
  - Design and performance:
      - Architecture: architecture.md
      - Testing: testing.md
      - GPU-hours: gpu-hours.md
      - Benchmarks: benchmarks.md
      - Formats and releases: formats.md

validation:
  nav: {omitted_files: warn}
  links: {anchors: warn, unrecognized_links: warn}
