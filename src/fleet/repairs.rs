//! The repairs of an unhealthy node, from GPU reset to replacement. Below feature level 2, their
//! progress is derived from the verdict, the drain, the commands and the GPU history.

use std::sync::Arc;

use navarch_proto::{
    api::{DecidingEvent, GpuIncidentKind, GpuInfo, NodeCommandType},
    fleet::PoolSpec,
    timestamp::to_unix_ms,
};

use crate::{
    feature::Feature,
    lifecycle::Operation,
    limits::REPAIR_HOLDS_MS,
    model::{CommandState, Drain, Health, Node, NodeCommand, SchedulingState},
    state::FleetState,
    time::LogTime,
};

/// The label in which an agent lists the repairs that it may perform, separated by commas.
pub const REPAIR_LABEL: &str = "navarch.repair";

/// A repair for an unhealthy node. Variants are sorted from least to most disruptive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairAction {
    /// The agent resets all GPUs.
    ResetGpu,
    /// The agent reboots the machine.
    Reboot,
    /// The provider repairs the host, or moves the machine to another host.
    RepairHost,
    /// The machine is replaced.
    Replace,
}

/// The progress of a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// The node must be drained first.
    Due,
    /// The node is draining.
    Draining,
    /// The node is drained, so the repair command can be sent.
    Ready,
    /// The repair command was issued.
    Running,
    /// The repair command succeeded.
    Done,
    /// A repair that an operator requested failed. The operator decides the next step.
    Failed,
}

/// The current repair of an unhealthy node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repair {
    /// The kind of repair.
    pub action: RepairAction,
    /// The repair's progress. Always [`RepairStep::Due`] for a replacement, which instance records
    /// track.
    pub step: RepairStep,
}

impl RepairAction {
    /// All repair actions, from least to most disruptive.
    pub const ALL: [Self; 4] = [Self::ResetGpu, Self::Reboot, Self::RepairHost, Self::Replace];

    /// Returns the name used in a pool's `repair` list, in health events and in agent diagnostics.
    pub fn name(self) -> &'static str {
        match self {
            Self::ResetGpu => "reset-gpu",
            Self::Reboot => "reboot",
            Self::RepairHost => "repair-host",
            Self::Replace => "replace",
        }
    }

    /// Parses a repair action from its name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }

    /// Returns the repair to escalate to if this one does not help.
    pub fn next(self) -> Self {
        match self {
            Self::ResetGpu => Self::Reboot,
            Self::Reboot => Self::RepairHost,
            Self::RepairHost | Self::Replace => Self::Replace,
        }
    }

    /// Returns whether the pool performs this repair automatically.
    pub fn is_made_by(self, spec: &PoolSpec) -> bool {
        match spec.repair.as_slice() {
            [] => spec.auto_replace,
            repairs => repairs.iter().any(|repair| repair == self.name()),
        }
    }
}

impl NodeCommand {
    /// Returns the repair that this command performs, if any.
    pub fn repair(&self) -> Option<RepairAction> {
        let name = self.parameters.get("name")?;
        let is_diagnostic = self.command_type == NodeCommandType::RunDiagnostic;
        is_diagnostic.then(|| RepairAction::named(name)).flatten()
    }
}

impl FleetState {
    /// Returns the next repair for an unhealthy node. `None` leaves the node to the replacement
    /// logic, which acts on its health reports. From feature level 2 on, the result is
    /// derived from [`Node::operation`].
    pub fn repair(&self, node: &Node) -> Option<Repair> {
        if self.has_operations() {
            return node.operation().and_then(Operation::as_repair);
        }
        let latched_at = node.health.latched_at.filter(|_| node.has_unhealthy_verdict())?;
        let instance = self.instance_of(node);
        if !self.supports(Feature::Repairs) || instance.is_some_and(|one| one.is_being_replaced()) {
            return None;
        }
        let requested = requested(&node.health)
            .and_then(|(action, at)| self.requested_repair(node, action, at));
        let failed = requested.filter(|repair| repair.step == RepairStep::Failed);
        requested
            .filter(|_| failed.is_none())
            .or_else(|| {
                let spec = self.pool_spec(instance?.pool.as_str())?;
                self.required_repair(node, spec, latched_at)
            })
            .or(failed)
    }

    /// Returns the progress of a repair that an operator requested.
    fn requested_repair(&self, node: &Node, action: RepairAction, at: LogTime) -> Option<Repair> {
        let step = match self.last_repair(node, at) {
            Some((made, state)) if state.is_open() => return running(node, made),
            Some((_, CommandState::Succeeded)) => Some(RepairStep::Done),
            Some(_) => Some(RepairStep::Failed),
            None if action == RepairAction::Replace => Some(RepairStep::Due),
            None => step(node, true),
        };
        let needs_agent = action != RepairAction::RepairHost;
        step.filter(|step| !(needs_agent && node.is_lost()) || *step == RepairStep::Done)
            .map(|step| Repair { action, step })
    }

    /// Returns the repair that the findings of rules and checks require.
    fn required_repair(&self, node: &Node, spec: &PoolSpec, since: LogTime) -> Option<Repair> {
        let repairs_host = self.repairs_host_of(node) && node.health.leaves_at().is_none();
        let (wanted, event) = match wanted(&node.health) {
            Some((RepairAction::Replace, event)) if repairs_host => {
                (RepairAction::RepairHost, event)
            }
            None if repairs_host && !node.health.is_repair_requested() => {
                (RepairAction::RepairHost, node.health.event.as_deref())
            }
            wanted => wanted?,
        };
        let failed = match self.last_repair(node, since) {
            Some((made, state)) if state.is_open() => return running(node, made),
            Some((action, CommandState::Succeeded)) => {
                return Some(Repair { action, step: RepairStep::Done });
            }
            Some((made, _)) => Some(made),
            None => self.recent_repair(node, event, since),
        };
        let least = failed.map_or(wanted, |failed| wanted.max(failed.next()));
        let may = |action: &RepairAction| action.is_made_by(spec) && node.allows_repair(*action);
        let agents = [RepairAction::ResetGpu, RepairAction::Reboot];
        let action = agents.into_iter().filter(|action| *action >= least).find(may);
        let by_provider = repairs_host && least <= RepairAction::RepairHost;
        let action = action.or(by_provider.then_some(RepairAction::RepairHost));
        let step = match action {
            Some(RepairAction::RepairHost) => step(node, false),
            _ if node.is_lost() => None,
            Some(_) => step(node, false),
            None if node.health.leaves_at().is_some() => Some(RepairStep::Due),
            None => failed.map(|_| RepairStep::Due),
        };
        step.map(|step| Repair { action: action.unwrap_or(RepairAction::Replace), step })
    }

    /// Returns the node's last repair command since `since`, with its state.
    fn last_repair(&self, node: &Node, since: LogTime) -> Option<(RepairAction, CommandState)> {
        let commands = self.commands_of(node.id.as_str());
        let since = commands.iter().rev().filter(|command| command.issued_at >= since);
        since.filter_map(|command| Some((command.repair()?, command.state))).next()
    }

    /// Returns the key under which a node's reports about a GPU are recorded. From feature level 1
    /// on, the key is the node ID while another live node reports the same GPU, so that a false
    /// report cannot harm the other node's GPU.
    pub(crate) fn gpu_record_key(&self, node: &Node, gpu: Arc<str>) -> Arc<str> {
        let is_shared =
            self.supports(Feature::GpuRecords) && self.nodes.is_gpu_shared(&node.id, &gpu);
        if is_shared { Arc::from(node.id.as_str()) } else { gpu }
    }

    /// Returns the most disruptive repair that the event's GPU had in the week before `since`.
    pub(crate) fn recent_repair(
        &self,
        node: &Node,
        event: Option<&DecidingEvent>,
        since: LogTime,
    ) -> Option<RepairAction> {
        let gpu = gpu_of(node, event);
        // While another node reports the same GPU UUID, this node's incidents are recorded under its
        // node ID instead of the UUID.
        let by_record_key =
            self.repaired_before(&self.gpu_record_key(node, Arc::clone(&gpu)), since);
        by_record_key.max(self.repaired_before(&gpu, since))
    }

    /// Returns the most disruptive recent repair of the GPU. The GPU has failed again, so that
    /// repair did not fix it.
    fn repaired_before(&self, gpu: &str, since: LogTime) -> Option<RepairAction> {
        let record = self.gpu_record(gpu)?;
        let lately = record.incidents().iter().filter(|incident| {
            let is_repair =
                [GpuIncidentKind::Repaired, GpuIncidentKind::RepairFailed].contains(&incident.kind);
            is_repair && incident.at < since && incident.at.plus_ms(REPAIR_HOLDS_MS) > since
        });
        let most = lately.filter_map(|incident| RepairAction::named(&incident.text)).max();
        // If the provider returned the same faulty GPU, the host repair is requested once more.
        if self.host_repairs_before(gpu, since) == 1 {
            most.min(Some(RepairAction::Reboot))
        } else {
            most
        }
    }
}

/// Returns `action` as a repair in progress, if it can continue. A lost node cannot reset its GPUs,
/// but a node is expected to miss heartbeats during a reboot.
fn running(node: &Node, action: RepairAction) -> Option<Repair> {
    let continues = !node.is_lost() || action >= RepairAction::Reboot;
    continues.then_some(Repair { action, step: RepairStep::Running })
}

/// Returns the health event behind each unhealthy verdict, or `None` for a failed check.
fn findings(health: &Health) -> impl Iterator<Item = Option<&DecidingEvent>> {
    let others = health.also.iter().map(|finding| finding.event.as_deref());
    std::iter::once(health.event.as_deref()).chain(others)
}

/// Returns the last repair that an operator requested, and its time.
fn requested(health: &Health) -> Option<(RepairAction, LogTime)> {
    let event = health.events().filter(|event| !event.requested_by.is_empty()).last()?;
    let at = event.reported_at.map_or(0, |at| to_unix_ms(&at));
    Some((RepairAction::named(&event.action)?, LogTime::from_ms(at)))
}

/// Returns the strongest repair that any finding requests, with its event, or `None` if no known
/// repair helps. A failed check, such as a missing GPU, implies a reboot.
fn wanted(health: &Health) -> Option<(RepairAction, Option<&DecidingEvent>)> {
    let mut most = None;
    let by_rules =
        |event: &Option<&DecidingEvent>| event.is_none_or(|one| one.requested_by.is_empty());
    for event in findings(health).filter(by_rules) {
        let action =
            event.map_or(Some(RepairAction::Reboot), |one| RepairAction::named(&one.action))?;
        if most.is_none_or(|(least, _)| least < action) {
            most = Some((action, event));
        }
    }
    most
}

/// Returns the repair step that the node's scheduling state allows.
fn step(node: &Node, by_operator: bool) -> Option<RepairStep> {
    match node.administrative {
        SchedulingState::Active => Some(RepairStep::Due),
        SchedulingState::Draining(Drain { for_verdict, drained, .. })
            if for_verdict || by_operator =>
        {
            Some(if drained { RepairStep::Ready } else { RepairStep::Draining })
        }
        SchedulingState::Cordoned if by_operator || node.spare_since.is_some() => {
            Some(RepairStep::Due)
        }
        // No repair starts on a node taken out of service for a reason other than its health.
        SchedulingState::Cordoned | SchedulingState::Draining(_) | SchedulingState::Terminated => {
            None
        }
    }
}

impl Node {
    /// Returns whether the node's agent is allowed to perform `action`.
    pub fn allows_repair(&self, action: RepairAction) -> bool {
        let allowed = self.metadata().labels.remove(REPAIR_LABEL);
        allowed.is_some_and(|allowed| allowed.split(',').any(|one| one.trim() == action.name()))
    }
}

/// Returns the UUID of the event's GPU, or the node id if the node has no such GPU.
pub(crate) fn gpu_of(node: &Node, event: Option<&DecidingEvent>) -> Arc<str> {
    let Some(event) = event else { return Arc::from(node.id.as_str()) };
    let gpus = node.inventory().gpus;
    match gpus.iter().find(|gpu| !gpu.uuid.is_empty() && gpu.uuid == event.gpu_uuid) {
        Some(gpu) => Arc::from(gpu.uuid.as_str()),
        None => gpu_at(node, &gpus, event.gpu_index),
    }
}

/// Returns the GPU that the node's verdict requests a repair for.
pub(crate) fn repaired_gpu(node: &Node) -> Arc<str> {
    gpu_of(node, wanted(&node.health).map_or(node.health.event.as_deref(), |(_, event)| event))
}

/// Returns the UUID of the node's GPU at `index`, or the node id if there is none.
pub(crate) fn gpu_at(node: &Node, gpus: &[GpuInfo], index: i32) -> Arc<str> {
    let gpu = gpus.iter().find(|gpu| gpu.index == index && !gpu.uuid.is_empty());
    Arc::from(gpu.map_or(node.id.as_str(), |gpu| gpu.uuid.as_str()))
}
