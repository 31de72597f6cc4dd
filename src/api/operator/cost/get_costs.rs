use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, LogTime, Price, dollars};
use navarch_proto::{
    api::{CostGroup, CostInfo, GetCostsRequest, GetCostsResponse},
    timestamp::to_unix_ms,
};
use navarch_store::liveness::Liveness;
use tonic::Status;

use crate::{
    call::{Answer, Call},
    paging::known_enum,
    unpriced::{BilledMachine, billed_machines},
};

/// Returns instance costs grouped by day, month, pool or provider.
pub(crate) async fn get_costs(
    call: Call,
    request: GetCostsRequest,
) -> Result<Answer<GetCostsResponse>, Status> {
    let by: CostGroup = known_enum("by", request.by)?;
    let view = call.view().await?;
    let now = call.api.store.log_time();
    let day =
        |at: Option<&prost_types::Timestamp>| at.map(|at| LogTime::from_ms(to_unix_ms(at)).day());
    let days = (
        day(request.from.as_ref()).unwrap_or_else(|| now.first_day_of_month()),
        day(request.to.as_ref()).unwrap_or_else(|| now.day()).min(now.day()),
    );
    if days.0 > days.1 {
        return Err(Status::invalid_argument(
            "`from` must not be after the last day of the date range",
        ));
    }
    Ok(Answer { message: costs(&view.fleet, &call.api.liveness, by, days, now), index: view.index })
}

pub(crate) fn costs(
    fleet: &FleetState,
    liveness: &Liveness,
    by: CostGroup,
    days: (u32, u32),
    now: LogTime,
) -> GetCostsResponse {
    let (mut nano, mut bounded_rows) = (BTreeMap::<String, u64>::new(), BTreeSet::new());
    let bounded = upper_bounds(fleet);
    for (key, nano_dollars) in fleet.spending(days, now) {
        let name = match by {
            CostGroup::Unspecified | CostGroup::Pool => key.pool.to_string(),
            CostGroup::Provider => key.provider.to_string(),
            CostGroup::Day | CostGroup::Month => period(by, key.day),
        };
        if bounded.contains(&(key.pool.as_str(), key.provider.as_str())) {
            bounded_rows.insert(name.clone());
        }
        let sum = nano.entry(name).or_default();
        *sum = sum.saturating_add(nano_dollars);
    }
    let total = nano.values().copied().fold(0, u64::saturating_add);
    let cost = |name: &str, nano| CostInfo {
        name: name.to_owned(),
        dollars: dollars(nano),
        is_upper_bound: bounded_rows.contains(name),
        ..CostInfo::default()
    };
    let mut costs: BTreeMap<String, CostInfo> =
        nano.iter().map(|(name, nano)| (name.clone(), cost(name, *nano))).collect();
    let mut total = CostInfo { dollars_an_hour: Some(0.0), ..cost("total", total) };
    total.is_upper_bound = !bounded_rows.is_empty();
    for BilledMachine { pool, provider, since, price } in billed_machines(fleet) {
        let name = match by {
            CostGroup::Unspecified | CostGroup::Pool => Some(pool.to_owned()),
            CostGroup::Provider => Some(provider.to_owned()),
            CostGroup::Day | CostGroup::Month => None,
        };
        add(&mut total, price);
        if let Some(name) = name {
            let entry = costs.entry(name).or_insert_with_key(|name| cost(name, 0));
            add(entry, price);
        } else if price.is_none() {
            let billed_days = days.0.max(since.day())..=days.1;
            for name in billed_days.map(|day| period(by, day)).collect::<BTreeSet<_>>() {
                costs
                    .entry(name)
                    .or_insert_with_key(|name| cost(name, 0))
                    .machines_without_price += 1;
            }
        }
    }
    let (costs, total) = (costs.into_values().collect(), Some(total));
    with_overheads(GetCostsResponse { costs, total, ..Default::default() }, fleet, liveness, now)
}

/// Returns the cost table's row label for `day`: its date, or its month when grouping by month.
fn period(by: CostGroup, day: u32) -> String {
    date(day)[..if by == CostGroup::Month { 7 } else { 10 }].to_owned()
}

fn add(cost: &mut CostInfo, price: Option<Price>) {
    cost.machines += 1;
    cost.machines_without_price += u32::from(price.is_none());
    cost.is_upper_bound |= price.is_some_and(|price| price.is_upper_bound);
    *cost.dollars_an_hour.get_or_insert_default() += price.map_or(0.0, |price| price.per_hour);
}

/// Returns the pairs of pool and provider whose cost includes an upper bound.
fn upper_bounds(fleet: &FleetState) -> BTreeSet<(&str, &str)> {
    let mut pairs = BTreeSet::new();
    for pool in fleet.pools() {
        let name = pool.name.as_str();
        pairs.extend(fleet.providers_with_upper_bound(name).into_iter().map(|one| (name, one)));
    }
    pairs
}

/// Adds the costs of spares and of active checks, which are not limited to the requested days.
fn with_overheads(
    response: GetCostsResponse,
    fleet: &FleetState,
    liveness: &Liveness,
    now: LogTime,
) -> GetCostsResponse {
    let spares = fleet
        .pools()
        .filter_map(|pool| {
            Some((pool.name.to_string(), crate::pool_info::spares(fleet, liveness, pool, now)?))
        })
        .collect();
    let checked = fleet.pools().filter(|pool| pool.check_gpu_ms > 0);
    let check_gpu_seconds =
        checked.map(|pool| (pool.name.to_string(), pool.check_gpu_ms / 1_000)).collect();
    GetCostsResponse { spares, check_gpu_seconds, ..response }
}

/// Formats a day number as a timestamp, such as `2026-12-24T00:00:00Z`.
fn date(day: u32) -> String {
    LogTime::of_day(day).to_timestamp().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_since_the_unix_epoch_are_formatted_as_a_timestamp_at_midnight_utc() {
        assert_eq!(date(20_811), "2026-12-24T00:00:00Z");
    }
}
