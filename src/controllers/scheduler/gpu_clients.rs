//! Pauses the daemons that keep a node's GPUs open for as long as a reset needs that.
//!
//! The pause is stored only in the scheduler. Every poll resumes the daemons of each node that is
//! not being reset, whatever has happened to its operation.

use futures::future::join_all;
use navarch_fleet::{FleetState, Gate, GateRule, LogTime, Mode, Node, OperationState, Step};
use navarch_proto::fleet::{NotifierSpec, Witness};
use navarch_scheduler::{Scheduler, SchedulerNode};
use navarch_store::leader::{LeaderSession, Report};

use super::{pass::CALLS, view::SchedulerView};

/// Returns the short form of a cluster ID that marks the fleet's pauses.
pub(super) fn tag(cluster_id: &str) -> String {
    let mut tag: String = cluster_id.chars().filter(char::is_ascii_alphanumeric).collect();
    format!("{:0>8}", tag.split_off(tag.len().saturating_sub(8)))
}

/// Returns whether the node's GPU reset is running or about to start.
fn is_resetting(gate: &mut Gate<'_>, node: &Node) -> bool {
    let Some(operation) = node.operation().filter(|one| one.step() == Some(Step::ResetGpu)) else {
        return false;
    };
    operation.command.is_some()
        || match gate.check(node, Step::ResetGpu, Witness::Idle) {
            Ok(_) => true,
            Err(denial) => {
                denial.rule == GateRule::Backoff && operation.state != OperationState::Blocked
            }
        }
}

impl SchedulerView {
    /// Returns the daemons that a GPU reset must wait for, if any.
    pub(crate) fn reset_wait(&self, node: &Node) -> Option<String> {
        let clients = &self.node(node.id.as_str())?.gpu_clients;
        match clients.running.first() {
            _ if clients.are_enabled => {
                Some("the GPU Operator's daemons have not been paused yet".to_owned())
            }
            first => first.map(|pod| format!("{pod} keeps the GPUs open, and has not exited yet")),
        }
    }

    /// Returns the nodes whose daemons must be paused (`true`) or resumed.
    pub(super) fn client_changes(
        &self,
        fleet: &FleetState,
        spec: &NotifierSpec,
        tag: &str,
    ) -> Vec<(&SchedulerNode, bool)> {
        let mut gate = fleet.gate(LogTime::from_ms(self.at_ms));
        let (mut changes, mut resetting, mut has_other) = (Vec::new(), Vec::new(), false);
        for (node, _) in fleet.operations().filter(|(node, _)| is_resetting(&mut gate, node)) {
            has_other |= fleet.notifier_of(node.pool.as_ref()) != Some(spec);
            let Some(seen) = self.node(node.id.as_str()) else { continue };
            resetting.push(&seen.name);
            if seen.gpu_clients.are_enabled && fleet.mode_of(node) == Mode::Repair {
                changes.push((seen, true));
            }
        }
        for (index, seen) in self.snapshot.nodes.iter().enumerate() {
            let Some(paused_by) = &seen.gpu_clients.paused_by else { continue };
            let id = self.indexes.iter().find(|(_, one)| **one == index).map(|(id, _)| id);
            let is_ours = match id.and_then(|id| fleet.node(id)) {
                Some(node) => paused_by == tag || fleet.mode_of(node) == Mode::Repair,
                // The node was deleted, or another pool reaches this cluster with other settings.
                None => paused_by == tag && !has_other,
            };
            if is_ours && !resetting.contains(&&seen.name) {
                changes.push((seen, false));
            }
        }
        changes
    }
}

/// Pauses and resumes daemons.
pub(super) async fn apply(
    leader: &LeaderSession,
    scheduler: &dyn Scheduler,
    changes: &[(&SchedulerNode, bool)],
    tag: &str,
    report: &mut Report,
) {
    for batch in changes.chunks(CALLS) {
        if leader.check_lease().is_err() {
            return;
        }
        let calls: Vec<_> = batch
            .iter()
            .map(|(seen, pauses)| scheduler.pause_gpu_clients(&seen.name, pauses.then_some(tag)))
            .collect();
        let answers = join_all(calls).await;
        for ((seen, pauses), answer) in batch.iter().zip(answers) {
            let (verb, name) = (if *pauses { "pause" } else { "resume" }, &seen.name);
            match answer {
                Ok(()) => report.steps += 1,
                Err(why) => {
                    report.fail(format!(
                        "cannot {verb} the GPU Operator's daemons on node {name}: {why}"
                    ));
                }
            }
        }
    }
}
