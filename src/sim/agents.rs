use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use navarch_fake_cloud::agents::{Loads, NodeFault, health_report};
use navarch_fleet::{NodeCommand, REPAIR_LABEL, RepairAction};
use navarch_host::SharedRng;
use navarch_proto::{
    api::{
        CommandResult, GpuInfo, GpuMetrics, NodeMetadata, NodeMetrics, RegisterNodeRequest,
        ReportHealthRequest,
    },
    fleet::{AcknowledgeCommand, Settings, proposal::Kind},
};
use navarch_provider::{
    Machine,
    fake::{AgentBooter, AgentHandle},
    labels,
};
use tokio_util::sync::CancellationToken;

use super::step::Failure;

/// Between two attempts to register.
const REGISTER_AGAIN_MS: u64 = 1_000;
/// How far a node's utilisation is from its pool's at most, in percent.
const SWAY: f64 = 4.0;
/// The check that nodes report where the configuration names none.
const DEFAULT_CHECK: &str = "gpu";

/// The agents of all machines. They act when they are asked to: all in one place and in a fixed order.
pub(super) struct Agents {
    /// By machine, which is the node's name too.
    agents: Mutex<BTreeMap<String, Agent>>,
    /// How busy pools are.
    pub(super) loads: Loads,
    /// The provider that agents name, by the provider that they are of, where that is another one.
    names: BTreeMap<String, String>,
    chance: SharedRng,
}

struct Agent {
    machine: Machine,
    /// The provider that it names.
    provider: String,
    stop: CancellationToken,
    registered: bool,
    /// When it does something next, in milliseconds since the Unix epoch.
    next_beat_ms: u64,
    next_report_ms: u64,
    silent: bool,
    ailment: NodeFault,
    /// The least repair that helps; none: any does.
    mended_by: Option<RepairAction>,
    /// Its boot id; none: it tells none, and so its provider is asked for no repairs.
    boots: Option<u32>,
    /// The scheduler of its pool has no job on it.
    idle: bool,
}

/// What an agent tells the control plane.
pub(super) enum Word {
    Register(Box<RegisterNodeRequest>),
    Beat(String, NodeMetrics),
    Report(ReportHealthRequest),
}

impl Agents {
    /// None yet.
    pub(super) fn new(names: BTreeMap<String, String>, chance: SharedRng) -> Arc<Self> {
        Arc::new(Self { agents: Mutex::default(), loads: Loads::default(), names, chance })
    }

    /// What all agents say by now, in the order of their names.
    pub(super) fn speak(&self, settings: &Settings, interval_ms: u32, now_ms: u64) -> Vec<Word> {
        let mut agents = self.lock();
        agents.retain(|_, agent| !agent.stop.is_cancelled());
        let mut words = Vec::new();
        for agent in agents.values_mut().filter(|agent| !agent.silent) {
            if !agent.registered && agent.next_beat_ms <= now_ms {
                agent.next_beat_ms = now_ms + REGISTER_AGAIN_MS;
                words.push(Word::Register(Box::new(agent.registration())));
            }
            if agent.registered && agent.next_beat_ms <= now_ms {
                agent.next_beat_ms = now_ms + u64::from(interval_ms);
                let metrics = self.metrics(agent, now_ms);
                words.push(Word::Beat(agent.machine.id.clone(), metrics));
            }
            if agent.registered && agent.next_report_ms <= now_ms {
                agent.next_report_ms = now_ms + settings.health_check_interval_ms.max(1_000);
                words.push(Word::Report(agent.report(settings)));
            }
        }
        words
    }

    /// Passes over a quiet time. `beat` gets the last heartbeat that each agent sent in it, with its age in milliseconds. Agents
    /// keep their rhythm, and healthy reports are left out.
    pub(super) fn skip_to(
        &self,
        (settings, interval_ms): (&Settings, u32),
        now_ms: u64,
        mut beat: impl FnMut(&str, u64, &NodeMetrics),
    ) {
        let (interval_ms, report_ms) =
            (u64::from(interval_ms), settings.health_check_interval_ms.max(1_000));
        for agent in self
            .lock()
            .values_mut()
            .filter(|agent| agent.registered && !agent.silent && !agent.stop.is_cancelled())
        {
            if let Some(late_ms) = now_ms.checked_sub(agent.next_beat_ms) {
                let age_ms = late_ms % interval_ms;
                agent.next_beat_ms = now_ms - age_ms + interval_ms;
                beat(&agent.machine.id, age_ms, &self.metrics(agent, now_ms));
            }
            if agent.ailment.is_none() {
                agent.next_report_ms +=
                    now_ms.saturating_sub(agent.next_report_ms).next_multiple_of(report_ms);
            }
        }
    }

    fn metrics(&self, agent: &Agent, now_ms: u64) -> NodeMetrics {
        let busy = self.loads.of(agent.pool(), now_ms) + SWAY * (2.0 * self.chance.share() - 1.0);
        let utilization_percent = if agent.idle { 0.0 } else { busy.clamp(0.0, 100.0) };
        let gpu = GpuMetrics { utilization_percent, ..GpuMetrics::default() };
        NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() }
    }

    /// Says which nodes of a pool have a job. The others report idle GPUs.
    pub(super) fn set_busy(&self, pool: &str, busy: &BTreeSet<&str>) {
        for (id, agent) in self.lock().iter_mut() {
            agent.idle = !busy.contains(id.as_str()) && agent.pool() == pool;
        }
    }

    /// Whether any node that is silent or ill passes the test.
    pub(super) fn any_unwell(&self, passes: impl Fn(&str) -> bool) -> bool {
        self.lock()
            .iter()
            .any(|(id, agent)| (agent.silent || !agent.ailment.is_none()) && passes(id))
    }

    /// The machine has booted again, and its agent registers.
    pub(super) fn reboot(&self, id: &str, now_ms: u64) {
        self.revive(id, now_ms);
        if let Some(agent) = self.lock().get_mut(id) {
            agent.registered = false;
            agent.boots = agent.boots.map(|boots| boots + 1);
        }
    }

    /// An agent was told that it is registered. Its first report is some time within an interval away, so that not
    /// all come at once.
    pub(super) fn registered(&self, id: &str, settings: &Settings, now_ms: u64) {
        let interval = usize::try_from(settings.health_check_interval_ms).unwrap_or(usize::MAX);
        let offset = self.chance.below(interval) as u64;
        if let Some(agent) = self.lock().get_mut(id) {
            agent.registered = true;
            agent.next_beat_ms = now_ms;
            agent.next_report_ms = now_ms + offset;
        }
    }

    /// Whether the node has an agent that nothing is wrong with; none: it has no agent.
    pub(super) fn is_well(&self, id: &str) -> Option<bool> {
        let agents = self.lock();
        let agent = agents.get(id).filter(|agent| !agent.stop.is_cancelled())?;
        Some(!agent.silent && agent.ailment.is_none())
    }

    /// Whether the node has an agent that answers.
    pub(super) fn hears(&self, id: &str) -> bool {
        let agents = self.lock();
        agents.get(id).is_some_and(|agent| !agent.silent && !agent.stop.is_cancelled())
    }

    /// Makes an agent fail; a machine that vanishes takes its agent along by itself.
    pub(super) fn fail(&self, id: &str, failure: &Failure, now_ms: u64) {
        let mut agents = self.lock();
        let Some(agent) = agents.get_mut(id) else { return };
        match failure {
            Failure::Silent => agent.silent = true,
            Failure::Vanish => {}
            Failure::Xid(code, mended_by) => {
                agent.ailment.xid = Some(*code);
                agent.mended_by = *mended_by;
            }
            Failure::Check(name) => agent.ailment.failing_check = Some(name.clone()),
        }
        agent.next_report_ms = now_ms;
    }

    /// Has an agent make a repair; whether it helps.
    pub(super) fn repair(&self, id: &str, action: RepairAction) -> bool {
        let mut agents = self.lock();
        let Some(agent) = agents.get_mut(id) else { return false };
        let helps = agent.mended_by.is_none_or(|least| least <= action);
        if helps {
            agent.mended_by = None;
        }
        helps
    }

    /// Makes an agent well again.
    pub(super) fn revive(&self, id: &str, now_ms: u64) {
        if let Some(agent) = self.lock().get_mut(id) {
            agent.silent = false;
            agent.ailment = NodeFault::default();
            agent.mended_by = None;
            (agent.next_beat_ms, agent.next_report_ms) = (now_ms, now_ms);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Agent>> {
        self.agents.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// The health of the node; an XID is told of once.
    fn report(&mut self, settings: &Settings) -> ReportHealthRequest {
        let mut checks = settings.enabled_health_checks.clone();
        if checks.is_empty() {
            checks.push(DEFAULT_CHECK.to_owned());
        }
        let report = health_report(&self.machine.id, &checks, &self.ailment);
        self.ailment.xid = None;
        report
    }
}

/// An agent's answer to a command, and its name as an actor.
pub(super) fn acknowledgement(command: &NodeCommand, succeeded: bool) -> (Kind, String) {
    let result = if succeeded { CommandResult::Succeeded } else { CommandResult::Failed };
    let answer = AcknowledgeCommand {
        node_id: command.node_id.to_string(),
        command_id: command.id.to_string(),
        result: result.into(),
        ..AcknowledgeCommand::default()
    };
    (Kind::AcknowledgeCommand(answer), format!("agent:{}", command.node_id))
}

/// Puts an agent on each machine.
pub(super) struct Booter {
    pub(super) agents: Arc<Agents>,
    pub(super) with_boot_ids: bool,
}

impl AgentBooter for Booter {
    fn boot(&self, machine: &Machine) -> AgentHandle {
        let stop = CancellationToken::new();
        let provider = machine.labels.get(labels::PROVIDER).cloned().unwrap_or_default();
        let agent = Agent {
            provider: self.agents.names.get(&provider).cloned().unwrap_or(provider),
            machine: machine.clone(),
            stop: stop.clone(),
            registered: false,
            next_beat_ms: 0,
            next_report_ms: 0,
            silent: false,
            ailment: NodeFault::default(),
            mended_by: None,
            boots: self.with_boot_ids.then_some(1),
            idle: false,
        };
        self.agents.lock().insert(machine.id.clone(), agent);
        AgentHandle::new(stop)
    }
}
