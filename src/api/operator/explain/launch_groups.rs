//! Reports the machines that a pool collects for a multi-node job.

use navarch_fleet::{
    FleetState, LogTime, Pool, dollars, gang_timeout_ms, launch_group_cost, launch_group_deadline,
    shell_command,
};
use navarch_proto::{
    api::Finding,
    fleet::{GroupRelease, LaunchGroup, PoolSpec},
};

use super::lines::finding;
use crate::durations::relative;

/// Reports the size, the cost and the next step of each of the pool's launch groups.
pub(super) fn findings(
    fleet: &FleetState,
    spec: &PoolSpec,
    pool: &Pool,
    now: LogTime,
) -> Vec<Finding> {
    let step = |group| match obstacle(fleet, pool, now) {
        Some(why) => format!("the group is kept while {why}"),
        None => next_step(spec, group, now),
    };
    let active = pool.active_group().map(|group| (group, step(group)));
    let deferred = pool
        .deferred_group()
        .and_then(|group| Some((group, next_attempt(spec, group.release.as_ref()?, now))));
    let describe = |(group, next): (&LaunchGroup, String)| {
        finding("launch group", format!("{}; {}; {next}", size(group), cost(group, now)))
    };
    active.into_iter().chain(deferred).map(describe).collect()
}

/// Returns what keeps the pool's size from following its demand.
fn obstacle(fleet: &FleetState, pool: &Pool, now: LogTime) -> Option<&'static str> {
    if fleet.is_paused(pool.name.as_str()) {
        Some("the pool is paused")
    } else if pool.hold_until > Some(now) {
        Some("the pool is scaled manually")
    } else if pool.demand.as_ref().is_some_and(|demand| demand.nodes.is_none()) {
        Some("the scheduler does not respond")
    } else {
        None
    }
}

fn size(group: &LaunchGroup) -> String {
    let LaunchGroup { job, nodes, attempt, zone, .. } = group;
    let (verb, count) = match &group.release {
        Some(release) => ("got", release.obtained as usize),
        None => ("has", group.members.len()),
    };
    let zone = if zone.is_empty() || count == 0 { String::new() } else { format!(" in {zone}") };
    format!("{job} {verb} {count} of {nodes} machines{zone} (attempt {attempt})")
}

fn cost(group: &LaunchGroup, now: LogTime) -> String {
    let (total, rate) = (dollars(launch_group_cost(group, now)), group.dollars_an_hour);
    match group.has_unknown_price {
        true => "cost unknown, because a machine has no price".to_owned(),
        false if rate <= 0.0 => format!("about ${total:.2} so far"),
        false => format!("about ${total:.2} so far, at ${rate:.2} per hour"),
    }
}

fn next_step(spec: &PoolSpec, group: &LaunchGroup, now: LogTime) -> String {
    let text = match launch_group_deadline(group, spec) {
        _ if group.release.is_some() => "releasing them to try another zone",
        Some(at) if at > now => return format!("times out {}", relative(at, now)),
        Some(_) if group.members.is_empty() => "timed out, but earlier jobs have the idle machines",
        Some(_) => "timed out, but min_nodes, spares, reserved and protected machines are kept",
        None if group.members.len() >= group.nodes as usize => "waiting until they are ready",
        None if gang_timeout_ms(spec).is_none() => "no time limit (workload.gang_timeout: never)",
        None if group.members.is_empty() => "the timeout starts with the first machine",
        None => "the timeout starts once the pool may scale up",
    };
    text.to_owned()
}

fn next_attempt(spec: &PoolSpec, release: &GroupRelease, now: LogTime) -> String {
    let cause = Some(&release.cause).filter(|cause| !cause.is_empty());
    let cause = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
    let at = LogTime::from_ms(release.until_ms);
    let when = match at > now {
        true => {
            let retry = shell_command("pool retry", &spec.name);
            format!("{}, or run `{retry}`", relative(at, now))
        }
        false => "once the pool may grow, and the job fits within max_nodes".to_owned(),
    };
    format!("timed out{cause}; next attempt {when}")
}
