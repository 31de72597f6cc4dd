//! Keeps Navarch's drains from stopping its own group.
//!
//! A Pod with the name of a replica is never evicted, because its volume may tie it to its cordoned
//! node. Its machine is free for a reboot or a termination only if the group keeps a majority without
//! it, and without the machines that were declared free before.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, Node, Occupancy, RepairScope, SchedulingState, Step, Testimony};
use navarch_proto::api::JobRecord;
use navarch_scheduler::SchedulerNode;
use navarch_store::replicas::GroupMember;

use super::view::SchedulerView;

/// The replicas on one node.
#[derive(Clone, Debug)]
pub(super) struct Hosted {
    names: BTreeSet<String>,
    /// The IDs of their Pods.
    pub(super) pods: Vec<String>,
    /// Whether they are the node's only protection from a scale-down, so that checks may still use it.
    pub(super) is_only_protection: bool,
    verdict: Verdict,
}

/// Whether a node's machine may stop.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    /// Nothing was about to stop the machine at the time of the poll.
    Unasked,
    Dispensable,
    /// The group needs the machine, for this reason.
    Needed(String),
}

fn stops_machine(step: Step) -> bool {
    matches!(step, Step::AwaitCloud | Step::AwaitOwner)
        || (step.ends_work() && step != Step::ResetGpu)
}

/// Returns whether the machine may stop once its node is free. An operator's drain promises that too.
fn may_stop(fleet: &FleetState, node: &Node) -> bool {
    let is_due = node.is_lost() || matches!(node.scheduling_state, SchedulingState::Draining(_));
    let is_planned =
        node.operation().is_some_and(|one| one.plan.iter().copied().any(stops_machine));
    (is_due && is_planned)
        || node.operator_hold().is_some_and(|hold| hold.drain.is_some())
        || is_stopping(fleet, node)
}

fn is_stopping(fleet: &FleetState, node: &Node) -> bool {
    let started = node.operation().filter(|one| one.started_at.is_some());
    started.is_some_and(|one| one.step().is_some_and(stops_machine))
        || node.hand_over().is_some()
        || fleet.instance_of(node).is_some_and(|one| !one.is_live())
}

fn hosted(seen: &SchedulerNode, members: &[GroupMember]) -> Option<Hosted> {
    let own =
        seen.named_pods.iter().filter(|(name, _)| members.iter().any(|one| one.name == *name));
    let (names, pods): (_, Vec<_>) = own.cloned().unzip();
    let is_only_protection = seen.protection.is_none();
    (!pods.is_empty()).then_some(Hosted {
        names,
        pods,
        is_only_protection,
        verdict: Verdict::Unasked,
    })
}

/// Decides whether the replicas in `names` may stop beside those that are `absent`.
fn decide(members: &[GroupMember], absent: &BTreeSet<String>, names: &BTreeSet<String>) -> Verdict {
    let voters = || members.iter().filter(|one| one.is_voter);
    let others = || voters().filter(|one| !names.contains(&one.name));
    let missing: Vec<_> = others()
        .filter(|one| !one.is_live || absent.contains(&one.name))
        .map(|one| &*one.name)
        .collect();
    let majority = voters().count() / 2 + 1;
    if others().count() - missing.len() >= majority {
        return Verdict::Dispensable;
    }
    Verdict::Needed(match others().count() < majority {
        true => {
            "the group has no majority without this node; add replicas on other nodes".to_owned()
        }
        false => format!(
            "the group has no majority without this node while other replicas are down or on drained \
             nodes ({}); bring those back, or uncordon their nodes",
            missing.join(", ")
        ),
    })
}

impl SchedulerView {
    /// Finds the replicas' nodes, and decides which of them may stop. `earlier` is from the last poll.
    pub(super) fn note_replicas(
        &mut self,
        fleet: &FleetState,
        members: &[GroupMember],
        earlier: &BTreeMap<String, Hosted>,
    ) {
        let (mut absent, mut asking) = (BTreeSet::new(), Vec::new());
        for (index, seen) in self.snapshot.nodes.iter_mut().enumerate() {
            let Some(found) = hosted(seen, members) else { continue };
            seen.work.retain(|job| !found.pods.contains(&job.id));
            seen.protection.get_or_insert_with(|| "it runs a replica of Navarch".to_owned());
            let matched = self.indexes.iter().find(|(_, at)| **at == index);
            let node = matched.and_then(|(id, _)| fleet.node(id));
            // A node that matches none here may have been terminated a moment ago.
            if seen.ownership.is_being_removed || (node.is_none() && seen.cordoned_by_us.is_some())
            {
                absent.extend(found.names.iter().cloned());
            }
            asking.extend(node.map(|node| (node, found)));
        }
        // A replica that is down costs nothing, and a machine that was declared free stays so.
        asking.sort_by_key(|(node, found)| {
            let is_live = members.iter().any(|one| one.is_live && found.names.contains(&one.name));
            let before = earlier.get(node.id.as_str()).map(|one| &one.verdict);
            let is_drained =
                matches!(node.scheduling_state, SchedulingState::Draining(one) if one.drained);
            (is_live, !is_stopping(fleet, node), before != Some(&Verdict::Dispensable), !is_drained)
        });
        for (node, mut found) in asking {
            if may_stop(fleet, node) {
                found.verdict = decide(members, &absent, &found.names);
            }
            if found.verdict == Verdict::Dispensable {
                absent.extend(found.names.iter().cloned());
            }
            self.replicas.insert(node.id.to_string(), found);
        }
    }

    /// Adds a replica that the group needs to a node's work. No deadline ends it.
    pub(super) fn with_replicas(
        &self,
        fleet: &FleetState,
        node: &Node,
        scope: &RepairScope,
        answer: Testimony,
    ) -> Testimony {
        let found = self.replicas.get(node.id.as_str());
        let Some(found) = found.filter(|_| *scope == RepairScope::Node && may_stop(fleet, node))
        else {
            return answer;
        };
        let (occupancy, obstacle) = match (&found.verdict, &answer.occupancy) {
            (Verdict::Dispensable, _) => return answer,
            (Verdict::Unasked, Occupancy::Free) => {
                (Occupancy::Unknown("the scheduler's next answer is pending".to_owned()), None)
            }
            (Verdict::Unasked, other) => (other.clone(), answer.obstacle.clone()),
            (Verdict::Needed(why), other) => {
                let replicas = found.names.iter().map(|name| JobRecord {
                    id: format!("replica {name}"),
                    name: "needed for Navarch's majority".to_owned(),
                    ..JobRecord::default()
                });
                let all = replicas.chain(other.jobs().iter().cloned());
                (Occupancy::Busy(all.collect()), Some(why.clone()))
            }
        };
        Testimony { occupancy, obstacle, grace_ends: None, is_dead: false, ..answer }
    }
}
