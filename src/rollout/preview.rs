//! The expected order, duration and cost of a rollout that has not started.

use std::collections::BTreeSet;

use navarch_fleet::{FleetState, LogTime, Node, NodeId, Now, Rollout, Step, StepResult};
use navarch_proto::api::{PlannedNode, RolloutPlan};

use crate::{IsBusy, Observe, count, next::Queue, nodes, windows::window_wait};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: f64 = 3_600_000.0;

pub(crate) fn preview(
    fleet: &FleetState,
    rollout: &Rollout,
    Now { fleet: now, calendar }: Now,
    is_busy: IsBusy<'_>,
    observe: Observe<'_>,
) -> RolloutPlan {
    let queue = Queue::of(fleet, rollout, is_busy);
    let occupied = queue.occupied.iter().filter_map(|(id, _)| fleet.node(id.as_str()));
    let expected: Vec<&Node> =
        queue.ready.iter().copied().chain(occupied.map(|node| &**node)).collect();
    let (concurrency, mut notes) = concurrency(fleet, rollout, &expected, now);
    let (node_ms, basis) = node_time(fleet, rollout);
    // The canary node is updated alone, before the remaining nodes are updated in batches.
    let rounds = expected.len().min(1) + expected.len().saturating_sub(1).div_ceil(concurrency);
    notes.extend(rollout.pools().filter_map(|pool| {
        let wait = window_wait(fleet, rollout, pool, calendar)?;
        Some(pool.map_or(wait.clone(), |pool| format!("in pool {pool}, {wait}")))
    }));
    let stopped: BTreeSet<_> = expected
        .iter()
        .filter_map(|node| Some(fleet.stopped_by(node, now)?.0.to_string()))
        .collect();
    notes.extend(stopped.iter().map(|key| {
        format!("the circuit breaker of {key} is open; its nodes are not updated until it closes")
    }));
    let (note, with_jobs) = replica_note(rollout, &expected, observe);
    notes.extend(note.into_iter().chain(job_notes(fleet, rollout, &with_jobs, is_busy)));
    if !queue.held.is_empty() {
        let held = nodes(queue.held.len());
        notes.push(format!(
            "{held} will be skipped, unless returned to service before the rollout ends"
        ));
    }
    RolloutPlan {
        action: rollout.action(),
        nodes: order(fleet, &queue, is_busy),
        excluded: Vec::new(),
        max_unavailable: rollout.spec.max_unavailable,
        unavailable: count(fleet.rollout_load(rollout).total()),
        concurrency: count(concurrency),
        node_seconds: node_ms.div_ceil(1_000),
        basis,
        expected_seconds: node_ms.div_ceil(1_000) * rounds as u64,
        expected_cents: cost(fleet, &expected, node_ms),
        notes,
    }
}

fn order(fleet: &FleetState, queue: &Queue<'_>, is_busy: IsBusy<'_>) -> Vec<PlannedNode> {
    let canary = |at: usize| if at == 0 { "canary".to_owned() } else { String::new() };
    let ready = queue.ready.iter().enumerate().map(|(at, node)| (&node.id, canary(at)));
    let occupied = queue.occupied.iter().map(|(id, why)| (*id, format!("after {why}")));
    let held = queue.held.iter().map(|(id, why)| (*id, format!("skipped while {why}")));
    let planned = ready.chain(occupied).chain(held).filter_map(|(id, note)| {
        let node = fleet.node(id.as_str())?;
        let work = is_busy(node).map_or("unknown", |is_busy| if is_busy { "busy" } else { "idle" });
        let pool = node.pool.as_ref().map(ToString::to_string).unwrap_or_default();
        Some(PlannedNode { node_id: id.to_string(), pool, work: work.to_owned(), note })
    });
    planned.collect()
}

/// Returns how many nodes the rollout can update concurrently (at least one), with notes that
/// explain why the number is below `--max-unavailable`.
fn concurrency(
    fleet: &FleetState,
    rollout: &Rollout,
    expected: &[&Node],
    now: LogTime,
) -> (usize, Vec<String>) {
    let (load, limit) = (fleet.rollout_load(rollout), rollout.spec.max_unavailable as usize);
    let (mut free, mut notes) = (limit.saturating_sub(load.total()), Vec::new());
    // A node that its scheduler cannot use goes first, and does not count against itself.
    let is_own =
        |id: &NodeId| expected.iter().any(|node| node.id == *id && node.unusable().is_some());
    if load.total() == limit && load.others.iter().any(is_own) {
        free = 1;
    }
    if free == 0 {
        notes.push(format!(
            "no node can be updated yet, because --max-unavailable is {limit}, with {}",
            load.describe()
        ));
    } else if free < limit {
        notes.push(format!("--max-unavailable already counts {}", load.describe()));
    }
    let mut gate = fleet.gate(now);
    let budgets = rollout.pools().filter_map(|pool| {
        let node = expected.iter().find(|node| node.pool.as_ref() == pool)?;
        Some(gate.planned_budget(node).unwrap_or(limit))
    });
    let budget: usize = budgets.sum();
    if budget < free.min(expected.len()) {
        notes.push(format!(
            "the disruption budget allows only {} at a time, after counting machines that are out \
             of service or missing from the pool's target; to raise it, set \
             `replace_at_once_percent` beside `auto_replace` in the pool's `health` block",
            nodes(budget)
        ));
        free = budget;
    }
    let surge = rollout.spec.max_surge.filter(|surge| *surge > 0).map_or(free, |one| one as usize);
    (free.min(surge).min(expected.len().saturating_sub(1)).max(1), notes)
}

/// Says what happens to replicas, and returns the nodes that may have other work.
fn replica_note<'a>(
    rollout: &Rollout,
    expected: &[&'a Node],
    observe: Observe<'_>,
) -> (Option<String>, Vec<&'a Node>) {
    let (mut count, mut others, mut doubts) = (0, expected.to_vec(), Vec::new());
    others.retain(|node| {
        let Some(seen) = observe(node).filter(|seen| !seen.replicas.is_empty()) else {
            return true;
        };
        count += 1;
        doubts.extend(
            seen.replicas
                .iter()
                .filter_map(|(id, doubt)| Some(format!("{id} {}", doubt.as_ref()?))),
        );
        seen.replicas.len() < seen.occupancy.jobs().len()
    });
    let limit = match rollout.spec.drain_deadline_ms {
        0 => String::new(),
        ms => format!(", or else {} after the drain starts", navarch_config::format_millis(ms)),
    };
    let mut note = format!(
        "the replicas on {} are evicted, each once another node has room for it{limit}",
        nodes(count)
    );
    if let Some(first) = doubts.first() {
        let count = navarch_util::counted(doubts.len(), "replica");
        note += &format!("; the rollout will wait for {count} whose room is unknown: {first}");
    }
    ((count > 0).then_some(note), others)
}

/// Returns warnings about the rollout's effect on running jobs and on the pool's capacity.
fn job_notes(
    fleet: &FleetState,
    rollout: &Rollout,
    expected: &[&Node],
    is_busy: IsBusy<'_>,
) -> Vec<String> {
    let how_many = |test: &dyn Fn(&Node) -> bool| expected.iter().filter(|node| test(node)).count();
    let mut notes = Vec::new();
    // A reset or reboot waits for idle GPUs, so only host repairs and terminations can kill jobs
    // that Navarch does not know about.
    let is_blind = |node: &Node| {
        rollout.goal() >= Step::RepairHost
            && !fleet.has_system_witness(node)
            && !node.has_current_agent()
            && !fleet.has_logged_utilization(node)
    };
    let deadline = navarch_config::format_millis(rollout.spec.drain_deadline_ms);
    for (state, jobs) in [(Some(true), "the jobs"), (None, "any jobs")] {
        let count = how_many(&|node| is_busy(node) == state && !is_blind(node));
        match (count, rollout.spec.drain_deadline_ms) {
            (0, _) => {}
            (_, 0) if state.is_none() => {}
            (_, 0) => notes.push(format!(
                "the rollout waits for the jobs on {} to finish, with no deadline",
                nodes(count)
            )),
            _ => notes.push(format!(
                "{jobs} on {} are terminated if they are still running {deadline} after the drain \
                 starts",
                nodes(count)
            )),
        }
    }
    if let blind @ 1.. = how_many(&is_blind) {
        notes.push(format!(
            "any jobs on {} will be killed, because there is no workload system, and their agents \
             do not report jobs",
            nodes(blind)
        ));
    }
    if rollout.goal() != Step::Terminate {
        return notes;
    }
    let is_full = |pool: &str| {
        let occupancy = fleet.pool_counts(pool).occupancy();
        fleet.pool_spec(pool).is_some_and(|spec| occupancy >= spec.max_nodes)
    };
    let terminates_first = match rollout.spec.max_surge {
        _ if is_external(fleet, rollout) => {
            "each machine is drained and handed over to its owner, before it has a replacement"
        }
        Some(0) => "each machine is terminated before its replacement is launched",
        Some(_) => return notes,
        None if rollout.pools().flatten().all(|pool| is_full(pool.as_str())) => {
            "the pool is at max_nodes, so each machine is terminated before its replacement is \
             launched"
        }
        None => {
            "if the pool is at max_nodes or the provider has no capacity, a machine is terminated \
             before its replacement is running; set --max-surge to prevent that"
        }
    };
    notes.push(terminates_first.to_owned());
    notes
}

/// Returns whether other systems own all machines of the rollout.
fn is_external(fleet: &FleetState, rollout: &Rollout) -> bool {
    rollout.pools().flatten().all(|pool| fleet.external_pool(pool.as_str()).is_some())
}

/// Returns the estimated duration per node in milliseconds, and the basis of the estimate.
fn node_time(fleet: &FleetState, rollout: &Rollout) -> (u64, String) {
    let reboot = rollout.spec.then_reboot.then_some(Step::Reboot);
    let parts = [rollout.goal()].into_iter().chain(reboot).map(|step| {
        let mut samples = samples(fleet, rollout, step);
        samples.sort_unstable();
        let name = match step {
            Step::Terminate if is_external(fleet, rollout) => "replacement",
            Step::Terminate => "launch",
            _ => step.name(),
        };
        match samples.get(samples.len() / 2) {
            Some(median) => (*median, format!("{name}: median of the last {}", samples.len())),
            None if step == Step::ResetGpu => (2 * MINUTE_MS, format!("{name}: assumed")),
            None if step == Step::RepairHost => (1_440 * MINUTE_MS, format!("{name}: assumed")),
            None => (10 * MINUTE_MS, format!("{name}: assumed")),
        }
    });
    let (times, bases): (Vec<u64>, Vec<String>) = parts.unzip();
    (times.into_iter().sum(), bases.join("; "))
}

/// Returns past durations of `step` in the rollout's pools, in milliseconds. For a replacement,
/// that is the time from a machine's launch until its agent registered.
fn samples(fleet: &FleetState, rollout: &Rollout, step: Step) -> Vec<u64> {
    let between = |from: LogTime, to: LogTime| to.as_ms().saturating_sub(from.as_ms());
    if step == Step::Terminate {
        let all = rollout.pools().flatten().flat_map(|pool| fleet.instances_in_pool(pool.as_str()));
        let launched = all.filter(|one| !one.adopted);
        return launched.filter_map(|one| Some(between(one.created_at, one.ready_at?))).collect();
    }
    let comparable = fleet.finished_operations().filter(|operation| {
        let program = fleet.rollout_of(operation).map(|earlier| &earlier.spec.program);
        rollout.pools().any(|pool| pool == operation.pool.as_ref())
            && (step != Step::Run || program == Some(&rollout.spec.program))
    });
    let pairs = comparable.flat_map(|operation| operation.done.windows(2));
    let done = pairs.filter(|pair| pair[1].step == step && pair[1].result == StepResult::Succeeded);
    done.map(|pair| between(pair[0].at, pair[1].at)).collect()
}

/// Returns the cost in cents of running all machines for `node_ms`, if every price is known.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "float-to-integer casts saturate"
)]
fn cost(fleet: &FleetState, expected: &[&Node], node_ms: u64) -> Option<u64> {
    let price = |node: &&Node| Some(fleet.price_of_node(node)?.per_hour);
    let an_hour: f64 = expected.iter().map(price).sum::<Option<f64>>()?;
    Some((an_hour * node_ms as f64 / HOUR_MS * 100.0).round() as u64)
}
