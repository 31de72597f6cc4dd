//! What autoscalers and the GPU Operator are doing with a node.

use navarch_fleet::{Feature, FleetState, Mode, Node, Operation, Problem, ProblemKind};
use navarch_proto::fleet::MachineActivity;

use super::{
    schedulers::{SchedulerAnswer, Schedulers},
    view::SchedulerView,
};
use crate::alert::sources::ProblemSource;

impl SchedulerView {
    /// Treats driver upgrades as maintenance. The GPU Operator also pauses the driver's clients
    /// after every boot, which must not cancel Navarch's own reboot or launch.
    pub(super) fn note_upgrades(&mut self, fleet: &FleetState) {
        for (id, index) in &self.indexes {
            let seen = &mut self.snapshot.nodes[*index];
            let Some(node) = seen.ownership.driver_upgrade.and_then(|_| fleet.node(id)) else {
                continue;
            };
            let is_booting = node.operation().is_some_and(Operation::has_acted)
                || (node.instance_id.is_some() && !node.has_joined_scheduler());
            if !fleet.supports(Feature::Owners) || (is_booting && seen.cordoned_by_others.is_none())
            {
                seen.ownership.driver_upgrade = None;
            } else {
                let reason = "the GPU Operator is upgrading the driver or reconfiguring the GPUs";
                seen.cordoned_by_others.iter_mut().for_each(|text| reason.clone_into(text));
                seen.maintenance = Some(reason.to_owned());
            }
        }
    }

    /// Returns what this poll shows about a node's machine.
    pub(super) fn activity(&self, fleet: &FleetState, id: &str) -> MachineActivity {
        let node = fleet.node(id).filter(|_| fleet.supports(Feature::Owners));
        let is_external = |node: &Node| fleet.external_pool_of(node).is_some();
        match node.zip(self.node(id)) {
            None if self.unlisted.contains(id) => MachineActivity::Unlisted,
            Some((node, seen)) if seen.ownership.is_being_removed && node.instance_id.is_none() => {
                MachineActivity::Removing
            }
            Some((_, seen)) if seen.ownership.driver_upgrade.is_some() => {
                MachineActivity::UpgradingDriver
            }
            Some((node, seen)) if node.is_lost() && !seen.is_responding && is_external(node) => {
                MachineActivity::Down
            }
            _ => MachineActivity::Unspecified,
        }
    }
}

/// The source of the alerts about nodes that Karpenter may delete during their repair.
pub(crate) struct CompetingRepairs(pub(crate) Schedulers);

impl ProblemSource for CompetingRepairs {
    fn problems(&self, fleet: &FleetState, now_ms: u64) -> Vec<Problem> {
        let nodes = fleet.operations().map(|(node, _)| node);
        let nodes =
            nodes.filter(|node| fleet.mode_of(node) == Mode::Repair && node.hand_over().is_none());
        let problems = nodes.filter_map(|node| {
            let id = node.id.as_str();
            let text = format!(
                "another agent has set AcceleratedHardwareReady=False on node {id}, so Karpenter \
                 may delete it after 10 minutes, despite Navarch's repair; turn off Karpenter's \
                 feature gate NodeRepair, or that agent's GPU checks"
            );
            let problem = Problem::of_node(ProblemKind::CompetingRepair, node, text);
            match self.0.of_any(fleet, node.pool.as_ref(), now_ms) {
                SchedulerAnswer::Fresh(view) => {
                    view.node(id)?.ownership.is_condemned_by_others.then_some(problem)
                }
                _ => fleet.last_known_problem(&problem.key),
            }
        });
        problems.collect()
    }
}
