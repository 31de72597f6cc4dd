//! Generates random proposals about operations and rollouts for the property tests.

use navarch_fleet::{RepairAction, Step};
use navarch_proto::api::JobRecord;
use navarch_proto::fleet::{
    AdvanceOperation, AdvanceRollout, CancelOperation, ChangeRollout, CreateOperation,
    DemandBackoffs, GroupRelease, LaunchGroup, LaunchGroups, LearnedShapes, NodeShape, NotReady,
    PoolDemand, RecordJobs, RecordLaunchGroups, RecordPoolDemand, RecordSchedulerNodes,
    RemoveNodes, ReopenDrain, RetryOperation, RolloutSpec, SchedulerNodeRecord, StartRollout,
    WastedRounds, advance_operation::Change, advance_rollout::Skip, proposal::Kind, remove_nodes,
};

use crate::harness::Fleet;

/// Builds a proposal of feature level 2 or higher.
pub(crate) fn kind([one, two, three]: [u8; 3], node_id: String, fleet: &Fleet) -> Kind {
    if (one ^ two ^ three) % 3 == 0 {
        return rollout_kind([one, two, three], fleet);
    }
    if (one ^ two ^ three) == 7 {
        return scheduler_kind([one, two, three], node_id, fleet);
    }
    if (one ^ two ^ three) == 5 && one % 2 == 0 {
        let at_ms = if two == 0 { 0 } else { fleet.now_ms + u64::from(two) * 1_800_000 };
        let end = navarch_proto::fleet::RecordMachineEnd { node_id, at_ms, reason: String::new() };
        return Kind::RecordMachineEnd(end);
    }
    if fleet.state.level() >= 3 && (one ^ two ^ three) == 4 && one % 4 == 1 {
        let problem = navarch_analysis::Problem::of_pool(
            navarch_analysis::ProblemKind::Scheduler,
            &two.to_string(),
            node_id,
        );
        let (present, ended) = (vec![problem.to_record()], vec![format!("scheduler/{three}")]);
        return Kind::RecordProblems(navarch_proto::fleet::RecordProblems { present, ended });
    }
    let has_jobs = fleet.state.level() >= 3;
    if has_jobs && (one ^ two ^ three) == 4 && one % 2 == 0 {
        let work = String::new();
        return match two % 2 {
            0 => Kind::RecordJobs(RecordJobs { node_id, jobs: vec![job(one, three)] }),
            _ => Kind::ReopenDrain(ReopenDrain { node_id, node_revision: 0, work }),
        };
    }
    if has_jobs && (one ^ two ^ three) == 4 && two % 2 == 0 {
        return incident_kind(three, node_id, fleet);
    }
    operation_kind([one, two, three], node_id, fleet)
}

/// Builds a proposal for one of the current operations, or one that creates an operation.
fn operation_kind([one, two, three]: [u8; 3], node_id: String, fleet: &Fleet) -> Kind {
    let has_jobs = fleet.state.level() >= 3;
    let operations: Vec<_> = fleet.state.operations().map(|(_, operation)| operation).collect();
    let chosen = operations.get(usize::from(one) % operations.len().max(1));
    let Some(operation) = chosen.filter(|_| three > 0) else {
        let action = RepairAction::ALL.get(usize::from(two)).map_or("", |action| action.name());
        let cause = ["operator", "scale-down", "orphan"][usize::from(two.saturating_sub(3))];
        let (cause, action) = (cause.to_owned(), action.to_owned());
        return Kind::CreateOperation(CreateOperation {
            node_id,
            cause,
            action,
            reason: String::new(),
        });
    };
    let operation_id = operation.id.0;
    let change = match three {
        1 => {
            return Kind::CancelOperation(CancelOperation {
                operation_id,
                by_operator: two > 2,
                ..Default::default()
            });
        }
        2 => {
            return Kind::RetryOperation(RetryOperation {
                operation_id: operation_id - u64::from(two % 2),
            });
        }
        3 => Change::Skip,
        4 => Change::Confirm,
        _ => Change::Start,
    };
    let (node, has_plans) =
        (fleet.state.node(operation.node_id.as_str()), fleet.state.level() >= 4);
    Kind::AdvanceOperation(AdvanceOperation {
        gpu_uuid: String::new(),
        hand_over: None,
        node_revision: node.filter(|_| has_plans).map_or(0, |node| node.revision.0),
        operation_id,
        node_id: operation.node_id.to_string(),
        step: operation.step().map_or("", Step::name).to_owned(),
        change: change.into(),
        witness: i32::from(two % if has_jobs { 4 } else { 3 }),
        reason: String::new(),
        observed_ms: if has_jobs { fleet.now_ms } else { 0 },
        jobs: Vec::from_iter((has_jobs && two == 2).then(|| job(one, 0))),
    })
}

fn incident_kind(choice: u8, node_id: String, fleet: &Fleet) -> Kind {
    use navarch_proto::fleet::{AnnotateIncident, RecordSilence, SilentNode};
    if choice == 1 {
        return Kind::AnnotateIncident(AnnotateIncident {
            incident_id: 1,
            ticket: None,
            note: node_id,
        });
    }
    let confirmation = if choice > 3 { "down" } else { "" }.to_owned();
    let nodes = vec![SilentNode { node_id, since_ms: fleet.now_ms, confirmation }];
    Kind::RecordSilence(RecordSilence { nodes })
}

fn job(number: u8, outcome: u8) -> JobRecord {
    JobRecord { id: format!("job {number}"), outcome: outcome.into(), ..JobRecord::default() }
}

/// Builds a proposal that records what a scheduler reports.
fn scheduler_kind([one, two, three]: [u8; 3], node_id: String, fleet: &Fleet) -> Kind {
    if one % 2 == 0 && two % 2 == 1 && fleet.state.level() >= 3 {
        let release = Some(GroupRelease { gang_limit: three.into(), ..GroupRelease::default() });
        let deferred = (three > 0).then(|| LaunchGroup { release, ..LaunchGroup::default() });
        return Kind::RecordLaunchGroups(RecordLaunchGroups {
            pool: "a".to_owned(),
            groups: Some(LaunchGroups { active: None, deferred }),
            ..RecordLaunchGroups::default()
        });
    }
    if one % 2 == 0 {
        let shape = NodeShape {
            resources: [("cpu".to_owned(), two.into())].into(),
            ..NodeShape::default()
        };
        return Kind::RecordPoolDemand(RecordPoolDemand {
            pool: "a".to_owned(),
            demand: Some(PoolDemand { nodes: Some(three.into()), ..PoolDemand::default() }),
            shapes: Some(LearnedShapes { by_location: [("eu".to_owned(), shape)].into() }),
            backoffs: (fleet.state.level() >= 3).then(|| DemandBackoffs {
                waste: Some(WastedRounds { count: two.into(), ..WastedRounds::default() }),
                ..DemandBackoffs::default()
            }),
            ..RecordPoolDemand::default()
        });
    }
    let not_ready = Some(NotReady {
        reason: "down".to_owned(),
        verdict: (two % 3).into(),
        ..NotReady::default()
    });
    let has_owners = fleet.state.level() >= 3;
    if let Some(node) = fleet.state.node(&node_id).filter(|_| has_owners && two == 2) {
        let registered_ms = node.registered_at.as_ms();
        let nodes = vec![remove_nodes::Entry { node_id, registered_ms, reason: String::new() }];
        return Kind::RemoveNodes(RemoveNodes { nodes });
    }
    let activity = if has_owners { (three % 5).into() } else { 0 };
    let record =
        SchedulerNodeRecord { node_id, not_ready, activity, ..SchedulerNodeRecord::default() };
    Kind::RecordSchedulerNodes(RecordSchedulerNodes { nodes: vec![record], joined: Vec::new() })
}

/// Builds a proposal for the newest rollout, or one that starts a rollout of all nodes.
fn rollout_kind([one, two, three]: [u8; 3], fleet: &Fleet) -> Kind {
    let node_ids: Vec<_> = fleet.state.nodes().map(|node| node.id.to_string()).collect();
    let Some(rollout) = fleet.state.rollouts().next_back().filter(|_| one > 0) else {
        let spec = RolloutSpec {
            action: RepairAction::ALL[usize::from(two) % 4].name().to_owned(),
            max_unavailable: three.into(),
            max_failures: 1,
            ..RolloutSpec::default()
        };
        return Kind::StartRollout(StartRollout { spec: Some(spec), node_ids });
    };
    let rollout_id = rollout.id.0;
    let node = node_ids.into_iter().cycle().skip(two.into()).take(1);
    let advance = AdvanceRollout { rollout_id, ..AdvanceRollout::default() };
    match one {
        1 => Kind::ChangeRollout(ChangeRollout {
            rollout_id,
            change: i32::from(two % 4),
            skip_failed: three > 2,
            ..ChangeRollout::default()
        }),
        2 => {
            let skip = node.map(|node_id| Skip { node_id, reason: String::new() }).collect();
            Kind::AdvanceRollout(AdvanceRollout { skip, ..advance })
        }
        _ => Kind::AdvanceRollout(AdvanceRollout { start: node.collect(), ..advance }),
    }
}
