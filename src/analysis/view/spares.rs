//! The cost and the benefit of a pool's spares.

use std::time::Duration;

use navarch_fleet::{FleetState, HOUR_MS, LogTime, Pool, cost_by_day};
use navarch_proto::api::{PoolInfo, SparesInfo};
use navarch_util::plural;

/// Returns the API form of a pool's spares, or `None` if the pool never had any.
pub fn spares_info(fleet: &FleetState, pool: &Pool, now: LogTime) -> Option<SparesInfo> {
    let name = pool.name.as_str();
    if pool.spare_totals.is_none() && fleet.pool_spec(name)?.spares == 0 {
        return None;
    }
    let totals = pool.spare_totals.clone().unwrap_or_default();
    let waiting: Vec<_> =
        fleet.inactive_in(name).filter(|node| node.spare_since.is_some()).collect();
    let idle = waiting.iter().map(|node| fleet.idle_cost(node, now));
    let hour = (now, now.plus_ms(HOUR_MS));
    let an_hour = waiting.iter().flat_map(|node| cost_by_day(fleet.spare_price(node), hour));
    // An activation counts from its start, and not only once the pool has a spare again.
    let gpus = fleet.nodes_in_pool(name).map(|node| node.gpu_count).find(|gpus| *gpus > 0);
    let active = totals.activated_ms.iter();
    let active = active.map(|at_ms| now.as_ms().saturating_sub(*at_ms));
    let active = active.map(|ms| ms.saturating_mul(gpus.unwrap_or(0).into()));
    Some(SparesInfo {
        wanted: fleet.target_and_spares(pool).1,
        ready: u32::try_from(fleet.ready_spares(name).count()).unwrap_or(u32::MAX),
        cents_an_hour: cents(an_hour.map(|(_, nano_dollars)| nano_dollars)),
        idle_cents: cents(idle.chain([totals.idle_nano_dollars])),
        activations: totals.activations,
        covered_gpu_seconds: active.fold(totals.covered_gpu_ms, u64::saturating_add) / 1_000,
        is_upper_bound: waiting.iter().all(|node| fleet.spare_price(node) > 0.0)
            && fleet.has_upper_bound(name),
    })
}

/// Formats a one-line summary of the cost and benefit of a pool's spares.
pub fn spares_summary(info: &SparesInfo) -> String {
    let SparesInfo { wanted, ready, activations, .. } = info;
    let up_to = if info.is_upper_bound { "up to " } else { "" };
    let [an_hour, idle] = [info.cents_an_hour, info.idle_cents]
        .map(|cents| format!("{up_to}${}.{:02}", cents / 100, cents % 100));
    let covered = Duration::from_secs(info.covered_gpu_seconds).as_secs_f64() / 3_600.0;
    let cost = match (info.cents_an_hour, ready) {
        (0, 1..) => "at an unknown price".to_owned(),
        _ => format!("at {an_hour} per hour, {idle} so far"),
    };
    format!(
        "{ready} of {wanted} ready {cost}; {activations} activated, covering {covered:.1} GPU-hours"
    )
}

/// Returns why a pool has too few ready spares, or `None` if it has enough.
pub fn spares_shortfall(pool: &PoolInfo) -> Option<String> {
    let wanted = pool.spares.filter(|spares| spares.ready < spares.wanted)?.wanted;
    let causes = [
        (pool.out_of_service?, "out of service"),
        (pool.size.saturating_sub(pool.running), "starting"),
        (pool.target.saturating_add(wanted).saturating_sub(pool.size), "not launched yet"),
    ];
    let causes = causes.into_iter().filter_map(|(count, state)| match count {
        0 => None,
        _ => Some(format!("{count} {} {state}", plural(count, "machine is", "machines are"))),
    });
    let text = causes.collect::<Vec<_>>().join(", ");
    Some(match text.is_empty() {
        _ if pool.paused => "the pool is paused".to_owned(),
        false => text,
        true if pool.external => "no suitable node is known to be idle".to_owned(),
        true => "no node in service can become a spare yet".to_owned(),
    })
}

/// Sums nanodollar amounts and rounds to whole cents.
fn cents(nano_dollars: impl Iterator<Item = u64>) -> u64 {
    const CENT: u64 = 10_000_000;
    nano_dollars.fold(CENT / 2, u64::saturating_add) / CENT
}
