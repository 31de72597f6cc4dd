//! Counts which decisions of the gate (the safety rules for disruptive steps) the simulation runs
//! have covered. The invariant checks do not use these counts.

use std::collections::BTreeMap;

use navarch_fleet::{
    Cause::{
        self, Fault, Interruption, Operator, Orphan, Planned, Preflight, ScaleDown, Unreachable,
    },
    FleetState, GateRule, LogTime, Node,
};
use navarch_proto::fleet::Witness;

use super::{
    setup::{Mode, Owner},
    world::{Act, Machine, World},
};

/// Each outcome of the safety checks, with the causes of node operations (such as a fault or a
/// scale-down) that it applies to, as in docs/repairs.md.
const TABLE: &[(Decision, &[Cause])] = &[
    (Decision::Denied(GateRule::Suspended), &[Fault, Unreachable, Interruption]),
    (Decision::Denied(GateRule::Observe), &[Fault, Unreachable, Interruption, Operator, Planned]),
    (
        Decision::Denied(GateRule::Pause),
        &[Fault, Unreachable, Interruption, ScaleDown, Operator, Planned],
    ),
    (Decision::Denied(GateRule::Maintenance), &[Fault, Unreachable, Interruption]),
    (Decision::Denied(GateRule::Breaker), &[Fault, Unreachable, Orphan, Planned]),
    (Decision::Denied(GateRule::Backoff), &[Fault, Unreachable, Operator, Preflight]),
    (Decision::Denied(GateRule::NotNear), &[Interruption]),
    (Decision::Denied(GateRule::Rollout), &[Planned]),
    (Decision::Denied(GateRule::Budget), &[Fault, Unreachable, Interruption]),
    (Decision::Denied(GateRule::Needed), &[ScaleDown]),
    (Decision::Denied(GateRule::Witness), &[Unreachable]),
    (
        Decision::Allowed,
        &[
            Interruption,
            Operator,
            ScaleDown,
            Orphan,
            Unreachable,
            Cause::NotJoined,
            Fault,
            Preflight,
            Planned,
        ],
    ),
    (Decision::Exempt(GateRule::Pause), &[Interruption]),
    (Decision::Exempt(GateRule::Maintenance), &[Interruption, Operator]),
    (Decision::Exempt(GateRule::Breaker), &[Interruption, Operator, ScaleDown]),
];

/// Returns whether a machine is in a situation now.
type Situation = fn(&Machine, &World) -> bool;

/// The situations of external pools, pauses and multi-node jobs that a run can reach.
const SITUATIONS: [(&str, Situation); 12] = [
    ("gang started", |one, world| world.pools[one.pool].gangs.iter().any(|gang| gang.has_started)),
    ("unused machine of a gang released", |one, world| {
        one.jobs == 0 && one.terminated_at == Some(world.now) && world.has_waiting_gang(one.pool)
    }),
    ("fault during a pause of the fleet", |one, world| is_faulty(one) && world.is_fleet_paused()),
    ("external fault in observe mode", |one, world| is_faulty_in(Mode::Observe, one, world)),
    ("external fault in cordon mode", |one, world| is_faulty_in(Mode::Cordon, one, world)),
    ("external repair", |one, world| {
        let mut acts = world.disruptions.iter().filter(|done| done.machine.number == one.number);
        one.is_external() && acts.any(|done| matches!(done.act, Act::Repair(_)))
    }),
    ("return to observe mode", |one, world| {
        one.custody.last_write.is_some() && is_faulty_in(Mode::Observe, one, world)
    }),
    ("hand-over to an operator", |one, _| is_handed_to(Owner::Manual, one)),
    ("hand-over to Karpenter", |one, _| is_handed_to(Owner::Karpenter, one)),
    ("hand-over by a label", |one, _| is_handed_to(Owner::Label, one)),
    ("removal by an autoscaler", |one, _| {
        one.custody.removal_at.is_some() && one.custody.key.is_none()
    }),
    ("launch by an autoscaler", |one, world| {
        one.is_external() && one.launched_at > world.machines[0].up_at
    }),
];

fn is_faulty(machine: &Machine) -> bool {
    machine.terminated_at.is_none() && !machine.faults.is_empty()
}

fn is_faulty_in(mode: Mode, machine: &Machine, world: &World) -> bool {
    machine.is_external() && is_faulty(machine) && world.setup.mode(machine.pool) == mode
}

fn is_handed_to(owner: Owner, machine: &Machine) -> bool {
    machine.custody.owner == Some(owner) && machine.is_with_owner()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Decision {
    Denied(GateRule),
    Allowed,
    /// A step started because its operation's cause is exempt from this safety rule.
    Exempt(GateRule),
}

/// How many simulation runs reached each combination of safety check outcome and operation cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    decisions: BTreeMap<(Decision, Cause), u64>,
    situations: BTreeMap<&'static str, u64>,
}

impl Coverage {
    /// Adds the coverage counts of other simulation runs.
    pub fn add(&mut self, other: &Self) {
        for (cell, runs) in &other.decisions {
            *self.decisions.entry(*cell).or_default() += runs;
        }
        for (name, runs) in &other.situations {
            *self.situations.entry(*name).or_default() += runs;
        }
    }

    /// Returns each coverage case, such as `fault denied by pause`, and how many runs reached it.
    pub fn cells(&self) -> impl Iterator<Item = (String, u64)> {
        let cells = TABLE
            .iter()
            .flat_map(|(decision, causes)| causes.iter().map(move |cause| (*decision, *cause)));
        let decisions = cells.map(|cell @ (decision, cause)| {
            let name = match decision {
                Decision::Denied(rule) => format!("{cause} denied by {rule}"),
                Decision::Allowed => format!("{cause} allowed"),
                Decision::Exempt(rule) => format!("{cause} allowed despite {rule}"),
            };
            (name, self.decisions.get(&cell).copied().unwrap_or(0))
        });
        decisions.chain(self.situations.iter().map(|(name, runs)| ((*name).to_owned(), *runs)))
    }

    /// Records what the safety checks decide about the node operations that are now in progress.
    pub(crate) fn observe(&mut self, world: &World, fleet: &FleetState) {
        for (name, applies) in SITUATIONS {
            let is_reached = world.machines.iter().any(|one| applies(one, world));
            *self.situations.entry(name).or_default() |= u64::from(is_reached);
        }
        let now = LogTime::from_ms(world.now);
        let mut gate = fleet.gate(now);
        for (node, operation) in fleet.operations() {
            let mut mark = |decision| self.decisions.insert((decision, operation.cause), 1);
            let step = operation.step().filter(|step| !step.is_passive());
            if let Some(step) = step.filter(|_| operation.started_at.is_none()) {
                if let Err(denial) = gate.check(node, step, witness(node, world)) {
                    mark(Decision::Denied(denial.rule));
                }
            } else if step.is_some() && operation.started_at >= Some(now) {
                mark(Decision::Allowed);
                for (rule, applies) in [
                    (GateRule::Pause, fleet.pause_of_node(node).is_some()),
                    (GateRule::Maintenance, node.maintenance_since().is_some()),
                    (GateRule::Breaker, fleet.stopped_by(node, now).is_some()),
                ] {
                    if applies {
                        mark(Decision::Exempt(rule));
                    }
                }
            }
        }
    }
}

fn witness(node: &Node, world: &World) -> Witness {
    let is_busy = world.live().any(|one| one.id == node.id.as_str() && one.job.is_some());
    match world.has_scheduler() && world.scheduler_down_until <= world.now {
        true if is_busy => Witness::Busy,
        true => Witness::Idle,
        false => Witness::Unspecified,
    }
}
