use navarch_proto::fleet::FleetSpec;
use serde::{Deserialize, Serialize};

use super::{
    error::SwarmError,
    scenario::{Remedy, flow},
};

/// The settings of a simulation run, from which Navarch's configuration file is generated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Setup {
    pub(crate) workloads: Workloads,
    pub(crate) observe: bool,
    /// Whether each pool has a provider of its own. All providers share one cloud account.
    pub(crate) two_providers: bool,
    pub(crate) default_timeouts: bool,
    pub(crate) cloud_restarts: bool,
    /// Whether the agents are configured to reset GPUs and to reboot.
    pub(crate) agent_repairs: bool,
    /// The share of agents that cannot see the GPUs' processes, as in a container.
    #[serde(default)]
    pub(crate) blind_agents_percent: u64,
    /// Whether the driver refuses a reset while a process uses the GPUs, as NVIDIA's does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) strict_resets: bool,
    /// Whether the pools set `workload.ignore_gpu_processes`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ignores_gpu_processes: bool,
    /// Whether the webhook has no `drain_status_url`, so that it reports no jobs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) mute_webhook: bool,
    /// Whether a job with one GPU has a neighbor, and the scheduler may know the GPUs of both.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) shared_nodes: bool,
    /// Whether the pools set `workload.reset_one_gpu`, and the agents can do that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) resets_one_gpu: bool,
    /// Whether most jobs are replicas, which a drain moves to another machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) serves_models: bool,
    /// Whether the pools with a queue set `consolidate`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) consolidates: bool,
    /// Whether a restart takes the power from a machine, also in an external pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) power_cycles: bool,
    /// Whether the pools have an active check with `when: [repair]`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) tests_returns: bool,
    /// The longest time that a machine in service waits for its next job, in seconds.
    pub(crate) job_gap: u64,
    /// Whether only the scenario's events start jobs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) scripted_jobs: bool,
    pub(crate) pools: Vec<PoolSetup>,
    /// The cloud's zones and boot time. With `None`, it has no zones and machines boot in two
    /// minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) site: Option<Site>,
    /// How many consecutive machines share a rack. With `None`, machines have no known location.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rack_size: Option<std::num::NonZeroUsize>,
}

/// A cloud with realistic boot times and limited capacity per zone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Site {
    pub(crate) boot_minutes: u64,
    /// The on-demand capacity of each zone, in machines. Reservations are in the last zone.
    pub(crate) zones: Vec<usize>,
    /// Whether a pool launches on demand once its reservation is full.
    pub(crate) falls_back: bool,
    /// Whether each pool keeps its machines in one zone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) single_zone: bool,
}

impl Site {
    pub(crate) fn zone_names(&self) -> Vec<String> {
        (0..self.zones.len()).map(|index| format!("eu-{index}")).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Workloads {
    Absent,
    Webhook,
    Scheduler,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PoolSetup {
    pub(crate) min_nodes: u32,
    /// The pool's initial target size.
    pub(crate) nodes: u32,
    pub(crate) max_nodes: u32,
    pub(crate) spares: u32,
    pub(crate) auto_replace: bool,
    /// The repairs to try before a machine is replaced.
    pub(crate) repairs: Vec<Remedy>,
    pub(crate) preflight: Option<Preflight>,
    /// Whether the pool's machines fill a capacity reservation, which leaves no room for more.
    pub(crate) reserved: bool,
    pub(crate) autoscaling: Option<Autoscaling>,
    /// The disruption budget: the percentage of the pool that may be out of service at once.
    pub(crate) at_once_percent: u32,
    pub(crate) per_hour_percent: u32,
    pub(crate) has_cost_budget: bool,
    /// The pool's `workload.drain_deadline`, in seconds.
    pub(crate) drain_deadline: Option<u32>,
    /// Set if another system owns the machines. It keeps between one and `max_nodes` of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) external: Option<External>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct External {
    pub(crate) mode: Mode,
    pub(crate) replace: Owner,
    /// Whether a Node selector or a partition finds the members. Otherwise their agents name the pool.
    pub(crate) selects: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Mode {
    Observe,
    Cordon,
    Repair,
}

/// Who acts on a machine that Navarch hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Owner {
    /// An operator repairs the machine.
    Manual,
    /// The machine is terminated, and another one is launched.
    Karpenter,
    /// A controller sees a label and repairs the machine.
    Label,
}

impl External {
    fn lines(self, pool: &str, setup: &Setup) -> Vec<String> {
        let restart = if setup.power_cycles { ", restart: command" } else { "" };
        let replace = match self.replace {
            Owner::Manual => "none",
            Owner::Karpenter => "karpenter",
            Owner::Label => "label, replace_label: broken=true",
        };
        let members = match (self.selects, setup.is_kubernetes()) {
            (false, _) => String::new(),
            (true, true) => format!(", node_selector: {{pool: {pool}}}"),
            (true, false) => format!(", partition: {pool}"),
        };
        vec![
            format!("mode: {}", flow(&self.mode)),
            format!("external: {{replace: {replace}{members}{restart}}}"),
        ]
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Preflight {
    BurnIn,
    /// The pool's preflight check names a diagnostic that no agent defines.
    Misspelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Autoscaling {
    Reactive,
    Predictive,
    /// The queue depth is never reported, so the strategy has no data.
    Queue,
    Composite,
    Scheduled,
    /// The pool's jobs come from a queue that the scheduler reports.
    Demand,
}

/// The preflight diagnostic that the agents define.
pub(crate) const BURN_IN: &str = "burn-in";
pub(crate) const INSTANCE_TYPE: &str = "h100-8x";

pub(crate) fn pool_name(index: usize) -> String {
    format!("pool-{index}")
}

impl Setup {
    /// Returns whether the scheduler can end a job without its neighbor.
    pub(crate) fn ends_single_jobs(&self) -> bool {
        self.shared_nodes && (self.is_kubernetes() || self.resets_one_gpu || self.serves_models)
    }

    /// Returns whether a workload system reports the jobs of a node.
    pub(crate) fn reports_jobs(&self) -> bool {
        self.workloads != Workloads::Absent && !self.mute_webhook
    }

    /// Writes the configuration file and parses it as `navarch apply` does. No URL is ever called.
    pub(crate) fn spec(&self) -> Result<FleetSpec, SwarmError> {
        let notifier = match self.workloads {
            Workloads::Absent => "{type: noop}",
            Workloads::Webhook if self.mute_webhook => {
                "{type: webhook, webhook: {cordon_url: 'https://jobs.invalid/cordon', \
                 uncordon_url: 'https://jobs.invalid/uncordon'}}"
            }
            Workloads::Webhook => {
                "{type: webhook, webhook: {cordon_url: 'https://jobs.invalid/cordon', \
                 uncordon_url: 'https://jobs.invalid/uncordon', drain_url: \
                 'https://jobs.invalid/drain', drain_status_url: 'https://jobs.invalid/drained'}}"
            }
            Workloads::Scheduler if self.is_kubernetes() => {
                "{type: kubernetes, kubernetes: {status_taint: false}}"
            }
            Workloads::Scheduler => {
                "{type: slurm, slurm: {url: 'https://jobs.invalid', token_env: SLURM_JWT}}"
            }
        };
        let mut text = format!("server:\n  notifier: {notifier}\n");
        if !self.default_timeouts {
            text += "  heartbeat_interval: 20s\n  breaker: {window: 3m}\ninstance_manager: \
                     {registration_timeout: 6m, min_ready_time: 1m, launch_backoff: 30s, \
                     orphan_min_age: 2m, retain_terminated: 1h}\n";
        }
        text += "providers:\n";
        let mode = if self.observe { ", mode: observe" } else { "" };
        for index in 0..=usize::from(self.two_providers) {
            text += &format!(
                "  cloud-{index}: {{type: http, url: 'https://cloud.invalid', region: eu{mode}}}\n"
            );
        }
        text += "pools:\n";
        for (index, pool) in self.pools.iter().enumerate() {
            text += &format!("  {}:\n", pool_name(index));
            let machines = match pool.external {
                Some(external) => external.lines(&pool_name(index), self),
                None => {
                    pool.launch_lines(&self.provider_of(index), self.site.as_ref().zip(Some(index)))
                }
            };
            for line in machines.into_iter().chain(pool.shared_lines(self)) {
                text += &format!("    {line}\n");
            }
        }
        Ok(navarch_config::parse_fleet(&text, "")?)
    }

    /// Returns whether the scheduler is Kubernetes, which is so only if an owner needs it.
    pub(crate) fn is_kubernetes(&self) -> bool {
        self.pools.iter().filter_map(|pool| pool.external).any(|one| one.replace != Owner::Manual)
    }

    /// Returns what Navarch may do in a pool. A provider in observe mode still allows cordons.
    pub(crate) fn mode(&self, pool: usize) -> Mode {
        let of_provider = if self.observe { Mode::Cordon } else { Mode::Repair };
        self.pools[pool].external.map_or(of_provider, |external| external.mode)
    }

    pub(crate) fn provider_of(&self, pool: usize) -> String {
        format!("cloud-{}", if self.two_providers { pool % 2 } else { 0 })
    }
}

impl PoolSetup {
    pub(crate) fn has_queue(&self) -> bool {
        self.autoscaling == Some(Autoscaling::Demand)
    }

    /// Returns the pool's `providers` and `zones` settings. `site` is paired with the pool's index.
    fn places(&self, provider: &str, site: Option<(&Site, usize)>) -> Vec<String> {
        let reservation = site.map_or(1, |(_, pool)| pool);
        let mut entries = Vec::new();
        if self.reserved {
            entries.push(format!(
                "{{name: {provider}, market: reserved, reservation: r-{reservation}}}"
            ));
        }
        if !self.reserved || site.is_some_and(|(site, _)| site.falls_back) {
            entries.push(format!("{{name: {provider}}}"));
        }
        let zones = site.map(|(site, _)| format!("zones: [{}]", site.zone_names().join(", ")));
        let single =
            site.filter(|(site, _)| site.single_zone).map(|_| "single_zone: true".to_owned());
        [format!("providers: [{}]", entries.join(", "))]
            .into_iter()
            .chain(zones)
            .chain(single)
            .collect()
    }

    fn shared_lines(&self, setup: &Setup) -> Vec<String> {
        let Self { spares, auto_replace, .. } = self;
        let mut repairs: Vec<_> = self.repairs.iter().map(|repair| repair.name()).collect();
        repairs.extend(auto_replace.then_some(Remedy::Replace.name()));
        let mut lines = vec![
            format!("spares: {spares}"),
            "health:".to_owned(),
            format!("  auto_replace: {auto_replace}"),
            format!("  repair: [{}]", repairs.join(", ")),
            format!("  replace_at_once_percent: {}", self.at_once_percent),
            format!("  replace_per_hour_percent: {}", self.per_hour_percent),
        ];
        lines.extend(self.preflight.map(|preflight| match preflight {
            Preflight::BurnIn => format!("  preflight: {BURN_IN}"),
            Preflight::Misspelled => "  preflight: burnin".to_owned(),
        }));
        lines.extend(
            (setup.consolidates && self.has_queue() && self.external.is_none())
                .then(|| "consolidate: true".to_owned()),
        );
        let test = || format!("active_checks: {{{BURN_IN}: {{nodes: 1, when: [repair]}}}}");
        lines.extend(setup.tests_returns.then(test));
        let mut workload =
            Vec::from_iter(self.drain_deadline.map(|s| format!("drain_deadline: {s}s")));
        workload
            .extend(setup.ignores_gpu_processes.then(|| "ignore_gpu_processes: true".to_owned()));
        workload.extend(setup.resets_one_gpu.then(|| "reset_one_gpu: true".to_owned()));
        lines.extend(
            (!workload.is_empty()).then(|| format!("workload: {{{}}}", workload.join(", "))),
        );
        lines
    }

    fn launch_lines(&self, provider: &str, site: Option<(&Site, usize)>) -> Vec<String> {
        let Self { min_nodes, nodes, max_nodes, .. } = self;
        let mut lines = vec![
            format!("instance_type: {INSTANCE_TYPE}"),
            "user_data: none".to_owned(),
            format!("min_nodes: {min_nodes}"),
            format!("max_nodes: {max_nodes}"),
        ];
        lines.extend(self.autoscaling.map(|autoscaling| match autoscaling {
            Autoscaling::Reactive => "autoscaling: {type: reactive}".to_owned(),
            Autoscaling::Demand => "autoscaling: {type: demand}".to_owned(),
Autoscaling::Predictive => "autoscaling: {type: predictive}".to_owned(),
Autoscaling::Queue => "autoscaling: {type: queue, jobs_per_node: 1}".to_owned(),
Autoscaling::Composite => "autoscaling: {type: composite, autoscalers: [{type: reactive}, {type: predictive}]}".to_owned(),
            Autoscaling::Scheduled => format!(
                "autoscaling: {{type: scheduled, schedule: [{{start: 9, end: 10, min_nodes: \
                 {max_nodes}, max_nodes: {max_nodes}}}, {{start: 10, end: 24, min_nodes: \
                 {min_nodes}, max_nodes: {nodes}}}]}}"
            ),
        }));
        lines.extend(self.places(provider, site));
        if self.has_cost_budget {
            lines.push(format!("budget: {{dollars_a_month: {}, then: hold}}", nodes * 3));
        }
        lines
    }
}
