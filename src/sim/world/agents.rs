use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_fake_cloud::agents::{Loads, NodeFault, health_report};
use navarch_fleet::{AGENT_LABEL, NodeCommand, REPAIR_LABEL, RepairAction};
use navarch_host::{Mutex, MutexGuard, SharedRng};
use navarch_proto::{
    api::{
        AckCommandRequest, CommandResult, GpuInfo, GpuMetrics, NodeMetadata, NodeMetrics,
        RegisterNodeRequest, ReportHealthRequest,
    },
    fleet::Settings,
};
use navarch_provider::{
    Machine,
    fake::{AgentHandle, AgentLauncher},
    labels,
};
use tokio_util::sync::CancellationToken;

use crate::scenario::step::Failure;

/// Interval between registration attempts.
const REGISTER_RETRY_MS: u64 = 1_000;
/// Maximum deviation of a node's utilization from its pool's load, in percentage points.
const UTILIZATION_JITTER: f64 = 4.0;
/// The health check that nodes report if the configuration enables none.
const DEFAULT_CHECK: &str = "gpu";

/// The simulated agents of all machines. The simulation polls them in a fixed order, so they need
/// no tasks.
pub(crate) struct Agents {
    /// Agents by machine ID, which is also the node ID.
    agents: Mutex<BTreeMap<String, Agent>>,
    /// The simulated GPU load of each pool.
    pub(crate) loads: Loads,
    /// The utilization of the pools that share work, which replaces their load.
    pub(crate) shares: Mutex<BTreeMap<String, f64>>,
    /// Maps a provider's name to the name that its agents report, where the two differ.
    names: BTreeMap<String, String>,
    rng: SharedRng,
}

struct Agent {
    machine: Machine,
    /// The provider name that the agent registers with.
    provider: String,
    stop: CancellationToken,
    registered: bool,
    /// Time of the next heartbeat or registration attempt, in milliseconds since the Unix epoch.
    next_heartbeat_ms: u64,
    next_report_ms: u64,
    silent: bool,
    fault: NodeFault,
    /// The least disruptive repair that fixes the fault. `None` means that any repair fixes it.
    fixed_by: Option<RepairAction>,
    /// A boot counter that serves as the boot ID. If `None`, the agent reports no boot ID, so the
    /// control plane never requests repairs from the machine's provider.
    boots: Option<u32>,
    /// Whether the pool's scheduler has no job on this node.
    idle: bool,
}

/// A message from a simulated agent to the control plane.
pub(crate) enum AgentMessage {
    Register(Box<RegisterNodeRequest>),
    Heartbeat(String, NodeMetrics),
    Report(ReportHealthRequest),
}

impl Agents {
    /// Creates an empty set of agents.
    pub(crate) fn new(names: BTreeMap<String, String>, rng: SharedRng) -> Arc<Self> {
        Arc::new(Self {
            agents: Mutex::default(),
            loads: Loads::default(),
            shares: Mutex::default(),
            names,
            rng,
        })
    }

    /// Returns all agent messages that are due at `now_ms`, ordered by node ID.
    pub(crate) fn due_messages(
        &self,
        settings: &Settings,
        interval_ms: u32,
        now_ms: u64,
    ) -> Vec<AgentMessage> {
        let mut agents = self.lock();
        agents.retain(|_, agent| !agent.stop.is_cancelled());
        let mut messages = Vec::new();
        for agent in agents.values_mut().filter(|agent| !agent.silent) {
            if !agent.registered && agent.next_heartbeat_ms <= now_ms {
                agent.next_heartbeat_ms = now_ms + REGISTER_RETRY_MS;
                messages.push(AgentMessage::Register(Box::new(agent.registration())));
            }
            if agent.registered && agent.next_heartbeat_ms <= now_ms {
                agent.next_heartbeat_ms = now_ms + u64::from(interval_ms);
                let metrics = self.metrics(agent, now_ms);
                messages.push(AgentMessage::Heartbeat(agent.machine.id.clone(), metrics));
            }
            if agent.registered && agent.next_report_ms <= now_ms {
                agent.next_report_ms = now_ms + settings.health_check_interval_ms.max(1_000);
                messages.push(AgentMessage::Report(agent.report(settings)));
            }
        }
        messages
    }

    /// Fast-forwards through an idle period. The callback receives each agent's last heartbeat in
    /// the period and its age in milliseconds. Agents keep their schedules, and healthy reports are
    /// skipped.
    pub(crate) fn skip_to(
        &self,
        settings: &Settings,
        interval_ms: u32,
        now_ms: u64,
        mut on_heartbeat: impl FnMut(&str, u64, &NodeMetrics),
    ) {
        let (interval_ms, report_ms) =
            (u64::from(interval_ms), settings.health_check_interval_ms.max(1_000));
        for agent in self
            .lock()
            .values_mut()
            .filter(|agent| agent.registered && !agent.silent && !agent.stop.is_cancelled())
        {
            if let Some(late_ms) = now_ms.checked_sub(agent.next_heartbeat_ms) {
                let age_ms = late_ms % interval_ms;
                agent.next_heartbeat_ms = now_ms - age_ms + interval_ms;
                on_heartbeat(&agent.machine.id, age_ms, &self.metrics(agent, now_ms));
            }
            if agent.fault.is_none() {
                agent.next_report_ms +=
                    now_ms.saturating_sub(agent.next_report_ms).next_multiple_of(report_ms);
            }
        }
    }

    fn metrics(&self, agent: &Agent, now_ms: u64) -> NodeMetrics {
        let busy = self.loads.of(agent.pool(), now_ms)
            + UTILIZATION_JITTER * (2.0 * self.rng.share() - 1.0);
        let busy = self.shares.lock().get(agent.pool()).copied().unwrap_or(busy);
        let utilization_percent = if agent.idle { 0.0 } else { busy.clamp(0.0, 100.0) };
        let gpu = GpuMetrics { utilization_percent, ..GpuMetrics::default() };
        NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() }
    }

    /// Sets which nodes of a pool are running a job. The other nodes report idle GPUs.
    pub(crate) fn set_busy(&self, pool: &str, busy: &BTreeSet<&str>) {
        for (id, agent) in self.lock().iter_mut() {
            agent.idle = !busy.contains(id.as_str()) && agent.pool() == pool;
        }
    }

    /// Describes each running machine of a pool. The flag says whether the machine responds.
    pub(crate) fn map_machines<T>(
        &self,
        pool: &str,
        describe: impl Fn(&Machine, bool) -> T,
    ) -> Vec<T> {
        let agents = self.lock();
        let running = agents.values().filter(|one| one.pool() == pool && !one.stop.is_cancelled());
        running.map(|agent| describe(&agent.machine, !agent.silent)).collect()
    }

    /// Returns whether any silent or faulty node matches the predicate.
    pub(crate) fn any_faulty(&self, passes: impl Fn(&str) -> bool) -> bool {
        self.lock().iter().any(|(id, agent)| (agent.silent || !agent.fault.is_none()) && passes(id))
    }

    /// Simulates a reboot, after which the agent registers again.
    pub(crate) fn reboot(&self, id: &str, now_ms: u64) {
        self.revive(id, now_ms);
        if let Some(agent) = self.lock().get_mut(id) {
            agent.registered = false;
            agent.boots = agent.boots.map(|boots| boots + 1);
        }
    }

    /// Makes an agent send a health report now, as a real one does after a repair.
    pub(crate) fn report_now(&self, id: &str, now_ms: u64) {
        if let Some(agent) = self.lock().get_mut(id) {
            agent.next_report_ms = now_ms;
        }
    }

    /// Marks an agent as registered. On a new machine, its first health report is delayed by a
    /// random part of the interval to spread out the reports.
    pub(crate) fn registered(&self, id: &str, settings: &Settings, now_ms: u64) {
        let interval = usize::try_from(settings.health_check_interval_ms).unwrap_or(usize::MAX);
        let offset = self.rng.below(interval) as u64;
        if let Some(agent) = self.lock().get_mut(id) {
            agent.registered = true;
            agent.next_heartbeat_ms = now_ms;
            agent.next_report_ms = if agent.boots > Some(1) { now_ms } else { now_ms + offset };
        }
    }

    /// Returns whether the node's agent is neither silent nor faulty, or `None` if the node has no
    /// agent.
    pub(crate) fn is_fault_free(&self, id: &str) -> Option<bool> {
        let agents = self.lock();
        let agent = agents.get(id).filter(|agent| !agent.stop.is_cancelled())?;
        Some(!agent.silent && agent.fault.is_none())
    }

    /// Returns whether the node's machine runs, and has no fault but a silent agent.
    pub(crate) fn can_serve(&self, id: &str) -> bool {
        self.lock().get(id).is_some_and(|one| !one.stop.is_cancelled() && one.fault.is_none())
    }

    /// Returns whether the node has a running agent that is not silent.
    pub(crate) fn is_responsive(&self, id: &str) -> bool {
        let agents = self.lock();
        agents.get(id).is_some_and(|agent| !agent.silent && !agent.stop.is_cancelled())
    }

    /// Injects a failure into an agent. `Vanish` has no effect here, because removing the machine
    /// stops its agent.
    pub(crate) fn fail(&self, id: &str, failure: &Failure, now_ms: u64) {
        let mut agents = self.lock();
        let Some(agent) = agents.get_mut(id) else { return };
        match failure {
            Failure::Silent => agent.silent = true,
            Failure::Vanish => {}
            Failure::Xid(code, fixed_by) => {
                agent.fault.xid = Some(*code);
                agent.fixed_by = *fixed_by;
            }
            Failure::Check(name) => agent.fault.failing_check = Some(name.clone()),
        }
        agent.next_report_ms = now_ms;
    }

    /// Runs a repair on an agent and returns whether it fixes the fault.
    pub(crate) fn repair(&self, id: &str, action: RepairAction) -> bool {
        let mut agents = self.lock();
        let Some(agent) = agents.get_mut(id) else { return false };
        let helps = agent.fixed_by.is_none_or(|least| least <= action);
        if helps {
            agent.fixed_by = None;
        }
        helps
    }

    /// Clears all injected failures from an agent.
    pub(crate) fn revive(&self, id: &str, now_ms: u64) {
        if let Some(agent) = self.lock().get_mut(id) {
            agent.silent = false;
            agent.fault = NodeFault::default();
            agent.fixed_by = None;
            (agent.next_heartbeat_ms, agent.next_report_ms) = (now_ms, now_ms);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Agent>> {
        self.agents.lock()
    }
}

impl Agent {
    fn pool(&self) -> &str {
        self.machine.labels.get(labels::POOL).map_or("", String::as_str)
    }

    fn registration(&self) -> RegisterNodeRequest {
        let machine = &self.machine;
        let gpu = |index: u32| GpuInfo {
            index: index.cast_signed(),
            uuid: format!("GPU-{}-{index}", machine.id),
            name: machine.gpu_type.clone(),
            ..GpuInfo::default()
        };
        let mut labels: BTreeMap<_, _> = machine.labels.clone().into_iter().collect();
        let repairs = [RepairAction::ResetGpu, RepairAction::Reboot].map(RepairAction::name);
        labels.insert(REPAIR_LABEL.to_owned(), repairs.join(","));
        // Without this label, the simulated utilization would count as a job.
        labels.insert(AGENT_LABEL.to_owned(), env!("CARGO_PKG_VERSION").to_owned());
        RegisterNodeRequest {
            node_id: machine.id.clone(),
            provider: self.provider.clone(),
            region: machine.region.clone(),
            zone: machine.zone.clone(),
            instance_type: machine.instance_type.clone(),
            gpus: (0..machine.gpu_count).map(gpu).collect(),
            metadata: Some(NodeMetadata {
                hostname: machine.name.clone(),
                boot_id: self.boots.map(|boots| boots.to_string()).unwrap_or_default(),
                labels,
                ..NodeMetadata::default()
            }),
            ..RegisterNodeRequest::default()
        }
    }

    /// Builds the node's health report. An injected XID is reported only once.
    fn report(&mut self, settings: &Settings) -> ReportHealthRequest {
        let mut checks = settings.enabled_health_checks.clone();
        if checks.is_empty() {
            checks.push(DEFAULT_CHECK.to_owned());
        }
        let report = health_report(&self.machine.id, &checks, &self.fault);
        self.fault.xid = None;
        report
    }
}

/// Returns an agent's acknowledgment of a command.
pub(crate) fn acknowledgement(command: &NodeCommand, succeeded: bool) -> AckCommandRequest {
    let result = if succeeded { CommandResult::Succeeded } else { CommandResult::Failed };
    AckCommandRequest {
        node_id: command.node_id.to_string(),
        command_id: command.id.to_string(),
        result: result.into(),
        ..AckCommandRequest::default()
    }
}

/// Starts a simulated agent for each new machine.
pub(crate) struct Booter {
    pub(crate) agents: Arc<Agents>,
    pub(crate) with_boot_ids: bool,
}

impl AgentLauncher for Booter {
    fn boot(&self, machine: &Machine) -> AgentHandle {
        let stop = CancellationToken::new();
        let provider = machine.labels.get(labels::PROVIDER).cloned().unwrap_or_default();
        let agent = Agent {
            provider: self.agents.names.get(&provider).cloned().unwrap_or(provider),
            machine: machine.clone(),
            stop: stop.clone(),
            registered: false,
            next_heartbeat_ms: 0,
            next_report_ms: 0,
            silent: false,
            fault: NodeFault::default(),
            fixed_by: None,
            boots: self.with_boot_ids.then_some(1),
            idle: false,
        };
        self.agents.lock().insert(machine.id.clone(), agent);
        AgentHandle::new(stop)
    }
}
